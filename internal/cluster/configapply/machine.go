//go:build linux

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
)

// checkMachine adds a refusal to plan if, with the file next, fencing a node would switch off another machine. It
// tolerates a fault that the running file old has too, so that several nodes can be corrected one by one.
func (n *Node) checkMachine(ctx context.Context, plan *confchange.Plan, old, next *config.Config) {
	if shared, is := next.NewSharedMachine(old); is {
		plan.Refuse(shared.Fault(), shared.Remedy())
		return
	}
	facts := machineid.Load(n.Env.FS)
	if facts.Machine == (config.Machine{}) { // Nothing is known about this machine.
		return
	}
	local, _ := localnode.LocalName(ctx, n.Env, old) // Without a name there is nothing to compare.
	before := facts.Judge(old, local)
	// A KVM guest does not know its own name. Judge has added it from libvirt's reply about the old fence device.
	// There may be no reply about the new device yet, so carry the name over.
	facts.Machine = before.Machine
	after := facts.Judge(next, local)
	if after.Err() != nil && after.Fault != before.Fault {
		plan.Refuse(after.Fault, `correct the device; to move the node to another machine, run "haobox node stop `+
			local+`" first`)
	}
}

// checkNames is checkMachine for a file that is only stored. stored is the one that it replaces, or nil. A stopped
// node may be given another machine, because it may be about to move. But this machine must not go to another node.
func (n *Node) checkNames(ctx context.Context, stored, next *config.Config) error {
	if shared, is := next.NewSharedMachine(stored); is {
		return fmt.Errorf("%s; %s", shared.Fault(), shared.Remedy())
	}
	machine := machineid.Read(n.Env.FS)
	fault := n.swapIn(ctx, next, machine)
	if fault == "" || stored != nil && n.swapIn(ctx, stored, machine) == fault {
		return nil
	}
	return errors.New(fault)
}

// swapIn describes how conf mistakes this machine for that of another node, or returns "".
func (n *Node) swapIn(ctx context.Context, conf *config.Config, machine config.Machine) string {
	for _, other := range conf.Nodes {
		// The partition of a z/VM system may be that of several nodes.
		switchesOff := slices.ContainsFunc(other.Devices(), func(d config.Device) bool {
			same := conf.CompareDevice(other.Name, d, machine, "").Match == config.MatchSame
			return same && !conf.FenceAgent(d).AsksHost
		})
		if !switchesOff {
			continue
		}
		local, _ := localnode.LocalName(ctx, n.Env, conf) // Without a name there is nothing to compare.
		node := conf.Node(local)
		if node == nil || local == other.Name {
			continue
		}
		if own := conf.CompareNode(node, machine, "this machine"); own.Match == config.MatchDiffers {
			return fmt.Sprintf("%s, and fencing %s would switch this machine off; correct both ports",
				own.Fault, other.Name)
		}
	}
	return ""
}

// explainMisfit returns the better explanation of why this machine is not found in conf. misfit is the error of that
// search, or nil. A cloned guest has its original's host name, but not its address. It must be told that it is the
// wrong machine, and not that it should take that address.
func (n *Node) explainMisfit(ctx context.Context, conf *config.Config, misfit error) error {
	if misfit == nil {
		return nil
	}
	claimed, _ := localnode.LocalName(ctx, n.Env, conf) // Without a name there is nothing to compare.
	return cmp.Or(machineid.Check(n.Env.FS, conf, claimed).Err(), misfit)
}
