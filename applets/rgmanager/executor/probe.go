package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// ProbeLimit is how long a member may probe for a virtual machine before it counts as not found. The original
// rgmanager waits that long for an answer.
const ProbeLimit = 10 * time.Second

// prober finds out whether a service is running on this node when the state asks for that. This file probes for a
// virtual machine before it is started elsewhere. refresh.go probes all resources of a service after maintenance.
//
// A probe is made once for each epoch of a record, a counter that grows with each new task. A probe starts nothing,
// and it stops something only when a refresh has decided so.
type prober struct {
	*node
	services  *serviceTable
	reports   *reportQueue
	sequences *sequencer
	jobs      *jobRunner

	// probes are the virtual machines whose probe began less than ProbeLimit ago, or is being repeated.
	probes []*localService
	// refreshing are the services that are being probed for a refresh. There are at most refreshWindow.
	refreshing []*localService
}

// unprobedNodes returns the members of the cluster that could not be probed for a virtual machine, because they have
// no working rgmanager. For other services it returns nil. Those nodes were known to run nothing, so the start goes
// ahead. But the machine may have been moved there by hand, so the caller names them in the log.
func (pb *prober) unprobedNodes(r *state.Record) (out []cluster.NodeID) {
	if !pb.st.PolicyOf(r).Migratory {
		return nil
	}
	for _, id := range pb.engine.members {
		if !pb.st.Node(id).Alive() {
			out = append(out, id)
		}
	}
	return out
}

// searchPause is how often a report that waits for an unsearchable node is looked at again. Our choice.
const searchPause = time.Second

// unsearchable returns a member of the cluster to which somebody may have moved a virtual machine, and that cannot be
// probed because its rgmanager is away or has yet to join. It returns 0 if there is none, and for other services. The
// owner holds back the report of a failed check meanwhile, because the recovery would start the machine a second time.
// A node that has never run rgmanager only votes, and does not count.
func (nd *node) unsearchable(r *state.Record) cluster.NodeID {
	if !nd.st.PolicyOf(r).Migratory {
		return 0
	}
	for _, n := range nd.st.Nodes {
		inCluster := n.Member || slices.Contains(nd.engine.members, n.ID)
		if inCluster && n.Instance != 0 && !n.Alive() {
			return n.ID
		}
	}
	return 0
}

// runProbe runs the probe that the cluster has asked this node for.
func (pb *prober) runProbe(l *localService, r *state.Record) {
	if r.Refresh.Asking() {
		pb.runRefresh(l, r)
		return
	}
	// This epoch has been probed already, or the cluster has yet to take an earlier report about the service.
	if l.ProbeEpoch() == r.Epoch || l.HasReport() {
		return
	}
	l.BeginProbe(r.Epoch)
	l.probeStartedAt = pb.now
	pb.probes = append(pb.probes, l)
	if l.Tree() == nil {
		pb.reports.reportProbe(l, r.Epoch, false) // This node's configuration lacks it, so it is not found.
		return
	}
	pb.jobs.begin(l, resource.StatusInquiry, forProbe, record.NoTask, "")
}

// expireProbes forgets the probes that began ProbeLimit ago. It abandons those that are still running, which then
// report "not found".
func (pb *prober) expireProbes() {
	var late []*localService
	pb.probes = slices.DeleteFunc(pb.probes, func(l *localService) bool {
		// A probe whose agent gave no usable answer is being repeated, and does not expire. That would count as "not
		// found", and the virtual machine could be started a second time. repeating and isFor accept a nil job.
		over := pb.now.Sub(l.probeStartedAt) >= ProbeLimit && !l.job.repeating()
		if over {
			late = append(late, l)
		}
		return over
	})
	for _, l := range late {
		if j := l.job; j.isFor(forProbe) && !j.abandoned {
			pb.log(platform.LevelWarning, l.Name(), "Checking whether %s is running took longer than %v",
				l.Name(), phrase.Duration(ProbeLimit))
			pb.jobs.abandon(j)
		}
	}
}
