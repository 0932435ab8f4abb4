package method

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// A method that is known to control another machine is not run. It would switch the wrong machine off, and its
// success would start the services a second time while the node is still running. There are three signs of such a
// method: its port contradicts what the node has said about its machine, another node has the same port, or one of its
// devices has "called the node off", that is, has answered "off" while the node was running.

// targetOf identifies the machine that a device controls, by a hash of the options that address it. A secret
// contributes only 16 bits, so that the hash does not help much in guessing it.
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

// refusal returns nil if a method may be run. If the method is known not to control the node, it returns the one step
// that takes the method's place and fails. number is the index of the method, and devices are its devices.
func (r *Run) refusal(number int, devices []config.Device) []step {
	machine := r.opt.Identity.Machine
	// The verdict on a method is that on one of its devices. The loop finds that device, so that the step can name it.
	verdict := r.conf.CompareMethod(r.victim, config.Method{Devices: devices}, machine, r.victim)
	for i, d := range devices {
		failing := step{method: number, device: i, dev: d, code: api.CodeConfigDevice}
		own := r.conf.CompareDevice(r.victim, d, machine, r.victim)
		shared, isShared := r.conf.SharedMachine(r.victim, d)
		switch {
		case verdict.Match == config.MatchDiffers && own == verdict:
			failing.detail = fmt.Sprintf(`%s; run "%s"`, verdict.Fault, verdict.Remedy)
		case isShared && own.Match != config.MatchSame: // With MatchSame, the other node has the wrong port.
			failing.detail = shared.Fault() + "; " + shared.Remedy()
		case !r.opt.Running && r.hasCalledOff(d): // A test of a running node still asks, as "on" clears the device.
			failing.detail = fmt.Sprintf("fence device %s reported %s as off while it was running, "+
				`so it cannot be trusted; correct it with "haobox fence set %[1]s --node %[2]s=PORT"`,
				d.Name, r.victim)
		default:
			continue
		}
		return []step{failing}
	}
	return nil
}

// hasCalledOff reports whether a device has said "off" of the node while that was running.
func (r *Run) hasCalledOff(d config.Device) bool {
	targets := r.opt.Identity.CalledOff
	return targets != nil && slices.Contains(targets, targetOf(r.conf, d))
}

// calledOffAndOn evaluates the answers of a status check of a node that is running. off has the targets that were
// wrongly reported as off, and so can no longer be trusted. on has those that can be trusted again. Devices that are
// alternatives are judged together: they are wrong only if all of them have said "off".
func calledOffAndOn(conf *config.Config, n *config.Node, entries []fencing.DeviceResult) (off, on []api.TargetID) {
	for _, e := range entries {
		hasStatus := e.Code == api.CodeStatusOn || e.Code == api.CodeStatusOff
		if e.Method >= len(n.Methods) || !hasStatus {
			continue
		}
		// A method that repeats the name of an earlier one has run the devices of that one, as in RHEL 6.
		devices := methodNamed(n.Methods, n.Methods[e.Method].Name).Devices
		d := devices[e.Device]
		agent := conf.FenceAgent(d)
		isOurCutOff := agent.CutsOff && agent.Builtin
		if agent.Reserves || isOurCutOff {
			continue // These have no port, and rightly say "off" of a node that is not unfenced yet.
		}
		allOff, someOn := true, false
		for i, other := range devices {
			if i == e.Device || areAlternatives(conf, d, other) {
				allOff = allOff && answeredWith(entries, e.Method, i, api.CodeStatusOff)
				someOn = someOn || answeredWith(entries, e.Method, i, api.CodeStatusOn)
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

// answeredWith reports whether the device with these indexes has answered with code.
func answeredWith(entries []fencing.DeviceResult, method, device int, code api.FenceCode) bool {
	return slices.ContainsFunc(entries, func(e fencing.DeviceResult) bool {
		return e.Method == method && e.Device == device && e.Code == code
	})
}

// areAlternatives reports whether two devices of a method stand for hosts of which only one runs the guest at a time.
// That is so if their agent is for a hypervisor, or if their plugs name the same guest. A plug that is only a number
// is a power outlet instead, and each outlet of a node must be switched off.
func areAlternatives(conf *config.Config, a, b config.Device) bool {
	if conf.Agent(a) != conf.Agent(b) {
		return false
	}
	plug := GuestOf(conf, a).Plug
	sameGuest := plug == GuestOf(conf, b).Plug && strings.Trim(plug, "0123456789") != ""
	return sameGuest || conf.FenceAgent(a).Hypervisor != ""
}
