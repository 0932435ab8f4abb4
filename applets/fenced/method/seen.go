package method

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// This file tells a fence agent which guests are known to exist. z/VM reports "not active" both for a guest that is
// off and for a name that no guest has, so a misspelt name could pass for a fenced node. Only z/VM's directory manager
// can tell the two apart, and that may take minutes. The agent can skip the question for a guest that was seen before.

// Guest is a machine as a fence device calls it.
type Guest struct{ Device, Plug string }

// GuestOf returns the machine that a device of a node controls.
func GuestOf(conf *config.Config, d config.Device) Guest {
	return Guest{d.Name, strings.ToUpper(conf.FenceOptions(d).Plug())}
}

// SeenBy returns the guests of a node that a proof has seen running, or has fenced. A proof is what the node's fence
// devices answered when they were last tested or used. It counts only if their configuration is still the same.
func SeenBy(conf *config.Config, n *config.Node, p api.Proof) (seen []Guest) {
	if p.Sum != fencing.Fingerprint(conf, n) {
		return nil
	}
	for _, m := range n.Methods {
		saidOff := slices.ContainsFunc(p.Answers, func(a api.DeviceAnswer) bool {
			return a.Method == m.Name && a.SaidOff()
		})
		if saidOff || !p.MethodWorks(m.Name) {
			continue
		}
		// Of several methods with the same name, only the first is ever run, so the answers are about its devices.
		for _, d := range methodNamed(n.Methods, m.Name).Devices {
			seen = append(seen, GuestOf(conf, d))
		}
	}
	return seen
}

// knownGuestArg returns the argument that tells the agent of a device what is known of its guest, or "". The option
// verify_plug says how the agent makes sure that an inactive guest exists. The argument must come last in the agent's
// input, so that it overrides a verify_plug of cluster.conf.
func (r *Run) knownGuestArg(d config.Device) string {
	switch {
	case !r.conf.FenceAgent(d).UnknownIsOff: // This hypervisor does not mistake an unknown name for an inactive guest.
		return ""
	case r.opt.Brief: // A full test has worked lately, so one request to each address is enough.
		return "verify_plug=addresses\n"
	case r.opt.Running: // This is a test. It must fail if the device could not prove the running guest off later.
		return "verify_plug=device\n"
	case slices.Contains(r.opt.Seen, GuestOf(r.conf, d)): // The guest exists, so the agent need not look it up.
		return "verify_plug=0\n"
	}
	return ""
}
