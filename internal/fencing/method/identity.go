package method

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
)

// A method that is known to control another machine is not run. It would switch the wrong machine off, and its
// success would start the services a second time while the node is still running. There are two signs of such a
// method: its port contradicts what the node has said about its machine, or one of its devices has "called the node
// off", that is, has answered "off" while the node was running.

// targetOf identifies the machine that a device controls. A secret counts with 16 bits, as in fencing.Fingerprint.
func targetOf(conf *config.Config, d config.Device) api.TargetID {
	sum := sha256.New()
	for _, a := range conf.FenceOptions(d).Addressing() {
		if a.Secret() {
			short := sha256.Sum256([]byte(a.Value))
			a.Value = string(short[:2])
		}
		fmt.Fprintf(sum, "%s=%q ", a.Name, a.Value)
	}
	return api.TargetID(fmt.Sprintf("%x", sum.Sum(nil)[:8]))
}

// refusal returns the step that fails a method which does not control the node, or nil. number counts from 0.
func (r *Run) refusal(number int, devices []config.Device) []step {
	known := r.opt.Identity
	whole := r.conf.CompareMethod(r.victim, config.Method{Devices: devices}, known.Machine, r.victim)
	for i, d := range devices {
		o := step{method: number, device: i, dev: d, code: api.CodeConfigDevice}
		switch {
		case whole.Match == config.MatchDiffers && r.conf.CompareDevice(r.victim, d, known.Machine, r.victim) == whole:
			o.detail = fmt.Sprintf(`%s; run "%s"`, whole.Fault, whole.Remedy)
		case !r.opt.Running && r.hasCalledOff(d):
			o.detail = fmt.Sprintf("fence device %s reported %s as off while it was running, "+
				`so it cannot be trusted; correct it with "haobox fence set %[1]s --node %[2]s=PORT"`,
				d.Name, r.victim)
		default:
			continue
		}
		return []step{o}
	}
	return nil
}

// hasCalledOff reports whether a device has said "off" of the node while that was running.
func (r *Run) hasCalledOff(d config.Device) bool {
	targets := r.opt.Identity.CalledOff
	return targets != nil && slices.Contains(targets, targetOf(r.conf, d))
}

// calledOffAndOn returns the targets that the entries of ModeStatus discredit, and those that they clear, given that
// the node is running.
func calledOffAndOn(conf *config.Config, n *config.Node, entries []fencing.DeviceResult) (off, on []api.TargetID) {
	for _, e := range entries {
		hasStatus := e.Code == api.CodeStatusOn || e.Code == api.CodeStatusOff
		if e.Method >= len(n.Methods) || !hasStatus {
			continue
		}
		devices := methodNamed(n.Methods, n.Methods[e.Method].Name).Devices
		d := devices[e.Device]
		agent := conf.FenceAgent(d)
		isOurCutOff := agent.CutsOff && agent.Builtin
		if agent.Reserves || isOurCutOff {
			continue // These have no port, and rightly say "off" of a node that is not unfenced yet.
		}
		allOff, someOn := true, false
		for i, other := range devices {
			said := func(code api.FenceCode) bool {
				return slices.ContainsFunc(entries, func(o fencing.DeviceResult) bool {
					return o.Method == e.Method && o.Device == i && o.Code == code
				})
			}
			if i == e.Device || areAlternatives(conf, d, other) {
				allOff = allOff && said(api.CodeStatusOff)
				someOn = someOn || said(api.CodeStatusOn)
			}
		}
		if allOff {
			off = append(off, targetOf(conf, d))
		} else if someOn {
			on = append(on, targetOf(conf, d))
		}
	}
	return off, on
}

// areAlternatives reports whether two devices of a method stand for hosts of which only one runs the guest at a time.
// A number is an outlet, and a node needs each of those switched off.
func areAlternatives(conf *config.Config, a, b config.Device) bool {
	if conf.Agent(a) != conf.Agent(b) {
		return false
	}
	plug := GuestOf(conf, a).Plug
	sameGuest := plug == GuestOf(conf, b).Plug && strings.Trim(plug, "0123456789") != ""
	return sameGuest || conf.FenceAgent(a).Hypervisor != ""
}
