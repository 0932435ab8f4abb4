// Package hypervisor lists the kinds of hypervisor that haobox speaks to: z/VM, and those of the features.
//
// # Adding a kind
//
// A new kind is a folder in applets/feature, and provides three things:
//
//   - A fence agent, built on package agentproto. It exits with 0 for "off" and "reboot" only if the
//     hypervisor confirms that the guest is off. It accepts the options verify_plug and skip_wait_on.
//   - A row in the table of conf/config/fenceagent.go, with what the lower layers must know of the agent. The line
//     "Can lose" of haobox status and the checks of cluster.conf follow from it.
//   - A [driver.Driver] in its Feature. It reports the end of a guest, tries a password, finds the guest that a
//     machine is, and supplies the flags of "haobox init", the checks of "haobox doctor" and the form of the web
//     console luci. A drill needs only the agent.
//
// No other file names the agent.
package hypervisor

import (
	"path"
	"slices"

	zvmdriver "github.com/haobox/haobox/applets/fence_zvm/driver"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
)

var drivers = []driver.Driver{zvmdriver.Driver{}}

// Add adds the drivers of a feature. It must come before any other call.
func Add(more ...driver.Driver) { drivers = append(drivers, more...) }

// All returns the drivers of all kinds of hypervisor.
func All() []driver.Driver { return slices.Clone(drivers) }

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
