//go:build linux

package rgmanagerhost

import (
	"log/slog"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/network"
	"github.com/haobox/haobox/conf/resource"
)

// An lvs resource is a load balancer in the kernel (IPVS). This file keeps every node prepared to take one over,
// including the kernel's daemons that copy the table of connections between the nodes. A "round" is one call of
// network.LVSBackup.Keep, which runs outside the daemon's loop.

// lvsBackupEvery is the pause until the connection sync is looked at again. Our choice: an interface may come late,
// and somebody may stop the kernel's daemons.
const lvsBackupEvery = 10 * time.Second

// lvsBackup keeps this node ready for the load balancers of the cluster, wherever they run. It belongs to the loop.
type lvsBackup struct {
	// keeper belongs to the goroutine of a round while busy is set.
	keeper network.LVSBackup
	// resources are the services as they were last loaded.
	resources *resource.Set
	// busy says that a round is under way.
	busy bool
	// again says that the configuration has changed since that round began, so that another one must follow.
	again bool
	// stopTimer cancels the next round. It is nil if none is planned.
	stopTimer func()
	// fault is what the last round has logged, or "".
	fault string
}

// balancers returns a call of the agent, with its parameters, for each lvs resource in a service. The calls are not
// run: Keep only takes its settings and its environment from them.
func (h *daemonHost) balancers() (calls []*agents.Call) {
	agent := h.runs.runner.Native["lvs"] // It is built in, so it is always there.
	for _, top := range h.lvs.resources.Tree {
		top.All(func(n *resource.Node) {
			if n.Resource.Rule.Type != agent.Type {
				return
			}
			var params []agents.Param
			for _, v := range n.Values() {
				params = append(params, agents.Param{Name: v.Name, Value: v.Value})
			}
			// The call is made as a status check, so that modprobe does not run in the control group of the resource.
			// NewCallFor fails only if the agent's own metadata are broken.
			const depth = 0
			if c, err := agent.NewCallFor(h.d.Env, "status", depth, n.Resource.Name(), params); err == nil {
				c.Log = func(level slog.Level, text string) { h.d.Line(level, text) }
				calls = append(calls, c)
			}
		})
	}
	return calls
}

// keepLVSBackup begins a round. If one is under way, it only asks for another one after that. It runs in the loop.
func (h *daemonHost) keepLVSBackup() {
	s := &h.lvs
	s.again = s.busy
	if s.busy {
		return
	}
	if s.stopTimer != nil {
		s.stopTimer()
	}
	s.busy, s.stopTimer = true, nil
	calls := h.balancers()
	go func() {
		fault := ""
		if err := s.keeper.Keep(h.ctx, calls); err != nil {
			fault = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		h.d.Loop.Post(func() { h.endLVSRound(fault, len(calls) > 0) })
	}()
}

// endLVSRound takes the result of a round in the loop. It logs a fault only when that changes, and plans the next
// round if there is anything to keep or to retry.
func (h *daemonHost) endLVSRound(fault string, hasBalancers bool) {
	s := &h.lvs
	if fault != "" && fault != s.fault {
		h.d.Errorf("prepare this node for the load balancer: %s", fault)
	} else if fault == "" && s.fault != "" {
		h.d.Infof("This node is ready for the load balancer again")
	}
	s.busy, s.fault = false, fault
	if s.again {
		h.keepLVSBackup()
	} else if hasBalancers || fault != "" {
		s.stopTimer = h.d.Loop.After(lvsBackupEvery, h.keepLVSBackup)
	}
}
