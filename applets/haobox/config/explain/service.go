// This file describes a service in words: where it may run, what it consists of, and what happens after each kind of
// failure. A resource.Node is a resource in the tree of a service, and not a machine. The top one is the service.

package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/util/phrase"
)

// settings returns a Service with the fields that need nothing but the service's own elements.
func settings(n *resource.Node) Service {
	own := n.Service()
	s := Service{ID: n.ID(), Domain: own.Domain, RunsOn: []string{}, Recovery: string(own.Recovery),
		Depends: n.Get("depend"), Copies: n.Get("copies"), Autostart: own.Autostart, Exclusive: own.Exclusive > 0,
		Addresses: []string{}, StopOrder: []string{}}
	n.All(func(x *resource.Node) {
		if x.Resource.Rule.Type == "ip" {
			s.Addresses = append(s.Addresses, x.Resource.Name())
		}
	})
	return s
}

// service describes the service n. disasters are the answers of package whatif for the loss of each site and host.
func service(c *config.Config, set *resource.Set, n *resource.Node, disasters []whatif.Answer) Service {
	s := settings(n)
	d := set.Domain(s.Domain)
	if d == nil {
		for _, x := range c.Nodes {
			s.RunsOn = append(s.RunsOn, x.Name)
		}
	} else {
		for _, x := range d.Ranked() {
			if c.Node(x.Name) != nil {
				s.RunsOn = append(s.RunsOn, x.Name)
			}
		}
		s.Elsewhere = !d.Restricted && len(s.RunsOn) < len(c.Nodes)
	}
	s.Tree = tree(n)
	for _, call := range dryRun(resource.Stop, n) {
		s.StopOrder = append(s.StopOrder, call.Node.ID())
	}
	s.Promotes = set.Relations(n).Promotes
	s.Rules = rules(set, n)
	if h := n.HealthCheck(); h.Configured() {
		s.Rules = append(s.Rules, healthCheck(h))
	}
	losses := placeFailures(c, s.ID, c.Places(set, n), disasters)
	s.Failures = append(outcomes(c, d, n, &s, losses), relationOutcomes(set, n)...)
	return s
}

func healthCheck(h resource.HealthCheck) string {
	text := fmt.Sprintf("Health check: %v every %s, with a timeout of %s",
		h, durationText(h.Interval), durationText(h.Timeout))
	if h.Status != "" {
		text += "; the status must be " + h.Status
	}
	if h.Text != "" {
		text += fmt.Sprintf("; the page must contain %q", config.WithoutPasswords(h.Text))
	}
	return text
}

// dryRun returns the calls of agents that an operation makes if all succeed.
func dryRun(op resource.Op, n *resource.Node) (all []resource.Call) {
	resource.OperateNode(op, n, resource.Shell{Run: func(c resource.Call) int {
		all = append(all, c)
		return 0
	}})
	return all
}

// tree describes a resource and what is below it, in start order.
func tree(top *resource.Node) Resource {
	// The order is what a start would do; it is asked of the tree itself.
	order := map[*resource.Node]int{}
	for i, call := range dryRun(resource.Start, top) {
		order[call.Node] = i + 1
	}
	var describe func(n *resource.Node) Resource
	describe = func(n *resource.Node) Resource {
		r := Resource{ID: n.ID(), What: summary(n), Checks: checks(n), Mark: mark(n), Shared: n.Resource.Refs > 1}
		children := slices.Clone(n.Children)
		slices.SortStableFunc(children, func(a, b *resource.Node) int { return order[a] - order[b] })
		for _, c := range children {
			r.Children = append(r.Children, describe(c))
		}
		return r
	}
	return describe(top)
}

// summary says in a few words what a resource is about.
func summary(n *resource.Node) string {
	if n.Resource.Rule.Type == "service" {
		return ""
	}
	var parts []string
	for _, part := range n.Traits().Summary {
		if v, ok := n.Value(part.Param); ok && v != "" {
			parts = append(parts, fmt.Sprintf(part.Format, config.RedactValue("", part.Param, v)))
		}
	}
	if len(parts) == 0 {
		return n.Resource.Rule.Short
	}
	return strings.Join(parts, " ")
}

// checks are the status checks that are ever run, by depth.
func checks(n *resource.Node) []string {
	var out []string
	for _, a := range n.Actions {
		if a.Name == "status" && a.Interval > 0 {
			s := "every " + durationText(time.Duration(a.Interval)*time.Second)
			if a.Depth > 0 {
				s += fmt.Sprintf(" at depth %d", a.Depth)
			}
			out = append(out, s)
		}
	}
	return out
}

// ownsPolicy reports whether a resource has a recovery policy of its own.
func ownsPolicy(n *resource.Node) bool { return n.Recovery != "" && !n.NonCritical }

// mark says in a few words how a resource is recovered, or returns "" if it simply follows its service.
func mark(n *resource.Node) string {
	limit := ""
	if n.MaxRestarts > 0 {
		limit = fmt.Sprintf(", at most %s in %s",
			phrase.Count(n.MaxRestarts, "restart"), durationText(n.RestartWindow))
	}
	switch {
	case ownsPolicy(n) && n.MaxRestarts == 0:
		return "recovery policy " + string(n.Recovery)
	case ownsPolicy(n):
		return "independent: restarted in place" + limit + ", then recovery policy " + string(n.Recovery)
	case n.NonCritical:
		return "non-critical: the service keeps running without it" + limit
	case n.Independent:
		return "independent: restarted in place" + limit
	}
	return ""
}

// outcomes say what happens to the service n on each kind of failure. d is its failover domain, or nil. s describes it
// so far, and losses is the result of placeFailures.
func outcomes(c *config.Config, d *resource.Domain, n *resource.Node, s *Service, losses []Outcome) []Outcome {
	var out []Outcome
	add := func(when, then string) { out = append(out, Outcome{when, then}) }
	add("a resource fails its check", resourceFailure(n, s))
	if h := n.HealthCheck(); h.Configured() {
		fails, inARow := "its health check fails ", phrase.Count(h.Threshold, "time")+" in a row"
		if !h.Liveness {
			add(fails+inARow+" with a wrong answer", "that is reported, and the service keeps running")
			fails = "its health check gets no answer "
		}
		add(fails+inARow,
			"its recovery policy applies; if the check fails on every node, the service keeps running where it is")
		add("its health check does not pass within "+durationText(h.Grace)+" of a start",
			"the start has failed; if no other node is left to try, the service keeps running where it is")
	}
	n.All(func(x *resource.Node) {
		switch {
		case x.NonCritical && x.MaxRestarts == 0:
			add(x.ID()+" fails", "it and its children are stopped; the service keeps running and is marked partial, "+
				"until 'haobox service start' or a restart")
		case x.NonCritical:
			add(x.ID()+" fails",
				"it is restarted in place; after too many restarts it is stopped and the service keeps running "+
					"without it")
		case ownsPolicy(x) && x.MaxRestarts == 0:
			add(x.ID()+" fails", "the whole service is recovered, with the policy "+string(x.Recovery))
		case x.Independent:
			add(x.ID()+" fails", "it is restarted in place with its children; "+
				"the rest of the service is not touched; if that fails or it soon fails again, the service moves")
		}
	})
	if s.Copies != "" { // It is a clone, which runs on several nodes at once.
		return append(out, cloneOutcomes(n)...)
	}
	if n.Service().Recovery.Disables() {
		add("it does not start",
			"what was started is stopped again, and the service is disabled: you have to enable it")
	} else if hasOneNode(s) {
		add("it does not start", "what was started is stopped again; "+
			"there is no other node to try, so it stays stopped until the membership changes")
	} else {
		add("it does not start",
			"what was started is stopped again, and it is tried on the other nodes"+candidatesText(s)+
				"; if none can, it stays stopped until the membership changes")
	}
	const failed = "it is marked failed and is not started again until you run 'haobox service start' or its node " +
		"is fenced"
	switch {
	case !n.Service().HardRecovery:
		add("it does not stop", failed)
	case hasOneNode(s):
		add("it does not stop", "hardrecovery has no other node to turn to, so "+failed)
	default:
		add("it does not stop",
			"its node is fenced (hardrecovery), if another node can take over; otherwise it is marked failed")
	}
	add("its node fails", nodeFailure(c, s))
	out = append(out, losses...)
	add("its node comes back", failback(d, s))
	add("the cluster loses quorum", "it is stopped")
	return out
}

// candidatesText names the nodes that "another node" is one of, if not all can be.
func candidatesText(s *Service) string {
	if len(s.RunsOn) == 0 || s.Elsewhere {
		return ""
	}
	return " of " + strings.Join(s.RunsOn, ", ")
}

// hasOneNode reports whether one node at most may run the service. Elsewhere says that it may leave its domain.
func hasOneNode(s *Service) bool { return len(s.RunsOn) < 2 && !s.Elsewhere }

// resourceFailure says what the recovery policy of the service does after a failed check.
func resourceFailure(n *resource.Node, s *Service) string {
	own := n.Service()
	times, window := own.MaxRestarts, own.RestartExpire
	limit := ""
	if times > 0 {
		limit = "; after " + phrase.Count(times, "restart")
		if window > 0 {
			limit += " within " + durationText(time.Duration(window)*time.Second)
		}
	}
	switch {
	case own.Recovery == resource.RecoverFence && !hasOneNode(s):
		return "its node is fenced, if another node can take over, and the service starts there"
	case s.Copies != "":
		return instanceFailure(n)
	case own.Recovery == resource.RecoverRelocate && hasOneNode(s):
		return "the service is stopped; there is no other node for it"
	case own.Recovery == resource.RecoverRelocate:
		return "the service is stopped and started on another node" + candidatesText(s)
	case own.Recovery == resource.RecoverDisable:
		return "the service is stopped and disabled: you have to enable it"
	}
	last := "; if that fails, on another node" + candidatesText(s)
	if hasOneNode(s) {
		last = "; if that fails, it stays stopped"
	}
	if limit != "" && own.Recovery == resource.RecoverRestartDisable {
		limit += " it is disabled"
	} else if limit != "" {
		limit += " it moves to another node"
	}
	return "the service is stopped and started on the same node" + limit + last
}

// nodeFailure says what happens when the service's node fails. corosync needs its token and consensus timeouts to
// notice.
func nodeFailure(c *config.Config, s *Service) string {
	noticed := "noticed after " + durationText(c.Totem.Token+c.Totem.Consensus)
	if hasOneNode(s) {
		return noticed + "; there is no other node for it, so it waits for this one"
	}
	return noticed + ", fenced, and only then started on another node" + candidatesText(s)
}

// placeFailures say what happens when the site or the host of a service fails. nodes are those that may run it.
func placeFailures(c *config.Config, service string, nodes []string, disasters []whatif.Answer) (all []Outcome) {
	for _, kind := range []whatif.Kind{whatif.SiteLoss, whatif.HostLoss} {
		var out []Outcome
		anyPlace := "its " + string(kind)
		var places []string
		for _, a := range disasters {
			i := slices.IndexFunc(nodes, func(n string) bool { return slices.Contains(a.Event.Nodes, n) })
			if a.Event.Kind != kind || i < 0 {
				continue
			}
			place := anyPlace
			if kind == whatif.HostLoss && c.ZVMAddresses(*c.Node(nodes[i])) != nil {
				place = "its z/VM system"
			}
			places = append(places, place)
			out = append(out, Outcome{place + " " + a.Event.Name + " fails", placeFailure(c, service, nodes, a)})
		}
		// If all places of this kind have the same outcome, one line without a name stands for them.
		allAlike := len(out) > 0 && !slices.ContainsFunc(out, func(o Outcome) bool { return o.Then != out[0].Then })
		if allAlike {
			if len(slices.Compact(places)) == 1 {
				anyPlace = places[0]
			}
			out = []Outcome{{anyPlace + " fails", out[0].Then}}
		}
		all = append(all, out...)
	}
	return all
}

// placeFailure puts the answer about the loss of a site or a host into words for one service. nodes are those that may
// run it. A gap is a reason why the cluster would not survive the loss.
func placeFailure(c *config.Config, service string, nodes []string, a whatif.Answer) string {
	survives := func(n string) bool { return slices.Contains(a.Survivors, n) }
	confined := a.Survivors != nil && !slices.ContainsFunc(nodes, survives)
	if a.Gap(whatif.OfSpread) != nil || confined {
		return "it may run on no other system, so it waits for this one"
	}
	if i := slices.IndexFunc(a.Gaps, func(g whatif.Gap) bool { return g.Service == service }); i >= 0 {
		return a.Gaps[i].Text
	}
	// The gaps of other services do not count here. So ask again without a schedule, only about quorum and fencing.
	a = whatif.Ask(whatif.Cluster{Layout: c.Layout()}, a.Event)
	if !a.Survives {
		return "it waits for an administrator: " + a.Why()
	}
	// The cluster survives only if it can fence each lost node, so there is an entry. The first stands for all.
	proof := a.Fencings[0]
	text := "noticed after " + durationText(c.Totem.Token+c.Totem.Consensus) + ", fenced by method " + proof.Method +
		" (" + proof.Agent + ")"
	if methods := c.Node(proof.Node).Methods; len(methods) > 0 && proof.Method != methods[0].Name {
		text += " after the earlier methods"
	}
	if proof.Agent == config.AgentQdisk && c.Quorumd != nil {
		text += ", at least " + durationText(c.QdiskFencedAfter().Round(time.Second)) + " after the failure"
	}
	text += ", and then started on another node"
	if a.Conditions != nil {
		text += "; that works only if " + a.Condition() + ", and otherwise it waits for an administrator"
	}
	return text
}

// failback says whether the service returns to a node that comes back. d is its failover domain, or nil.
func failback(d *resource.Domain, s *Service) string {
	switch {
	case d == nil:
		return "the service stays where it is"
	case d.NoFailback:
		return "the service stays where it is (nofailback)"
	case d.Ordered:
		return "the service moves back if that node has a higher priority"
	case s.Elsewhere:
		return "the service moves back if it had to leave the domain"
	}
	return "the service stays where it is"
}
