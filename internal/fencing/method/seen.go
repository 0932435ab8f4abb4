package method

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
)

// z/VM calls a guest "not active" also if there is no such guest, and only its directory manager can tell the two
// apart. That may take minutes, so the caller of an agent passes on what it knows already.

// Guest is a machine as a fence device calls it.
type Guest struct{ Device, Plug string }

// GuestOf returns the machine that a device of a node controls.
func GuestOf(conf *config.Config, d config.Device) Guest {
	return Guest{d.Name, strings.ToUpper(conf.FenceOptions(d).Plug())}
}

// SeenBy returns the guests of a node that a proof has seen on, or has fenced.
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
	case !r.conf.FenceAgent(d).UnknownIsOff:
		return ""
	case r.opt.Brief:
		return "verify_plug=auto\n"
	case r.opt.Running:
		return "verify_plug=device\n"
	case slices.Contains(r.opt.Seen, GuestOf(r.conf, d)):
		return "verify_plug=0\n"
	}
	return ""
}
