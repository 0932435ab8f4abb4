package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// hintAfter is how long services wait for a node before the log says what a
// person can do. Our choice: longer than rgmanager takes to start.
const hintAfter = 15 * time.Second

// housekeeper does what only one node should do for the whole cluster, and does it on the lowest member. The state has
// no clock, so it needs a message when a time has come: for a retry, or for the end of maintenance mode. Each such
// message is harmless if another node has sent it too.
type housekeeper struct {
	*node

	nextAt   time.Time // the earliest time for the next round
	waitsFor string    // the nodes that services wait for, as last logged
	hintAt   time.Time // when to log what an administrator can do about them; zero once that is done
}

// advance runs one round of housekeeping, at most once a second, if this node is the working member with the lowest
// ID. Times in the state are Unix seconds of the cluster time, and 0 means never. One RetryMsg serves all attributes
// and services that are due, and broadcast drops a second one while the first is on its way.
func (hk *housekeeper) advance() {
	if hk.join.phase != phaseReady || hk.st.LowestMember() != hk.self.Node {
		return
	}
	if hk.now.Before(hk.nextAt) || !hk.MayAct() {
		return
	}
	hk.nextAt = hk.now.Add(time.Second)
	hk.compareStates()
	if t := hk.st.MaintenanceUntil; t != 0 && t <= hk.clusterNow() {
		hk.broadcast(state.RequestMsg{Request: state.EndMaintenance{}})
	}
	hk.logUnknownNodes()
	if at := hk.st.Attributes.DueAt(); at != 0 && at <= hk.clusterNow() {
		hk.broadcast(state.RetryMsg{})
	}
	for _, r := range hk.st.OrderedRecords() {
		if at := r.DueAt(); at != 0 && at <= hk.clusterNow() {
			hk.broadcast(state.RetryMsg{})
			break
		}
	}
}

// logUnknownNodes logs which nodes the services wait for, and after hintAfter how to end the wait. A node is "unknown"
// while it may be running services that the state does not show.
func (hk *housekeeper) logUnknownNodes() {
	unknown := hk.st.UnknownNodes()
	if names := hk.st.NodeNames(unknown); names != hk.waitsFor {
		hk.waitsFor = names
		if names != "" {
			hk.log(platform.LevelNotice, "",
				"Services cannot start until rgmanager is running on %s, or it is confirmed to be off", names)
		}
		hk.hintAt = hk.now.Add(hintAfter)
	}
	hintDue := !hk.hintAt.IsZero() && !hk.now.Before(hk.hintAt)
	if idle := hk.idleNames(); idle != "" && hintDue {
		hk.hintAt = time.Time{}
		hk.log(platform.LevelNotice, "",
			"If you know that no service is running there, confirm it: haobox node idle %s", idle)
	}
}

// idleNames returns the unknown nodes for which "haobox node idle" works: those that are members of corosync, but
// whose rgmanager is not in the group. For others there is fence_ack_manual.
func (hk *housekeeper) idleNames() string {
	var ids []cluster.NodeID
	for _, id := range hk.st.UnknownNodes() {
		if n := hk.st.Node(id); !n.Member && slices.Contains(hk.engine.members, id) {
			ids = append(ids, id)
		}
	}
	return hk.st.NodeNames(ids)
}

// nextDue adds the times at which housekeeping has something to do. Simulations use them to skip ahead, whereas the
// real daemon ticks regularly. An overdue attribute or end of maintenance mode counts as due in the next second, so
// that simulated time moves on.
func (hk *housekeeper) nextDue(next *earliest) {
	if hk.join.phase == phaseReady && hk.st.LowestMember() == hk.self.Node {
		for _, r := range hk.st.OrderedRecords() {
			if at := r.DueAt(); at != 0 {
				next.add(hk.deadline(at + 1))
			}
		}
		if at := hk.st.Attributes.DueAt(); at != 0 {
			next.add(hk.deadline(max(at, hk.clusterNow()+1)))
		}
	}
	if t := hk.st.MaintenanceUntil; t != 0 {
		next.add(hk.deadline(max(t, hk.clusterNow()+1)))
	}
}
