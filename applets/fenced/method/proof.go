package method

import (
	"cmp"
	"regexp"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// This file turns the results of fence agents into a "proof", which records whether each fence device of a node works.
// An "entry" is the result of one device. It identifies the method and the device by their indexes in the node's
// configuration. A run with ModeStatus only asks the devices for the power status, and one with ModeFence fences.

// misspeltGuest returns the name that is likely wrong if a device reports a running node as off, or "". z/VM also says
// "off" of a guest that does not exist.
func misspeltGuest(conf *config.Config, d config.Device) string {
	if !conf.FenceAgent(d).UnknownIsOff {
		return ""
	}
	return GuestOf(conf, d).Plug
}

// wrongMachine describes a device that reports a running node as off.
func wrongMachine(conf *config.Config, d config.Device) string {
	const off = "the device reports the node as off, but it is running: "
	if plug := misspeltGuest(conf, d); plug != "" {
		return off + "z/VM has no guest " + plug + " that is logged on; correct the port of the device"
	}
	return off + "its port names another machine, or the node is not unfenced"
}

// ProofOfStatus is what the entries of ModeStatus prove, with one answer for each. runs says that the node is known to
// run, so that the status "off" is a failure of the device.
func ProofOfStatus(conf *config.Config, n *config.Node, entries []fencing.DeviceResult, runs bool) api.Proof {
	p := proofOf(conf, n, entries, func(e fencing.DeviceResult, a *api.DeviceAnswer) {
		switch {
		case e.Code == api.CodeStatusOff && runs:
			// Only a device that exists has a status, so the index is in range.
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
		// A fencing ends with the method that succeeds. All its devices count as working, even if one has failed to
		// switch the node on again.
		ofSuccessfulMethod := r.OK && e.Method == r.Entries[len(r.Entries)-1].Method
		switch {
		case e.Code == api.CodeSuccess, ofSuccessfulMethod:
			a.Outcome = api.OutcomeWorks
		case e.Cause.Has(fence.CausePrivileges):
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

// proofOf returns a proof with an answer for each entry. An answer begins as a failure, and setOutcome may change it.
func proofOf(conf *config.Config, n *config.Node, entries []fencing.DeviceResult,
	setOutcome func(fencing.DeviceResult, *api.DeviceAnswer)) api.Proof {
	p := EmptyProof(conf, n)
	for _, e := range entries {
		if e.Method >= len(n.Methods) { // The entry is about no configured method, as for a node that has none.
			continue
		}
		// Of several methods with the same name, fenced always runs the first.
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
