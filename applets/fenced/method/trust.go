package method

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/config"
)

// A third-party agent may say "off" of a guest that is suspended or runs on another host. So its answer shortens no
// wait, unless the administrator opts in by setting fence_events="1" explicitly.
//
// This matters for the two kinds of Run that concern a node that may be healthy. An Early run switches off a node that
// corosync still counts as a member. A Probe asks whether a silent node has power. A step is one run of an agent. The
// exported functions only plan a Run, and look at its steps without running them.

// IsBuiltin reports whether this program is what runs for an agent of cluster.conf. If it is nil, the name decides.
type IsBuiltin func(agent string) bool

// distrusts reports whether a step must not decide anything about a node that may be healthy.
func (r *Run) distrusts(s step) bool {
	optedIn := r.opt.TrustAll || r.conf.FenceDaemon.TrustAllAgents
	if !r.mayBeHealthy() || optedIn {
		return false
	}
	fd := r.conf.FenceDevice(s.dev.Name)
	if fd == nil { // Such a step runs no agent, and fails anyway.
		return false
	}
	agent := config.FenceAgentNamed(fd.Agent)
	if agent.AwaitsDump { // It neither switches off nor tells a status.
		return false
	}
	if !agent.Builtin {
		return true
	}
	// A third-party program may be installed under the name of one of our agents.
	return r.opt.IsBuiltin != nil && !r.opt.IsBuiltin(fd.Agent)
}

// provesOff reports whether the node counts as off if all steps of a method say so.
func (r *Run) provesOff(steps []step) bool {
	// A method has at least one step. If it cannot be used at all, its first step has an error code.
	usable := steps[0].code == 0
	return usable && !slices.ContainsFunc(steps, r.distrusts)
}

// planned returns a run that has its steps, and is never started. n may be nil.
func planned(conf *config.Config, n *config.Node, mode Mode, opt Options) *Run {
	r := &Run{conf: conf, mode: mode, opt: opt}
	if n != nil {
		r.victim = n.Name
	}
	r.plan(n)
	return r
}

// HasPowerStatus reports whether a node has a method that is trusted to tell whether it has power.
func HasPowerStatus(conf *config.Config, n *config.Node, isBuiltin IsBuiltin) bool {
	r := planned(conf, n, ModeStatus, Options{Probe: true, IsBuiltin: isBuiltin})
	return slices.ContainsFunc(r.methods, r.provesOff)
}

// UntrustedAgent returns the third-party agent that makes the failover of a node wait for the token timeout. It
// returns "" if opting in would make no difference.
func UntrustedAgent(conf *config.Config, n *config.Node, isBuiltin IsBuiltin) string {
	r := planned(conf, n, ModeStatus, Options{Early: true, IsBuiltin: isBuiltin})
	steps := slices.Concat(r.methods...)
	i := slices.IndexFunc(steps, r.distrusts)
	if i < 0 || slices.ContainsFunc(r.methods, r.provesOff) {
		return ""
	}
	return conf.FenceDevice(steps[i].dev.Name).Agent
}

// OptInHint explains a result of [UntrustedAgent] to the administrator.
func OptInHint(agent string) string {
	return fmt.Sprintf("with the third-party agent %s, failover waits for the token timeout; if it never reports a "+
		`paused or migrated node as off, set fence_events="1" in <fence_daemon>`, agent)
}

// OptInHints returns an [OptInHint] for each untrusted agent of a cluster, or none if early failover is turned off.
func OptInHints(conf *config.Config, isBuiltin IsBuiltin) (hints []string) {
	for i := range conf.Nodes {
		if agent := UntrustedAgent(conf, &conf.Nodes[i], isBuiltin); agent != "" && conf.FenceDaemon.Events {
			hints = append(hints, OptInHint(agent))
		}
	}
	slices.Sort(hints)
	return slices.Compact(hints)
}

// CanHoldOff reports whether a node can be switched off, left off, and switched on again later, as a drill needs it.
// Third-party agents count too.
func CanHoldOff(conf *config.Config, n *config.Node) bool {
	works := func(opt Options) bool {
		r := planned(conf, n, ModeFence, opt)
		return slices.ContainsFunc(r.methods, r.provesOff)
	}
	return works(Options{Early: true, TrustAll: true}) && works(Options{Early: true, TrustAll: true, SwitchOn: true})
}
