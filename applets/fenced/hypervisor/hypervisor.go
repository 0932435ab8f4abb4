// Package hypervisor lists the kinds of hypervisor that haobox speaks to. Each kind has a folder here, with its fence
// agents and its driver. For z/VM, zvm/core.go switches a guest off, and zvm/watcher.go gets the event when a guest
// ends. For KVM, these are libvirt/power.go and libvirt/watcher.go. hmc switches partitions of IBM Z off, and gets no
// events.
//
// # Adding a kind
//
// A new kind gets a folder beside these, and provides three things:
//
//   - A fence agent, built on package fencing/agentproto. It exits with 0 for "off" and "reboot" only if the
//     hypervisor confirms that the guest is off. It accepts the options verify_plug and skip_wait_on. Like every
//     command, it has a row in applets/table.go.
//   - A row in the table of config/fenceagent.go, with what the lower layers must know of the agent. The line
//     "Can lose" of haobox status and the checks of cluster.conf follow from it.
//   - A [driver.Driver], listed in [All]. It reports the end of a guest, tries a password, finds the guest that a
//     machine is, and supplies the flags of "haobox init", the checks of "haobox doctor" and the form of the web
//     console luci. A drill needs only the agent.
//
// No other file names the agent; TestDeps_AgentNames sees to that.
package hypervisor

import (
	"path"

	"github.com/haobox/haobox/applets/feature/hmc"
	"github.com/haobox/haobox/applets/feature/libvirt"
	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
)

// All returns the drivers of all kinds of hypervisor.
func All() []driver.Driver {
	return []driver.Driver{zvm.Driver{}, hmc.Driver{}, libvirt.Driver{}}
}

// Drivers returns the part of all drivers that package fencing needs.
func Drivers() (set guestwatch.Set) {
	for _, d := range All() {
		set = append(set, d)
	}
	return set
}

// Agents returns the fence agents of all drivers.
func Agents() (all []driver.Agent) {
	for _, d := range All() {
		all = append(all, d.Agents()...)
	}
	return all
}

// Find returns the driver and the description of a fence agent, by its name or path. The driver is nil for an agent
// that has none.
func Find(agent string) (driver.Driver, driver.Agent) {
	for _, d := range All() {
		for _, a := range d.Agents() {
			if a.Name == path.Base(agent) {
				return d, a
			}
		}
	}
	return nil, driver.Agent{}
}
