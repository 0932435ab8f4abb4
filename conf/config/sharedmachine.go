// This file finds two nodes whose fence devices control the same machine. Fencing one of them would switch the other
// off, and report success while the victim keeps running.

package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// SharedMachine says that a fence device of a node controls the same machine as one of another node.
type SharedMachine struct {
	Node, Other string
	// Device is the use of the fence device by Node, and Plug is what it calls the machine.
	Device Device
	Plug   string
}

// Fault describes the mistake, without saying which of the two nodes has it.
func (s SharedMachine) Fault() string {
	return fmt.Sprintf("fence device %s would switch off %s both for %s and for %s",
		clip(s.Device.Name), clip(s.Plug), clip(s.Other), clip(s.Node))
}

// Remedy names the command that corrects it.
func (s SharedMachine) Remedy() string {
	return fmt.Sprintf(`give each node its own machine with "haobox fence set %s --node NODE=PORT"`,
		clip(s.Device.Name))
}

// controlled is a machine that a fence device controls. Equal values are certain to be the same machine.
type controlled struct{ where, plug string }

// controlledBy returns the machines that a device of a node switches off, as far as the file shows them.
func (c *Config) controlledBy(node string, d Device) (all []controlled) {
	agent, options := c.FenceAgent(d), c.FenceOptions(d)
	switch {
	case agent.AsksHost, agent.Dummy: // Several nodes may run in one partition, which is only looked at.
		return nil
	case agent.Hypervisor == "":
		// Any option of a third-party agent may select the machine, and "port" in a <fencedevice> may be that of TCP.
		plug := FenceOptions(slices.Concat(d.Args, []Arg{{"agent", c.Agent(d)}})).Plug()
		if plug == "" {
			return nil
		}
		where := append(options.Addressing(), Arg{"device", cmp.Or(options.word("ip"), d.Name)})
		return []controlled{{string(where.Input()), plug}}
	}
	hosts := strings.Fields(strings.ReplaceAll(options.word(cmp.Or(agent.HostOption, "ip")), ",", " "))
	if agent.Hypervisor == ZVM {
		hosts = c.smapiAddresses(d)
	}
	if len(hosts) == 0 { // The agent has a default.
		hosts = []string{""}
	}
	for _, plug := range c.Plugs(node, d) {
		if agent.UpperCase {
			plug = strings.ToUpper(plug)
		}
		for _, host := range hosts {
			all = append(all, controlled{string(agent.Hypervisor) + " " + host, plug})
		}
	}
	return all
}

// SharedMachine returns another node whose fencing would switch off the same machine as a device of a node.
func (c *Config) SharedMachine(node string, d Device) (SharedMachine, bool) {
	own := c.controlledBy(node, d)
	for _, other := range c.Nodes {
		if other.Name == node || own == nil {
			continue
		}
		for _, theirs := range other.Devices() {
			for _, m := range c.controlledBy(other.Name, theirs) {
				if slices.Contains(own, m) {
					return SharedMachine{Node: node, Other: other.Name, Device: d, Plug: m.plug}, true
				}
			}
		}
	}
	return SharedMachine{}, false
}

// SharedMachines returns each use of a fence device that controls the machine of an earlier node. c may be nil.
func (c *Config) SharedMachines() (all []SharedMachine) {
	if c == nil {
		return nil
	}
	owners := map[controlled]string{}
	for _, n := range c.Nodes {
		for _, d := range n.Devices() {
			machines := c.controlledBy(n.Name, d)
			for _, m := range machines {
				owners[m] = cmp.Or(owners[m], n.Name)
			}
			if i := slices.IndexFunc(machines, func(m controlled) bool { return owners[m] != n.Name }); i >= 0 {
				m := machines[i]
				all = append(all, SharedMachine{Node: n.Name, Other: owners[m], Device: d, Plug: m.plug})
			}
		}
	}
	return all
}

// NewSharedMachine returns the first of the SharedMachines that the configuration old lacks. old may be nil. A mistake
// that is not new must not keep the cluster from correcting another.
func (c *Config) NewSharedMachine(old *Config) (SharedMachine, bool) {
	known := old.SharedMachines()
	for _, s := range c.SharedMachines() {
		if !slices.ContainsFunc(known, func(k SharedMachine) bool { return k.Fault() == s.Fault() }) {
			return s, true
		}
	}
	return SharedMachine{}, false
}

// sharedMachines reports them as errors. The daemons start nevertheless, because fenced does not use such a device,
// and a cluster that has always had the mistake must not go down for it.
func (v *validator) sharedMachines(c *Config) {
	for _, s := range c.SharedMachines() {
		v.err(s.Device.Elem, "port", "%s; %s", s.Fault(), s.Remedy())
		v.issues[len(v.issues)-1].WrongMachine = true
	}
}
