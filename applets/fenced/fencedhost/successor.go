//go:build linux

package fencedhost

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// successorHeadStart is how much later a node acts on a report if it has nothing to take over. It is also the limit
// for finding that out. Our choice: an agent needs about 20 ms to reach its device.
const successorHeadStart = 100 * time.Millisecond

// voteAfterSuccessors hands a hypervisor's report to the daemon. Each node checks an "off" at the fence device, and
// z/VM's management API (SMAPI) may answer one request at a time. So the successors go first: the nodes that were
// appointed to start the failed node's services. The other nodes wait successorHeadStart. It must run in the
// daemon's event loop.
func (h *daemonHost) voteAfterSuccessors(v fencing.Vote) {
	conf := h.d.Conf()
	self := conf.NodeByID(int(h.engine.Local().ID))
	// With only two nodes, the survivor is the only one that asks the device.
	othersCheckToo := v.Verb == api.VoteOff && len(conf.Nodes) > 2
	if !othersCheckToo || self == nil {
		h.Vote(v)
		return
	}
	// Only rgmanager knows the successors, and the event loop must not wait for its answer. Without an answer, this
	// node may be a successor, so it acts at once.
	vote := func() { h.Vote(v) }
	go func() {
		st, err := api.GetStatus.Call(h.ctx, api.NewClient(h.d.Env.FS).WithLimit(successorHeadStart))
		if err == nil && hasOnlyOtherSuccessors(st.Services, v.Node, self.Name) {
			h.d.Loop.Post(func() { h.d.Loop.After(successorHeadStart, vote) })
		} else {
			h.d.Loop.Post(vote)
		}
	}()
}

// hasOnlyOtherSuccessors reports whether the services of an owner have successors, and self is not among them.
func hasOnlyOtherSuccessors(services []api.Service, owner cluster.NodeID, self string) bool {
	var successors []string
	for _, s := range services {
		if s.Owner == owner && s.Successor != "" {
			successors = append(successors, s.Successor)
		}
	}
	return successors != nil && !slices.Contains(successors, self)
}
