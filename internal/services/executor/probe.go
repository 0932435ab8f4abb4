package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// ProbeLimit is how long a member may probe for a virtual machine before it counts as not found. It is rgmanager's
// limit for an answer.
const ProbeLimit = 10 * time.Second

// prober finds out whether a service is running on this node when the state asks for that. This file probes for a
// virtual machine before it is started elsewhere. refresh.go probes all resources of a service after maintenance.
//
// Each epoch of a record is probed once. A probe starts nothing, and it stops something only when a refresh has
// decided so.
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

// unprobedNodes returns the members of the cluster that have no working rgmanager, if the service is a virtual
// machine. It may have been moved there by hand, and nobody can be asked. Those nodes were known to run nothing, so it
// is started, and the log says so.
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

// JoinLimit is how long the failure of a guest waits for rgmanagers that are
// about to join. They join within a second or two; one that has to stop
// services first may take longer than anybody wants to wait.
const JoinLimit = 10 * time.Second

// runProbe runs the probe that the cluster has asked this node for.
func (pb *prober) runProbe(l *localService, r *state.Record) {
	if r.Refresh.Asking() {
		pb.runRefresh(l, r)
		return
	}
	if l.ProbeEpoch() == r.Epoch || l.HasReport() {
		return
	}
	l.BeginProbe(r.Epoch)
	l.probeStartedAt = pb.now
	pb.probes = append(pb.probes, l)
	if l.Tree() == nil {
		pb.reports.reportProbe(l, r.Epoch, false) // not in this node's configuration
		return
	}
	pb.jobs.begin(l, resource.StatusInquiry, forProbe, record.NoTask, "")
}

// expireProbes ends the probes that take too long.
func (pb *prober) expireProbes() {
	var late []*localService
	pb.probes = slices.DeleteFunc(pb.probes, func(l *localService) bool {
		// A probe that has found nothing out does not expire. That would count as "not here", and the virtual
		// machine could be started a second time.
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
