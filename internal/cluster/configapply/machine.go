//go:build linux

package configapply

import (
	"cmp"
	"context"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
)

// checkMachine adds a refusal to plan if, with the file next, fencing this node would switch off another machine. It
// tolerates a fault that the running file old has too, so that several nodes can be corrected one by one.
func (n *Node) checkMachine(ctx context.Context, plan *confchange.Plan, old, next *config.Config) {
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
