package method

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/phrase"
)

// decidesRaces reports whether the agent of a device can ask its hypervisor about a fence race.
func decidesRaces(conf *config.Config, d config.Device) bool {
	agent := conf.FenceAgent(d)
	return agent.Builtin && agent.Hypervisor == config.ZVM
}

// MayHaveFlag reports whether flag guests could decide a fence race against a node. Flags replace the turns, so every
// order must heed them: the node has one device that can switch it off, and that is one of our agents for z/VM.
func MayHaveFlag(conf *config.Config, n *config.Node, isBuiltin IsBuiltin) bool {
	devices := slices.DeleteFunc(slices.Clone(n.Devices()), func(d config.Device) bool {
		agent := conf.FenceAgent(d)
		return agent.AsksHost || agent.AwaitsDump || TurnsOn(conf.FenceOptions(d).Action())
	})
	return len(devices) == 1 && decidesRaces(conf, devices[0]) && isBuiltin(conf.FenceDevice(devices[0].Name).Agent)
}

// raceArgs returns the arguments that tell an agent of a fence race, or make it test this node's flag guest.
func (r *Run) raceArgs(d config.Device) (args Secret) {
	contest, local := r.opt.Contest, r.conf.Node(r.opt.Local)
	if local == nil || !decidesRaces(r.conf, d) || !contest.Open && !r.opt.TestFlag {
		return nil
	}
	own := local.Devices()
	i := slices.IndexFunc(own, func(d config.Device) bool { return decidesRaces(r.conf, d) })
	if i < 0 {
		return nil
	}
	add := func(option string, on bool) { args = fmt.Appendf(args, "%s=%d\n", option, phrase.Bit(on)) }
	args = fmt.Appendf(args, "race_guest=%s\n", GuestOf(r.conf, own[i]).Plug)
	add("race_flags", contest.Flags)
	add("test_flag", r.opt.TestFlag)
	if contest.Ranked {
		add("race_yields", contest.Yields)
	}
	return args
}
