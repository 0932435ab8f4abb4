// Package hypervisor lists the kinds of hypervisor that haobox speaks to. Each kind has a folder here, with the
// code that switches a guest off and the code that hears of a guest's end. For z/VM, these are zvm/core.go and
// zvm/watcher.go. For KVM, they are libvirt/power.go and libvirt/watcher.go.
// hmc switches partitions of IBM Z off, and hears of nothing.
//
// # Adding a kind
//
// A new kind gets a folder beside zvm, and provides two things:
//
//   - A fence agent, built on package fencing/agentproto. It exits with 0 for "off" and "reboot" only if the
//     hypervisor confirms that the guest is off. Like every command, it has a row in applets/table.go. Add its name to
//     method.Builtin too, so that fenced runs it without a file and trusts its action "status". The agent then gets
//     the options verify_plug and skip_wait_on, which it must accept.
//   - A [guestwatch.Driver], which reports the end of a guest and tries a password. Register it in [Drivers].
//
// A simulator of the hypervisor belongs in internal/sim.
package hypervisor

import (
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/internal/hypervisor/hmc"
	"github.com/haobox/haobox/internal/hypervisor/libvirt"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
)

// Drivers returns the drivers of all kinds of hypervisor.
func Drivers() guestwatch.Set {
	return guestwatch.Set{zvm.Driver{}, hmc.Driver{}, libvirt.Driver{}}
}
