// This file decides which services have failed during a rolling update, and to which nodes they can go back. The
// update may be the cause of a failure, so a failed service should return to a node that has not been updated yet.
//
// There are two sources of evidence: the cluster's status, which package verify judges, and the roll's own clients,
// which send requests to the services. The leader polls both; one poll is called a "look".
// It does so only during the turn of a node, so Roll.Current is not nil then. A "row" is an entry of Roll.Services.
// Its Home is the node on which the service served when the present turn began, and Prefers the last node to which it
// has failed back. Node.Standby is set only if the roll itself, and not an administrator, has put a node on standby.

package roll

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/feature/drill"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// failure is an error together with the full names of the services that it blames.
type failure struct {
	error
	services []string
}

// patience is how long a service may be without a good answer (silent), and how long it may answer with errors
// (rejected).
type patience struct{ silent, rejected time.Duration }

// defaultPatience is that of a health check with all defaults.
var defaultPatience = patience{
	resource.DefaultHealthGrace,
	resource.DefaultHealthInterval * resource.DefaultHealthThreshold,
}

// monitor has package verify judge the services, and adds what the clients see. It reads no clock, and compares no
// times of different nodes.
type monitor struct {
	set   *resource.Set
	watch verify.Watch
	// before and current say since when each symptom has been seen without a break, in the last look and in this one.
	before, current map[string]time.Time
	now             time.Time
}

// noteSymptom records that this look has seen a symptom. It returns for how long that has been seen without a break.
func (m *monitor) noteSymptom(symptom string) time.Duration {
	m.current[symptom] = cmp.Or(m.before[symptom], m.now)
	return m.now.Sub(m.current[symptom])
}

// patienceFor returns the limits for a service. Unless its check sets a grace period, wrong answers get less time than
// silence, because the service can go back to a node on which it is known to work.
func (m *monitor) patienceFor(g *api.Service) patience {
	top := m.set.ByID(g.ConfiguredName())
	if top == nil {
		return defaultPatience
	}
	check := top.HealthCheck()
	window := check.Interval * time.Duration(check.Threshold) // An attempt that gets an answer does not time out.
	silent := max(window, check.Grace)
	if check.GraceSet {
		return patience{silent: silent, rejected: silent}
	}
	const startMargin = 2 // A start may take this many times as long as the last one that passed.
	lastStart := time.Duration(g.Health.StartSeconds) * time.Second
	return patience{silent: silent, rejected: max(window, startMargin*lastStart)}
}

// serves reports whether the cluster sees a service serve now, even if it runs without some of its subtrees.
func serves(g *api.Service) bool {
	return verify.CheckOn(verify.Terms{Partial: true}, g).State == verify.Passed
}

// graceHint says how to give a service more time.
func graceHint(service string) string {
	return fmt.Sprintf(`if it needs longer to start, run "haobox service set %s --health-grace TIME"`,
		shell.Word(cmp.Or(status.Short(service), "SERVICE")))
}

// proofTime returns for how long a service has to serve without a fault. asked says that a client of the roll asks it.
func (m *monitor) proofTime(top *resource.Node, asked bool) time.Duration {
	switch check, own := top.HealthCheck(), m.servingCheck(top); {
	case check.URL != "" && asked: // Threshold attempts pass, and the client sees any fault between them.
		return check.Interval * time.Duration(max(1, check.Threshold-1))
	case check.URL != "" || check.Command != "": // The owner reports only a whole series of failed attempts.
		return check.Interval*time.Duration(check.Threshold) + check.Timeout
	case own > 0: // Its agents ask the servers as a health check would, and report the first failure.
		return own * (resource.DefaultHealthThreshold - 1)
	}
	return DefaultSettle
}

// servingCheck returns how often the agents check that a service serves, with the clones that it promotes. It is 0
// unless they can tell that of all its servers.
func (m *monitor) servingCheck(top *resource.Node) (interval time.Duration) {
	trees := []*resource.Node{top}
	for _, clone := range m.set.Relations(top).Promotes {
		trees = append(trees, m.set.ByID(clone))
	}
	for _, tree := range trees {
		if tree == nil || tree.HasApplication() {
			return 0
		}
		tree.All(func(n *resource.Node) {
			for _, a := range n.Actions {
				if n.Traits().ChecksServing && a.Name == "status" {
					interval = max(interval, time.Duration(a.Interval)*time.Second)
				}
			}
		})
	}
	return interval
}

// terms returns what the roll expects of a service. clients has an entry for each service that one of the roll's
// clients asks, by full name. The value is that client's error, or nil if it is being served.
func (m *monitor) terms(r *Roll, g *api.Service, clients map[string]error) verify.Terms {
	t := verify.Terms{
		Failures:   api.Failures{Last: r.Failures[g.Name]}, // Only failures since this attempt began count.
		Strict:     true,                                   // One counts even if the cluster has recovered from it.
		Partial:    true,                                   // The service may run without some of its subtrees.
		DownLimit:  verify.Forever,                         // The roll's own waits have limits.
		ErrorLimit: m.patienceFor(g).rejected,
	}
	if n := r.Current(); n != nil {
		// Unreached waives the test that other nodes reach the service, because a node in the middle of its update may
		// reach nothing. The roll's clients still ask.
		t.Unreached = n.Standby && updated(r, n.Name)
	}
	if top := m.set.ByID(g.ConfiguredName()); top != nil {
		// Hold is how long the service must serve on its node. If that is shorter than the default, a fault of its
		// client makes the time begin again (Doubted).
		fault, asked := clients[g.Name]
		t.Hold = min(m.proofTime(top, asked), DefaultSettle)
		t.Doubted = fault != nil && t.Hold < DefaultSettle
	}
	return t
}

// findings are what one look of a monitor has found.
type findings struct {
	// failing are the failures that last, and recovered those that rgmanager has counted and may have recovered from.
	failing, recovered []failure
	// holding says which service has yet to show that it works on its node, or is nil.
	holding error
	// watched are the instances of clones that have yet to show that. They are not in holding.
	watched []watchedInstance
}

// watchedInstance says which instance is still being watched.
type watchedInstance struct {
	error
	clone, node string
}

// instances returns the first of watched, or nil.
func (f findings) instances() error {
	if len(f.watched) == 0 {
		return nil
	}
	return f.watched[0].error
}

// wouldRelyOn reports whether a move of a service to a node may make something rely on an instance that is still
// watched there. withOthers says that other services would move along.
func (m *monitor) wouldRelyOn(watched []watchedInstance, service, to string, withOthers bool) bool {
	relations := m.set.Relations(m.set.ByID(service))
	return slices.ContainsFunc(watched, func(w watchedInstance) bool {
		needsIt := slices.Contains(relations.Promotes, w.clone) || relations.Naming(w.clone) != ""
		return w.node == to && (needsIt || withOthers)
	})
}

// trust waives the watch for the services that are running when a leader begins a turn. The last leader has left it
// the instances on the node before.
func (m *monitor) trust(st *api.Status, r *Roll) {
	m.watch.Trust(st)
	turn := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Step != StepDone })
	for _, g := range st.Services {
		if turn > 0 && g.InstanceOn == r.Nodes[turn-1].Name {
			m.watch.Forget(g.Name)
		}
	}
}

// assess judges one snapshot. clients is as for terms. unserved has the errors of the clients, by their index in
// r.Services.
func (m *monitor) assess(
	now time.Time, s snapshot, r *Roll, clients map[string]error, unserved map[int]error,
) (f findings) {
	m.before, m.current, m.now = m.current, map[string]time.Time{}, now
	subjects := make([]verify.Subject, len(s.st.Services))
	for i := range subjects {
		subjects[i] = verify.Subject{Service: &s.st.Services[i], Terms: m.terms(r, &s.st.Services[i], clients)}
	}
	for i, v := range m.watch.Judge(now, s.st, subjects...) {
		switch g := subjects[i].Service; v.State { //nolint:exhaustive // The steps wait for the others.
		case verify.Unhealthy:
			f.failing = append(f.failing, failure{v.Err(), m.suspects(r, g)})
		case verify.Faulted:
			f.recovered = append(f.recovered, failure{v.Err(), []string{g.Name}})
		case verify.Holding:
			if g.InstanceOf != "" {
				f.watched = append(f.watched, watchedInstance{v.Err(), g.InstanceOf, g.InstanceOn})
			} else {
				f.holding = cmp.Or(f.holding, v.Err())
			}
		}
	}
	// The roll is stalled if it waits for a service that no node may run. That failure blames no service.
	if err := s.stalled(r); err != nil && m.noteSymptom("stalled") > stallLimit {
		f.failing = append(f.failing, failure{error: err})
	}
	for i, row := range r.Services {
		// An unknown result, as when this node has run out of descriptors, proves nothing about the service.
		if unserved[i] != nil && !platform.Unknown(unserved[i]) {
			f.failing = append(f.failing, m.judgeClient(s, r, row, unserved[i])...)
		}
	}
	return f
}

// judgeClient returns a failure if the client of a row has not been served for too long. The time counts only while
// the cluster sees nothing wrong with the services behind the client; otherwise package verify judges those. The name
// of the symptom includes their nodes, so the time starts again after a move.
func (m *monitor) judgeClient(s snapshot, r *Roll, row Service, fault error) []failure {
	limit, where := defaultPatience, row.Name+" "+row.URL
	var services []string
	for _, g := range m.behind(s, r, row) {
		// If other nodes cannot reach the service (Health.Peer), the time counts all the same.
		if !serves(g) && g.Health.Peer != api.HealthFailing {
			return nil
		}
		own := m.patienceFor(g)
		limit = patience{max(limit.silent, own.silent), max(limit.rejected, own.rejected)}
		services, where = append(services, m.suspects(r, g)...), where+" "+g.OwnerName
	}
	silent := m.noteSymptom("silent "+where) > limit.silent
	rejected := errors.As(fault, new(drill.Rejection)) && m.noteSymptom("rejected "+where) > limit.rejected
	if !silent && !rejected {
		return nil
	}
	return []failure{{fmt.Errorf("%w (%s)", fault, graceHint(row.Name)), services}}
}

// behind returns the services that may be answering the client of a row. Usually that is one service. If no service
// owns the address of the row's URL, it returns all that the roll may have broken: those that have moved or are not
// started, and the clone instances on the node that is rejoining.
func (m *monitor) behind(s snapshot, r *Roll, row Service) (all []*api.Service) {
	name := cmp.Or(row.Name, m.serviceAt(row.URL))
	for i := range s.st.Services {
		g := &s.st.Services[i]
		suspected := name == "" && isAffected(r, g) && s.mustRun(r, g)
		if g.Name == name || suspected {
			all = append(all, g)
		}
	}
	return all
}

// isAffected reports whether the roll may have broken a service. An instance never moves, so it counts only while it
// is running on the node that is rejoining.
func isAffected(r *Roll, g *api.Service) bool {
	n := r.Current()
	rejoined := g.InstanceOn == n.Name && n.Step == StepRejoin && g.State.Running()
	if rejoined {
		return true
	}
	if g.InstanceOf != "" {
		return false
	}
	return mustLeave(r, g) || g.State != api.ServiceStarted
}

// serviceAt returns the service whose address is the host of a URL, or "".
func (m *monitor) serviceAt(url string) string {
	t, err := drill.ParseURL(url)
	if err != nil {
		return ""
	}
	for _, top := range m.set.Tree {
		for _, a := range top.Addresses() {
			if a.String() == t.Hostname() {
				return top.ID()
			}
		}
	}
	return ""
}

// suspects returns the names of the services to blame for a failure of g. That is g itself and, if its node is not to
// blame, also the services that it depends on.
func (m *monitor) suspects(r *Roll, g *api.Service) []string {
	top := m.set.ByID(g.ConfiguredName())
	if top == nil || mustLeave(r, g) {
		return []string{g.Name}
	}
	return append([]string{g.Name}, m.set.Relations(top).Depend...)
}

// lastFailures returns the time of the last failure of each service that has failed, for Roll.Failures.
func (s snapshot) lastFailures() map[string]time.Time {
	all := map[string]time.Time{}
	for _, g := range s.st.Services {
		if !g.Failures.Last.IsZero() {
			all[g.Name] = g.Failures.FailedAt()
		}
	}
	return all
}

// updated reports whether the update command or the reboot has begun on a node. It need not have ended.
func updated(r *Roll, node string) bool {
	n := r.Node(node)
	if n == nil {
		return false
	}
	return n.Step != StepPending && n.Step != StepDrain
}

// mustLeave reports whether a service should leave its node if it fails. That is so if the node has been updated, or
// if the service has just come from a node that has not been updated, where it worked.
func mustLeave(r *Roll, g *api.Service) bool {
	if g.Owner == 0 {
		return false
	}
	home := r.Service(g.Name).Home
	cameFromOldNode := home != "" && home != g.OwnerName && !updated(r, home)
	return updated(r, g.OwnerName) || cameFromOldNode
}

// fallbacks returns the nodes to which a failed service could go: those that are not updated, and that no
// administrator has put on standby. The node that the service came from is the first. Other nodes count only if the
// service is on an updated node now.
func (m *monitor) fallbacks(s snapshot, r *Roll, g *api.Service) (all []string) {
	top, home := m.set.ByID(g.ConfiguredName()), r.Service(g.Name).Home
	for _, n := range s.st.Nodes {
		draining := n.Name == r.Current().Name && r.Current().Standby
		heldByPerson := n.Standby && !draining
		eligible := n.RGManager && n.ID != g.Owner && !updated(r, n.Name) && !heldByPerson
		switch {
		case !eligible:
			continue
		case top != nil && !m.set.Allows(top, n.Name):
			continue
		case n.Name == home:
			all = slices.Insert(all, 0, n.Name)
		case updated(r, g.OwnerName):
			all = append(all, n.Name)
		}
	}
	return all
}

// attractor returns the updated node on which rgmanager would start a service again by itself, or "".
func attractor(r *Roll, g *api.Service) string {
	node := cmp.Or(g.InstanceOn, r.Service(g.Name).Prefers)
	if !updated(r, node) {
		return ""
	}
	return node
}
