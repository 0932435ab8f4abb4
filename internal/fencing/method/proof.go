package method

import (
	"cmp"
	"fmt"
	"regexp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
)

// wrongMachine returns the fault of a device that says "off" of a node that runs. z/VM says so of a misspelt name too.
func wrongMachine(conf *config.Config, d config.Device) string {
	const off = "the device reports the node as off, but it is running: "
	if plug := GuestOf(conf, d).Plug; plug != "" && conf.FenceAgent(d).UnknownIsOff {
		return fmt.Sprintf("%sz/VM %s %s that is logged on; correct the port of the device",
			off, api.CauseNoGuest, plug)
	}
	return off + "its port names another machine, or the node is not unfenced"
}

// ProofOfStatus is what the entries of ModeStatus prove, with one answer for each.
// runs says that the node is known to run.
func ProofOfStatus(conf *config.Config, n *config.Node, entries []fencing.DeviceResult, runs bool) api.Proof {
	p := proofOf(conf, n, entries, func(e fencing.DeviceResult, a *api.DeviceAnswer) {
		switch {
		case e.Code == api.CodeStatusOff && runs:
			a.Detail = wrongMachine(conf, methodNamed(n.Methods, a.Method).Devices[e.Device])
		case e.Code == api.CodeStatusOn, e.Code == api.CodeStatusOff:
			a.Outcome, a.Detail = api.OutcomeWorks, e.Code.String()
		case e.Code == api.CodeNotAsked:
			a.Outcome = api.OutcomeUnknown
		}
	})
	if runs {
		p.CalledOff, p.CalledOn = calledOffAndOn(conf, n, entries)
	}
	return p
}

// ProofOfFencing is what the result of ModeFence proves.
func ProofOfFencing(conf *config.Config, n *config.Node, r fencing.Result) api.Proof {
	p := proofOf(conf, n, r.Entries, func(e fencing.DeviceResult, a *api.DeviceAnswer) {
		switch {
		case e.Code == api.CodeSuccess, r.OK && e.Method == r.Entries[len(r.Entries)-1].Method: // "on" may fail
			a.Outcome = api.OutcomeWorks
		case api.CausePrivileges.In(e.Detail):
			a.Outcome = api.OutcomeDenied
		}
	})
	p.Authoritative = true
	return p
}

// EmptyProof returns a proof for a node that has no answers yet.
func EmptyProof(conf *config.Config, n *config.Node) api.Proof {
	return api.Proof{Node: cluster.NodeID(n.ID), Sum: fencing.Fingerprint(conf, n)}
}

// proofOf makes a failure of each entry, and lets setOutcome change it.
func proofOf(conf *config.Config, n *config.Node, entries []fencing.DeviceResult,
	setOutcome func(fencing.DeviceResult, *api.DeviceAnswer)) api.Proof {
	p := EmptyProof(conf, n)
	for _, e := range entries {
		if e.Method >= len(n.Methods) {
			continue
		}
		m := methodNamed(n.Methods, n.Methods[e.Method].Name)
		a := api.DeviceAnswer{Method: m.Name, Outcome: api.OutcomeFailed}
		a.Detail = cmp.Or(AgentMessage(e.Detail), e.Code.String())
		if e.Device < len(m.Devices) {
			a.Device = m.Devices[e.Device].Name
			if e.Code != api.CodeSuccess && !HasStatus(conf, m.Devices[e.Device]) {
				a.Outcome, a.Detail = api.OutcomeUnknown, "fence_kdump has no status"
			}
		}
		setOutcome(e, &a)
		p.Answers = append(p.Answers, a)
	}
	return p
}

// AgentMessage returns the Detail of an entry without the exit status.
func AgentMessage(detail string) string {
	prefix := regexp.MustCompile(`^exit status \d+: `)
	return prefix.ReplaceAllString(detail, "")
}
