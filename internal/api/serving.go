// This file puts the health of a service into words. Package verify decides what follows from it.
//
// ServiceHealth has two results: State is what the service's own node sees, and Peer is whether other nodes reach it.
// Its method Verdict returns State, or Peer once State is passing. Check is empty for a service without a configured
// health check, which is judged by its listening sockets.

package api

import (
	"slices"
	"strings"
)

// Up reports whether the resources of a service have started, whatever its health is.
func (g *Service) Up() bool { return g.State == ServiceStarted || g.Wait.For == WaitForHealth }

// Unproven says what a service that is up has yet to show, such as "is waiting for its health check on n1". It
// is "" once that is decided, and for a frozen service, which is not checked.
func (g *Service) Unproven() string {
	state, why := g.Health.Verdict()
	what := "is waiting for its health check on "
	switch {
	case !g.Up(), g.Flags&FlagFrozen != 0, state != HealthPending && g.Wait.For != WaitForHealth:
		return ""
	case g.Health.State == HealthPassing: // Only the other nodes have yet to confirm it.
		what = "is waiting for another node to reach it on "
	case g.Health.Check == "":
		what = "has not answered yet on "
	}
	return strings.TrimSuffix(what+g.OwnerName+": "+why, ": ")
}

// Unhealthy says why a service that is up does not serve, such as "is failing its health check on n1: status 503", or
// returns "". It has none of the application's output, so everybody may see it.
func (g *Service) Unhealthy() string {
	state, why := g.Health.Verdict()
	what := "is failing its health check on "
	switch {
	case !g.Up(), state != HealthFailing:
		return ""
	case g.Health.State == HealthPassing: // It fails only for the other nodes.
		what = "cannot be reached on "
	case g.Health.Check == "" || g.Health.Outage: // In an outage, a resource is down, so the check is not to blame.
		what = "is not serving on "
	}
	return what + g.OwnerName + ": " + why
}

// Verified returns the request with Verify set if it starts a service whose health can be known. An rgmanager that is
// too old for that field reports no health, and so never gets it.
func (r Request) Verified(st *Status) Request {
	s := st.Summary(st.FullName(r.Service))
	healthKnown := s != nil && s.Health.knowable()
	starts := slices.Contains([]string{"enable", "restart", "relocate", "migrate", "convalesce"}, r.Action)
	r.Verify = healthKnown && starts
	return r
}

// knowable reports whether there is a check or a listening socket to judge the service by.
func (h ServiceHealth) knowable() bool { return h.Check != "" || len(h.Ports) > 0 }

// rank orders the kinds of health. The worst has the lowest number.
func (h ServiceHealth) rank() int {
	switch {
	case h.State == HealthFailing:
		return 0
	case h.Recovering:
		return 1
	case h.State == HealthPending:
		return 2
	case h.Peer == HealthFailing:
		return 3
	case h.Peer == HealthPending:
		return 4
	case h.State == HealthPassing:
		return 5
	case len(h.Ports) > 0:
		return 6
	}
	return 7
}

// worstHealth returns the health that stands for all instances of a clone. Its Text names the instance's node.
// instances must not be empty.
func worstHealth(instances []Service) ServiceHealth {
	worst := slices.MinFunc(instances, func(a, b Service) int { return a.Health.rank() - b.Health.rank() })
	if worst.Health.Text != "" {
		worst.Health.Text += " (on " + worst.InstanceOn + ")"
	}
	return worst.Health
}
