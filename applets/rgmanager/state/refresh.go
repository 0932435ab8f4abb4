package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// While a service is frozen or maintenance mode is on, people may start, stop and promote it by hand. So its record
// is refreshed afterwards: all members probe for it, and it stays unmanaged until they have answered. This file asks
// and collects, and verdict.go decides.
//
// A Record is the state of one service, or of one instance of a clone, and its task is the one piece of work that is
// under way for it. A role is a service that promotes an instance. A refresh goes through these phases:
//  1. It is due, and waits until the record has no task.
//  2. It is asking: the nodes probe, and then stop what they should not run.
//  3. It ends, or is undecided if the answers allow no safe decision. The nodes are then asked again later.

// refreshRounds raises the limit on the rounds in which State.settle works off the consequences of a message. A
// refresh needs further rounds to begin, to end, and for what follows from it.
const refreshRounds = 4

// refresher probes for services on all nodes, and corrects their records. It alone changes the phase of a
// RefreshState, except that the end of a probe makes an unfinished refresh due again. While a record is being
// refreshed, Store.Unmanaged is true for it, so no other part starts or stops the service.
type refresher struct {
	*Journal
	promotion *Promotion
	clones    *Clones
	lifecycle *lifecycle
}

// Refresh has a service probed for on all nodes, and its record corrected. The reply does not wait for that.
type Refresh struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Preview has all services probed for during maintenance mode. It corrects nothing: only Forecast uses the answers.
type Preview struct{}

func (Refresh) String() string { return "refresh" }
func (Preview) String() string { return "preview" }

// Subject implements ServiceRequest.
func (q Refresh) Subject() (string, cluster.NodeID) { return q.Service, 0 }

// refresh makes the refresh of a service due, together with that of its instances and roles.
func (rf *refresher) refresh(r *Record) {
	// bases has names as in cluster.conf, which all instances of a clone share. It grows by the clones that a service
	// promotes, and by the services that promote it.
	bases := []string{rf.PolicyOf(r).BaseName()}
	for i := 0; i < len(bases); i++ {
		var linked []string
		for _, x := range rf.RecordsOf(bases[i]) {
			rf.makeDue(x, correctingRefresh)
			x.ForgetDoubt() // The reason why an earlier refresh was undecided is out of date.
			if rf.refreshable(x) {
				x.ClearFailures() // a person may have repaired it
			}
			for _, role := range rf.PolicyOf(x).Roles {
				linked = append(linked, role.Of)
			}
		}
		for _, x := range rf.Promoters(bases[i]) {
			linked = append(linked, rf.PolicyOf(x).BaseName())
		}
		for _, name := range linked {
			if !slices.Contains(bases, name) {
				bases = append(bases, name)
			}
		}
	}
}

// refreshAll follows the end of maintenance mode. A frozen service has its turn when it is thawed.
func (rf *refresher) refreshAll() {
	for _, r := range rf.OrderedRecords() {
		if !r.Frozen() {
			rf.refresh(r)
		}
	}
}

// preview serves a Preview.
func (rf *refresher) preview() {
	if rf.MaintenanceUntil == 0 {
		return
	}
	for _, r := range rf.OrderedRecords() {
		if r.Task == record.NoTask && r.Refresh.Phase == record.NoRefresh {
			rf.makeDue(r, previewOnly)
		}
	}
}

// lacksPreview reports whether the end of maintenance mode would refresh a record that no preview has all answers for.
func (rf *refresher) lacksPreview(r *Record) bool {
	if rf.MaintenanceUntil == 0 || !rf.refreshable(r) {
		return false
	}
	return !r.Refresh.Preview || r.Refresh.Phase != record.NoRefresh
}

// These are the values for the argument preview of makeDue.
const (
	correctingRefresh = false // the answers correct the record
	previewOnly       = true  // the answers are only kept, for forecasts
)

// makeDue has one record refreshed. Answers that were given before do not count.
func (rf *refresher) makeDue(r *Record, preview bool) {
	if rf.refreshable(r) {
		r.RequestRefresh(rf.event(), preview)
	}
}

// refreshable reports whether the cluster looks after a service. A disabled or failed service is left to the
// administrator. A sensor has only ping resources, so nothing of it could be left running.
func (rf *refresher) refreshable(r *Record) bool {
	if r.State == api.ServiceDisabled || r.State == api.ServiceFailed {
		return false
	}
	return !r.Removed && !rf.PolicyOf(r).Sensor
}

// advanceRefresh takes the next step of a refresh that needs no answer, and reports whether there was one.
func (rf *refresher) advanceRefresh(r *Record) bool {
	switch x := &r.Refresh; {
	case x.Phase == record.NoRefresh:
		return false
	case rf.OwnerLost(r) || rf.viewPending: // It is not clear yet which nodes can answer.
		return false
	case x.Asking():
		r.DropProbes(rf.gone) // A member that has gone will never answer.
		return len(r.PendingProbes) == 0 && rf.concludeRefresh(r)
	case r.Task != record.NoTask:
		return false
	case !rf.refreshable(r):
		r.EndRefresh()
		return true
	case x.Phase == record.RefreshUndecided:
		return false
	}
	// The refresh is due, and nothing is in its way.
	r.BeginRefresh(rf.event(), rf.workingHosts(r))
	return true
}

// mayHost reports whether a service could have been started on a node by hand.
func (rf *refresher) mayHost(r *Record, id cluster.NodeID) bool {
	only := rf.PolicyOf(r).InstanceOn // It is the node of an instance, and 0 for any other service.
	return only == 0 || only == id
}

// workingHosts returns the working members that a refresh asks.
func (rf *refresher) workingHosts(r *Record) (ids []cluster.NodeID) {
	for _, n := range rf.Nodes {
		if n.Alive() && rf.mayHost(r, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// retryAllRefreshes repeats each refresh whose answers have allowed no safe decision.
func (rf *refresher) retryAllRefreshes() {
	for _, r := range rf.OrderedRecords() {
		if r.Refresh.Phase == record.RefreshUndecided {
			rf.makeDue(r, correctingRefresh)
		}
	}
}

// retryDueRefreshes repeats only those of them whose retry time has come.
func (rf *refresher) retryDueRefreshes() {
	for _, r := range rf.OrderedRecords() {
		if r.Refresh.Phase == record.RefreshUndecided && r.Refresh.RetryAt <= rf.now {
			rf.makeDue(r, correctingRefresh)
		}
	}
}

// neighbours returns the services that r names, and those that name it, and its other instances.
func (rf *refresher) neighbours(r *Record) []*Record {
	p := rf.PolicyOf(r)
	all := slices.Concat(rf.RecordsOf(p.BaseName()), rf.dependentsOf(r))
	for _, name := range p.prerequisites() {
		all = append(all, rf.RecordsOf(name)...)
	}
	return all
}

// refreshGroup returns the related services whose refreshes end together with that of r, in the order of the policy.
// They are all that can be reached from r through neighbours. It returns nil while one of them waits for an answer.
func (rf *refresher) refreshGroup(r *Record) (group []*Record) {
	visited := map[*Record]bool{r: true}
	for queue := []*Record{r}; len(queue) > 0; queue = queue[1:] {
		// The group does not wait for a service whose owner is lost. That service is refreshed later, and nothing
		// starts it until then.
		if x := queue[0]; !rf.OwnerLost(x) {
			aboutToAsk := x.Refresh.Phase == record.RefreshDue && x.Task == record.NoTask
			awaitsAnswers := x.Refresh.Asking() && len(x.PendingProbes) > 0
			if aboutToAsk || awaitsAnswers {
				return nil
			}
			if x.Refresh.Asking() {
				group = append(group, x)
			}
		}
		for _, o := range rf.neighbours(queue[0]) {
			if !visited[o] {
				visited[o] = true
				queue = append(queue, o)
			}
		}
	}
	slices.SortFunc(group, func(a, b *Record) int { return rf.index[a.Name] - rf.index[b.Name] })
	return group
}
