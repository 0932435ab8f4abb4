package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// While a service is frozen or the cluster is disarmed, people may start, stop and promote it by hand. So its record
// is refreshed afterwards: all members probe for it, and it stays unmanaged until they have answered. This file asks
// and collects, verdict.go decides, and docs/adr/0110 has the reasons.

// refreshRounds is how many more rounds settle may need for a refresh: it begins, ends, and has consequences.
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

// Preview has all services of a disarmed cluster probed for. It corrects nothing: only Forecast uses the answers.
type Preview struct{}

func (Refresh) String() string { return "refresh" }
func (Preview) String() string { return "preview" }

// Subject implements ServiceRequest.
func (q Refresh) Subject() (string, cluster.NodeID) { return q.Service, 0 }

// ProbeResult is what a node has found of a service. It is ReportMsg.Code of the answer to a refresh.
type ProbeResult uint8

// The sightings. Those from SeenFault to SeenWhole say that something may be running, each more than the one before.
const (
	SeenUnknown     ProbeResult = iota // a check has found nothing out in time, or the node was not asked
	SeenNothing                        // no resource runs
	SeenFault                          // no resource is known to run, but a check has failed
	SeenPart                           // some resources run
	SeenPromoted                       // the same, and each <promote> is among them
	SeenWhole                          // all resources run
	SeenStopped                        // the node was told to stop what it had found, and has done so
	SeenUnstoppable                    // that stop has failed
	probeResultCount
)

// RefreshPhase says how far the refresh of a record has come.
type RefreshPhase uint8

// The phases.
const (
	NoRefresh        RefreshPhase = iota
	RefreshDue                    // it begins when the service has no task, and no owner that is lost
	RefreshProbing                // Record.PendingProbes probe, or it waits for the probes of related services
	RefreshClearing               // Record.PendingProbes stop what they should not run
	RefreshUndecided              // the answers allow no safe decision, so the nodes are asked again later
	refreshPhaseCount
)

// RefreshState is the part of a Record that its refresh uses.
type RefreshState struct {
	Phase RefreshPhase `cbor:"1,keyasint,omitempty"`
	// Doubt says why the last refresh has left the record as it was, or is "". Nothing is decided on it.
	Doubt string `cbor:"2,keyasint,omitempty"`
	// Preview says that the answers are only kept.
	Preview bool `cbor:"3,keyasint,omitempty"`
	// RetryAt is when RefreshUndecided ends, in Unix seconds.
	RetryAt int64 `cbor:"4,keyasint,omitempty"`
	// Seen has the answers, in the order of their arrival. After a preview they stay.
	Seen []nodeResult `cbor:"5,keyasint,omitempty"`
}

type nodeResult struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	What ProbeResult    `cbor:"2,keyasint,omitempty"`
}

// Asking reports whether the task of the record is the TaskProbe of a refresh.
func (x *RefreshState) Asking() bool { return x.Phase == RefreshProbing || x.Phase == RefreshClearing }

// on returns what a node has found.
func (x *RefreshState) on(id cluster.NodeID) ProbeResult {
	if i := slices.IndexFunc(x.Seen, func(y nodeResult) bool { return y.Node == id }); i >= 0 {
		return x.Seen[i].What
	}
	return SeenUnknown
}

// refresh makes the refresh of a service due, together with that of its copies and roles.
func (rf *refresher) refresh(r *Record) {
	bases := []string{rf.PolicyOf(r).BaseName()}
	for i := 0; i < len(bases); i++ {
		var linked []string
		for _, x := range rf.RecordsOf(bases[i]) {
			rf.makeDue(x, false)
			x.Refresh.Doubt = "" // who has asked waits for new answers
			if rf.refreshable(x) {
				x.clearFailures() // a person may have repaired it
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

// refreshAll follows the end of a disarm. A frozen service has its turn when it is thawed.
func (rf *refresher) refreshAll() {
	for _, r := range rf.OrderedRecords() {
		if !r.frozen() {
			rf.refresh(r)
		}
	}
}

// preview serves a Preview.
func (rf *refresher) preview() {
	for _, r := range rf.OrderedRecords() {
		if rf.DisarmedUntil != 0 && r.Task == NoTask && r.Refresh.Phase == NoRefresh {
			rf.makeDue(r, true)
		}
	}
}

// lacksPreview reports whether the end of a disarm would refresh a record that no preview has all answers for.
func (rf *refresher) lacksPreview(r *Record) bool {
	return rf.DisarmedUntil != 0 && rf.refreshable(r) && (!r.Refresh.Preview || r.Refresh.Phase != NoRefresh)
}

// makeDue has one record refreshed. Answers that were given before do not count.
func (rf *refresher) makeDue(r *Record, preview bool) {
	if !rf.refreshable(r) {
		return
	}
	if r.Refresh.Asking() {
		rf.lifecycle.endProbes(r)
	}
	r.Refresh = RefreshState{Phase: RefreshDue, Doubt: r.Refresh.Doubt, Preview: preview}
}

// refreshable reports whether the cluster looks after a service. A disabled or failed one belongs to a person, and a
// sensor has nothing that could be left running.
func (rf *refresher) refreshable(r *Record) bool {
	return r.State != api.ServiceDisabled && r.State != api.ServiceFailed && !r.Removed && !rf.PolicyOf(r).Sensor
}

// advanceRefresh takes the next step of a refresh that needs no answer, and reports whether there was one.
func (rf *refresher) advanceRefresh(r *Record) bool {
	switch x := &r.Refresh; {
	case x.Phase == NoRefresh || rf.OwnerLost(r) || rf.viewPending:
		return false
	case x.Asking():
		r.PendingProbes = slices.DeleteFunc(r.PendingProbes, rf.gone)
		return len(r.PendingProbes) == 0 && rf.concludeRefresh(r)
	case r.Task != NoTask:
		return false
	case !rf.refreshable(r):
		r.Refresh = RefreshState{}
		return true
	case x.Phase == RefreshUndecided:
		return false
	}
	r.Refresh.Seen = nil
	rf.askNodes(r, RefreshProbing, rf.workingHosts(r))
	return true
}

// mayHost reports whether a service could have been started on a node by hand.
func (rf *refresher) mayHost(r *Record, id cluster.NodeID) bool {
	only := rf.PolicyOf(r).CopyOn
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

// askNodes begins a phase in which some nodes have to answer.
func (rf *refresher) askNodes(r *Record, phase RefreshPhase, ids []cluster.NodeID) {
	r.Refresh.Phase, r.PendingProbes = phase, ids
	rf.lifecycle.assignTask(r, TaskProbe)
}

// takeProbeResult takes the answer of a node. advanceRefresh goes on when all have answered.
func (rf *refresher) takeProbeResult(r *Record, id cluster.NodeID, code int32) {
	what := SeenUnknown
	if code > 0 && code < int32(probeResultCount) {
		what = ProbeResult(code)
	}
	x := &r.Refresh
	x.Seen = slices.DeleteFunc(x.Seen, func(y nodeResult) bool { return y.Node == id })
	x.Seen = append(x.Seen, nodeResult{id, what})
	rf.out.NoneAffected = len(r.PendingProbes) > 0
}

// retryRefreshes asks again where a refresh is undecided: for all services, or for those whose time has come.
func (rf *refresher) retryRefreshes(all bool) {
	for _, r := range rf.OrderedRecords() {
		if r.Refresh.Phase == RefreshUndecided && (all || r.Refresh.RetryAt <= rf.now) {
			rf.makeDue(r, false)
		}
	}
}

// neighbours returns the services that r names, and those that name it, and its other copies.
func (rf *refresher) neighbours(r *Record) []*Record {
	p := rf.PolicyOf(r)
	all := slices.Concat(rf.RecordsOf(p.BaseName()), rf.dependentsOf(r))
	for _, name := range p.prerequisites() {
		all = append(all, rf.RecordsOf(name)...)
	}
	return all
}

// refreshGroup returns the related services whose refreshes end together with that of r, in their order. It returns
// nil while one of them waits for an answer.
func (rf *refresher) refreshGroup(r *Record) (group []*Record) {
	visited := map[*Record]bool{r: true}
	for queue := []*Record{r}; len(queue) > 0; queue = queue[1:] {
		if x := queue[0]; !rf.OwnerLost(x) { // otherwise it is refreshed later, and nothing starts it until then
			if x.Refresh.Phase == RefreshDue && x.Task == NoTask || x.Refresh.Asking() && len(x.PendingProbes) > 0 {
				return nil
			}
			if x.Refresh.Asking() {
				group = append(group, x)
			}
		}
		for _, o := range rf.neighbours(queue[0]) {
			if !visited[o] {
				visited[o], queue = true, append(queue, o)
			}
		}
	}
	slices.SortFunc(group, func(a, b *Record) int { return rf.index[a.Name] - rf.index[b.Name] })
	return group
}
