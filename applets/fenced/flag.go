package fenced

import (
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/cluster"
)

// beginFlagTest has the agent that would fence a peer raise and lower this node's flag guest. The test takes the place
// of a proof: only one of them runs, and it gives way to real fencing.
func (d *Daemon) beginFlagTest(world Prover, peer cluster.NodeID) {
	conf := d.world.Conf()
	n := conf.NodeByID(int(peer))
	if n == nil {
		return
	}
	// New fails only with ModeFence.
	run, actions, _ := method.New(d.world.Now(), method.ModeStatus, conf, n.Name, method.Options{
		Local: d.self.Name, AgentLimit: proofLimit, TestFlag: true, Patience: d.patience,
	})
	kill := func() {}
	d.proving.kill = func() { kill() }
	kill = run.Go(d.world.Now, actions, world.AskStatus, func(done method.Done) {
		d.proving.kill = nil
		d.Step(fencing.FlagTested{Result: done.Result})
	})
}
