// This file decides whether the roll may drain a node, which means to put it on standby so that its services move
// away. Package whatif predicts the result. Its answer lists effects (which service goes where) and gaps (reasons why
// the cluster would not get through unharmed).
//
// A plain move is always allowed. Any other stop or restart of a service is a "harm". The administrator accepts harms
// with --interrupt; otherwise the roll refuses.
//
// A snapshot is the cluster at one moment: s.st is rgmanager's status, and s.page is what "haobox status" makes of it.
// An effect is Indirect if its service runs on another node than the drained one. Its To is "" if the service would
// run nowhere, and equals From if it would stay or restart in place.

package roll

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/suggest"
)

// stallLimit is how long the roll waits for something that the cluster is not working on. Our choice: rgmanager
// decides at once, but the attributes and checks of a node that has just come back take some seconds.
const stallLimit = 15 * time.Second

// configuredName returns the short name that a service or an instance has in cluster.conf.
func (s snapshot) configuredName(service string) string {
	if g := s.st.Service(service); g != nil {
		service = g.ConfiguredName()
	}
	return status.Short(service)
}

// accepted reports whether the person lets the roll interrupt a service or its instances.
func (s snapshot) accepted(r *Roll, service string) bool {
	return service != "" && slices.ContainsFunc(r.Interrupt, func(name string) bool {
		return status.Short(name) == s.configuredName(service)
	})
}

// checkNames checks the value of Request.Interrupt.
func (s snapshot) checkNames(services []string) error {
	var known []string
	for _, g := range s.st.Services {
		known = append(known, s.configuredName(g.Name))
	}
	for _, name := range services {
		if !slices.Contains(known, status.Short(name)) {
			return fmt.Errorf("--interrupt: there is no service %q%s", name, suggest.Hint(name, known))
		}
	}
	return nil
}

// canLose checks that the cluster would survive the sudden loss of a node, as "haobox status" predicts it. It ignores
// the services that the administrator allows to be interrupted.
func (s snapshot) canLose(r *Roll, node string) error {
	return s.checkLoss(node, func(g whatif.Gap) bool { return !s.accepted(r, g.Service) })
}

// canFence is canLose, but ignores all services. It is for a node whose turn is over.
func (s snapshot) canFence(node string) error {
	return s.checkLoss(node, func(g whatif.Gap) bool { return g.Topic != whatif.OfService })
}

// checkLoss fails if the predicted loss of a node has a gap for which counts is true. The page has such predictions in
// Promises, and a NodeLoss there names one node. Without a prediction, the page's own verdict on the node decides.
func (s snapshot) checkLoss(node string, counts func(whatif.Gap) bool) error {
	for _, a := range s.page.Promises {
		if a.Event.Kind != whatif.NodeLoss || a.Event.Nodes[0] != node {
			continue
		}
		i := slices.IndexFunc(a.Gaps, counts)
		if i < 0 {
			return nil
		}
		return fmt.Errorf("the cluster cannot lose %s: %s", node, a.Gaps[i].Text)
	}
	return s.page.CheckLoss(node)
}

// unaccepted is the refusal of a drain that the person could allow.
type unaccepted struct{ error }

// mayDrain returns nil if the predicted drain of a node is safe. The error is an unaccepted if --interrupt would allow
// the drain.
func (s snapshot) mayDrain(r *Roll, drain whatif.Answer) error {
	// --interrupt cannot allow these gaps: a state of the whole cluster such as maintenance mode, no member left, or
	// no quorum.
	if gap := drain.Gap(whatif.OfState, whatif.OfSpread, whatif.OfQuorum); gap != nil {
		return fmt.Errorf("the cluster cannot lose %s: %s", drain.Subject, gap.Text)
	}
	if err := leavesEmpty(drain); err != nil {
		return err
	}
	var texts []string
	names := slices.Clone(r.Interrupt)
	for _, harm := range drain.Harms() {
		if !s.accepted(r, harm.Service) {
			texts = append(texts, harm.Text)
			names = append(names, s.configuredName(harm.Service))
		}
	}
	if texts != nil {
		slices.Sort(names)
		return unaccepted{fmt.Errorf("draining %s does more than move its services: %s; to accept that, "+
			"use --interrupt %s", drain.Subject, strings.Join(texts, "; "), strings.Join(slices.Compact(names), ","))}
	}
	return s.canLose(r, drain.Event.Nodes[0]) // A drain is about one node.
}

// leavesEmpty checks that no service would stay on a node that is drained.
func leavesEmpty(drain whatif.Answer) error {
	i := slices.IndexFunc(drain.Effects, func(e whatif.Effect) bool { return !e.Indirect && e.To == e.From })
	if i < 0 {
		return nil
	}
	service := drain.Effects[i].Service
	if gap := repairable(drain, service); gap != nil {
		return fmt.Errorf("the cluster cannot lose %s: %s (%s)", drain.Subject, gap.Text, gap.Remedy)
	}
	return fmt.Errorf(`the cluster cannot lose %s: %s cannot move to another node ("haobox plan standby %[1]s" `+
		`says why, and "haobox service stop %[3]s" stops it)`,
		drain.Subject, status.Short(service), shell.Word(status.Short(service)))
}

// repairable returns the gap of a service if the administrator can do something about it, or else nil. An earlier
// failure on the other nodes is such a gap.
func repairable(drain whatif.Answer, service string) *whatif.Gap {
	i := slices.IndexFunc(drain.Gaps, func(g whatif.Gap) bool { return g.Service == service && g.Remedy != "" })
	if i < 0 {
		return nil
	}
	return &drain.Gaps[i]
}

// stranded returns the services that a drain would bring to no other node, for a reason that may have been repaired.
func stranded(drain whatif.Answer) (services []string) {
	for _, e := range drain.Effects {
		if e.Indirect || e.IsInstance {
			continue
		}
		goesNowhere := e.To == "" || e.To == e.From
		if goesNowhere && repairable(drain, e.Service) != nil {
			services = append(services, e.Service)
		}
	}
	return services
}

// stopped returns the accepted services that are down for as long as a drain lasts.
func (s snapshot) stopped(r *Roll, drain whatif.Answer) (names []string) {
	for _, gap := range drain.Gaps {
		name := s.configuredName(gap.Service)
		stops := func(e whatif.Effect) bool { return e.To == "" && s.configuredName(e.Service) == name }
		if s.accepted(r, gap.Service) && slices.ContainsFunc(drain.Effects, stops) {
			names = append(names, name)
		}
	}
	return names
}

// excused reports whether a service is expected to be down now.
func (s snapshot) excused(r *Roll, service string) bool {
	n := r.Current()
	if n == nil {
		return false
	}
	return n.Standby && slices.Contains(n.Stops, s.configuredName(service))
}

// stalled returns an error about a service that the roll waits for, if no node may run it and nothing is under way
// that could change that.
func (s snapshot) stalled(r *Roll) error {
	atRest := []api.ServiceState{api.ServiceStarted, api.ServiceStopped, api.ServiceDisabled, api.ServiceFailed}
	// With these obstacles, rgmanager has found no node that may run the service.
	nowhere := []api.Obstacle{
		api.WaitForDependency, api.WaitForDomain, api.WaitForStandby, api.WaitForExclusive, api.WaitForCondition,
		api.WaitForCapacity, api.WaitForDecision,
	}
	if !s.st.Quorate {
		return nil
	}
	var stuck error
	for _, g := range s.st.Services {
		if g.Owner != 0 && !slices.Contains(atRest, g.State) { // Its start or stop may remove another one's obstacle.
			return nil
		}
		cloneDown := slices.Contains(r.Instances, g.InstanceOf) &&
			!slices.ContainsFunc(s.st.Instances(g.InstanceOf), func(c api.Service) bool { return c.Owner != 0 })
		// The roll waits for the services that ran at its beginning, and for such clones if no instance is left.
		ranAtBeginning := r.Service(g.Name).Name != ""
		awaited := ranAtBeginning || cloneDown
		if !awaited || s.excused(r, g.Name) {
			continue
		}
		if g.Owner == 0 && slices.Contains(nowhere, g.Wait.For) {
			stuck = verify.Check(&g).Err() // The search goes on, because a later service may still be in motion.
		}
	}
	return stuck
}
