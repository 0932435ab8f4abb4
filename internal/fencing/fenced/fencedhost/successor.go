//go:build linux

package fencedhost

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/fencing"
)

// successorHeadStart is how much later a node acts on a report if it has nothing to take over. It is also the limit for
// finding that out. Our choice: an agent needs about 20 ms to reach its device.
const successorHeadStart = 100 * time.Millisecond

// voteAfterSuccessors hands a hypervisor's report to the daemon. Each node checks an "off" at the fence device, and SMAPI
// may answer one request at a time. So the nodes that clients are waiting for go first. It must run in the loop.
func (m *machine) voteAfterSuccessors(v fencing.Vote) {
	conf := m.d.Conf()
	self := conf.NodeByID(int(m.engine.Local().ID))
	if v.Verb != api.VoteOff || len(conf.Nodes) <= 2 || self == nil {
		m.Vote(v)
		return
	}
	go func() {
		st, err := api.NewClient(m.d.Env.FS).WithLimit(successorHeadStart).Status(m.ctx)
		if err == nil && onlyOthersInherit(st.Services, v.Node, self.Name) {
			m.d.Loop.Post(func() { m.d.Loop.After(successorHeadStart, func() { m.Vote(v) }) })
		} else {
			m.d.Loop.Post(func() { m.Vote(v) })
		}
	}()
}

// onlyOthersInherit reports whether the services of an owner have successors, and self is not among them.
func onlyOthersInherit(services []api.Service, owner cluster.NodeID, self string) bool {
	var successors []string
	for _, s := range services {
		if s.Owner == owner && s.Successor != "" {
			successors = append(successors, s.Successor)
		}
	}
	return successors != nil && !slices.Contains(successors, self)
}
