// This file compares a machine with what the fence devices of a node would switch off. If they name another machine,
// fencing reports success while the node keeps running.
//
// A "plug" is the name by which a fence agent addresses a machine. A mainframe (CPC) is divided into partitions, which
// its Hardware Management Console (HMC) controls. In the mode DPM, a partition has a long name besides its short one.

package config

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Machine is what a machine says about itself. A field is "" if the machine cannot tell.
type Machine struct {
	// Hypervisor is ZVM or Libvirt for a guest. Of nested hypervisors, it is the innermost one.
	Hypervisor Hypervisor `json:"hypervisor,omitempty" cbor:"1,keyasint,omitempty"`
	// Guest is the z/VM user ID, or the name of the libvirt domain.
	Guest string `json:"guest,omitempty" cbor:"2,keyasint,omitempty"`
	// UUID is that of the libvirt domain, in lower case.
	UUID string `json:"uuid,omitempty" cbor:"3,keyasint,omitempty"`
	// Outer names the guests that a second-level hypervisor runs in, separated by slashes.
	Outer string `json:"outer,omitempty" cbor:"4,keyasint,omitempty"`
	// Partition has up to 8 capitals and digits. With DPM, the HMC calls it the short name.
	Partition string `json:"partition,omitempty" cbor:"5,keyasint,omitempty"`
	// LongPartition is the name of a DPM partition.
	LongPartition string `json:"long_partition,omitempty" cbor:"6,keyasint,omitempty"`
	// CPC is the name of the mainframe.
	CPC string `json:"cpc,omitempty" cbor:"7,keyasint,omitempty"`
	// Serial is the sequence code of the mainframe.
	Serial string `json:"serial,omitempty" cbor:"8,keyasint,omitempty"`
}

// ZVMGuest returns the user ID of a machine that runs directly on z/VM, or "".
func (m Machine) ZVMGuest() string {
	if m.Hypervisor != ZVM {
		return ""
	}
	return m.Guest
}

// Name returns what the machine is called at its hypervisor, which no relocation changes, or "".
func (m Machine) Name() string { return cmp.Or(m.UUID, m.Guest, m.Partition) }

// parseUUID returns the bytes of a UUID, or nil.
func parseUUID(text string) []byte {
	id, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(id) != 16 {
		return nil
	}
	return id
}

// HasUUID reports whether text is the machine's UUID. The first three fields may have either byte order, because
// SMBIOS has settled that only in version 2.6.
func (m Machine) HasUUID(text string) bool {
	own, other := parseUUID(m.UUID), parseUUID(text)
	if own == nil || other == nil {
		return false
	}
	swapped := slices.Clone(other)
	slices.Reverse(swapped[:4])
	slices.Reverse(swapped[4:6])
	slices.Reverse(swapped[6:8])
	return slices.Equal(own, other) || slices.Equal(own, swapped)
}

// Match says whether a fence device controls a certain machine.
type Match uint8

// The answers. Of several devices, the highest one counts.
const (
	MatchUnknown Match = iota
	MatchSame
	MatchDiffers
)

func matchOf(same bool) Match {
	if same {
		return MatchSame
	}
	return MatchDiffers
}

// MatchPartition compares the machine's partition with a plug of the form CPC/PARTITION.
func (m Machine) MatchPartition(plug string) Match {
	const maxShortName = 8
	cpc, name, _ := strings.Cut(plug, "/")
	switch {
	case m.Partition == "":
		return MatchUnknown
	case m.CPC != "" && !strings.EqualFold(cpc, m.CPC):
		return MatchDiffers
	case m.LongPartition != "":
		return matchOf(name == m.LongPartition)
	case len(name) > maxShortName || name != strings.ToUpper(name):
		return MatchUnknown // It is the long name, which this machine does not tell.
	}
	return matchOf(name == m.Partition)
}

// matchPlug compares the machine with one plug of an agent. The result is MatchUnknown unless the machine knows a name
// of the kind that the agent uses.
func (m Machine) matchPlug(agent FenceAgent, plug string) Match {
	mayKnowPartition := m.Hypervisor == "" || m.Hypervisor == ZVM
	isUUID := parseUUID(plug) != nil
	canCompareUUIDs := isUUID && m.UUID != ""
	canCompareNames := !isUUID && m.Guest != "" && agent.Hypervisor == m.Hypervisor
	switch {
	case agent.Hypervisor == HMC && mayKnowPartition:
		return m.MatchPartition(plug)
	case agent.Hypervisor == Libvirt && canCompareUUIDs:
		return matchOf(m.HasUUID(plug) || plug == m.Guest)
	case !canCompareNames:
		return MatchUnknown
	case agent.UpperCase:
		return matchOf(strings.EqualFold(plug, m.Guest))
	}
	return matchOf(plug == m.Guest)
}

// Plugs returns the names of all machines that a device of a node controls. Without a plug, that is the short name of
// the node, unless nodename_as_plug is off.
func (c *Config) Plugs(node string, d Device) (plugs []string) {
	options := c.FenceOptions(d)
	text := options.Plug()
	if text == "" && !isFalse(options.Get("nodename_as_plug")) {
		text, _, _ = strings.Cut(cmp.Or(options.Get("nodename"), node), ".")
	}
	for plug := range strings.SplitSeq(text, cmp.Or(options.Get("plug_separator"), ",")) {
		plug = strings.TrimSpace(plug)
		if plug != "" {
			plugs = append(plugs, plug)
		}
	}
	return plugs
}

// Comparison is the result of comparing a machine with fence devices.
type Comparison struct {
	Match Match
	// Fault names what differs, and Remedy is the command that makes the device fit. Only MatchDiffers has them.
	Fault, Remedy string
}

// CompareDevice says whether a device of a node controls a machine. subject is what the fault calls the machine.
func (c *Config) CompareDevice(node string, d Device, m Machine, subject string) Comparison {
	agent, plugs := c.FenceAgent(d), c.Plugs(node, d)
	// An agent with ForGuests switches whole partitions off. ForGuests names the agent to use for a z/VM guest.
	if agent.ForGuests != "" && m.Hypervisor == ZVM {
		fault := fmt.Sprintf("%s is a z/VM guest, and fence device %s %s", subject, d.Name, killsAllGuests)
		return Comparison{MatchDiffers, fault, fmt.Sprintf("haobox fence set %s agent=%s", d.Name, agent.ForGuests)}
	}
	// One plug that matches is enough. The device differs only if each of its plugs is known to differ.
	for _, match := range []Match{MatchSame, MatchUnknown} {
		if slices.ContainsFunc(plugs, func(plug string) bool { return m.matchPlug(agent, plug) == match }) {
			return Comparison{Match: match}
		}
	}
	if plugs == nil {
		return Comparison{Match: MatchUnknown}
	}
	own, named := cmp.Or(m.Guest, m.UUID), strings.Join(plugs, ",")
	fault := fmt.Sprintf("%s runs %s as guest %s, not as %s, which fence device %s would switch off for %s",
		agent.Hypervisor, subject, own, named, d.Name, node)
	if agent.Hypervisor == HMC {
		partition := cmp.Or(m.LongPartition, m.Partition)
		own = cmp.Or(m.CPC, "CPC") + "/" + partition
		fault = fmt.Sprintf("%s runs in the partition %s, but fence device %s asks the HMC about %s for %s",
			subject, strings.TrimPrefix(m.CPC+"/"+partition, "/"), d.Name, named, node)
	}
	return Comparison{MatchDiffers, fault, fmt.Sprintf("haobox fence set %s --node %s=%s", d.Name, node, own)}
}

// CompareMethod is CompareDevice for all devices of a method. A method may have one device for each host that can run
// the node, and the guest may have another name on each host. So a device that does not match is ignored if a device
// with the same agent for another host does match. That is safe, because a method succeeds only if all its devices do.
func (c *Config) CompareMethod(node string, method Method, m Machine, subject string) (result Comparison) {
	for _, d := range method.Devices {
		host := c.FenceAgent(d).HostOption
		runsElsewhere := slices.ContainsFunc(method.Devices, func(o Device) bool {
			forOtherHost := c.Agent(o) == c.Agent(d) && c.FenceOptions(o).Get(host) != c.FenceOptions(d).Get(host)
			return forOtherHost && c.CompareDevice(node, o, m, subject).Match == MatchSame
		})
		x := c.CompareDevice(node, d, m, subject)
		counts := x.Match == MatchSame || !runsElsewhere
		if counts && x.Match > result.Match {
			result = x
		}
	}
	return result
}

// CompareNode is CompareMethod for all methods of a node, since any of them may be the one that succeeds.
func (c *Config) CompareNode(n *Node, m Machine, subject string) (result Comparison) {
	for _, method := range n.Methods {
		if x := c.CompareMethod(n.Name, method, m, subject); x.Match > result.Match {
			result = x
		}
	}
	return result
}

// Addressing returns the options that decide which machine a device controls, under their present names and sorted.
// It leaves out those that are known to say only how to log in, what to do, and how long to wait.
func (o FenceOptions) Addressing() (all FenceOptions) {
	agent := o.Get("agent")
	// An option is left out if its name contains one of these.
	ignored := []string{"passw", "username", "ssl", "timeout", "delay", "wait", "retry", "verify", "verbose", "debug",
		"action", "method", "agent_limit", "all_systems", "identity_file", "known_hosts", PinnedOption}
	for _, a := range o {
		name := FenceOptionName(agent, a.Name)
		isIgnored := slices.ContainsFunc(ignored, func(part string) bool { return strings.Contains(name, part) })
		if name != "name" && !isIgnored {
			all = append(all, Arg{Name: name, Value: strings.ToLower(o.Get(name))})
		}
	}
	slices.SortFunc(all, func(a, b Arg) int { return cmp.Compare(a.Name, b.Name) })
	return slices.Compact(all)
}
