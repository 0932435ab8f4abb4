// This file is the one place that knows fence agents by their names.

package config

import (
	"net/url"
	"path"
	"slices"
	"strings"
)

// Hypervisor is a kind of hypervisor, under the name that people know. Each has a driver in applets/fenced/hypervisor.
type Hypervisor string

// The kinds of hypervisor.
const (
	ZVM     Hypervisor = "z/VM"
	HMC     Hypervisor = "HMC"
	Libvirt Hypervisor = "libvirt"
)

// The fence agents of this binary.
const (
	// AgentZVMIP reaches z/VM's SMAPI server over TCP.
	AgentZVMIP = "fence_zvmip"
	// AgentZVMIUCV reaches it over IUCV.
	AgentZVMIUCV = "fence_zvm"
	// AgentLPAR switches off the partition that a node runs in.
	AgentLPAR = "fence_ibmz"
	// AgentHostLPAR only reads whether the partition of a node's z/VM system is off.
	AgentHostLPAR = "fence_ibmz_host"
	// AgentLibvirt destroys the libvirt domain that a node runs in.
	AgentLibvirt = "fence_libvirt"
	// AgentQdisk relies on the victim's own watchdog.
	AgentQdisk = "fence_qdisk"
	// AgentSBD sends the victim a poison pill through the disks of sbd.
	AgentSBD = "fence_sbd"
)

// ownAgentNames has our agents whose names the distributions' fence-agents uses too. Each has a second name, which no
// other package takes. Pacemaker lists only programs whose names begin with "fence_".
var ownAgentNames = map[string]string{
	AgentZVMIP: "fence_zvmip_haobox", AgentZVMIUCV: "fence_zvm_haobox", AgentLPAR: "fence_ibmz_haobox",
}

// OwnAgentName returns the name by which other cluster managers always reach one of our agents. It is "" for an agent
// that needs no second name.
func OwnAgentName(agent string) string { return ownAgentNames[agent] }

// UsualAgentName undoes [OwnAgentName]. It returns all other names as they are.
func UsualAgentName(agent string) string {
	for usual, own := range ownAgentNames {
		if agent == own {
			return usual
		}
	}
	return agent
}

// FenceAgent is what is known of a fence agent without running it. The zero value describes most third-party agents:
// they reboot the node, and have the action "status".
type FenceAgent struct {
	// Hypervisor names the driver that the agent belongs to, or is "".
	Hypervisor Hypervisor
	// Builtin says that it is an applet of this binary. fenced runs it without a file, trusts its action "status",
	// and gives it the options verify_plug and skip_wait_on.
	Builtin bool
	// HostOption is the option that names the hosts that may run the guest. It is set if the agent needs these
	// hosts themselves, so that it proves nothing about the guests of one that is gone.
	HostOption string
	// OwnHostOnly says that it reaches only the hypervisor that the calling machine runs on.
	OwnHostOnly bool
	// Synonyms maps names of options that only this agent has to the usual names.
	Synonyms map[string]string
	// UpperCase says that the hypervisor writes the names of guests in capitals.
	UpperCase bool
	// UnknownIsOff says that the hypervisor calls a guest inactive also if no such guest exists. The agent then has to
	// look the name up, unless verify_plug tells it that the guest was seen.
	UnknownIsOff bool
	// NeedsPassword says that it always logs in with a password, which need not be in cluster.conf.
	NeedsPassword bool
	// Module is a kernel module that the agent needs.
	Module string
	// AsksHost says that it only knows the machine that holds the node's hypervisor. Its "off" is a proof, but its
	// "on" says nothing about the node.
	AsksHost bool
	// ForGuests is the agent that a z/VM guest needs instead, because this one would switch its whole z/VM off.
	ForGuests string
	// CutsOff says that it switches off when no action is given. All others reboot, according to the
	// agents' API, the metadata of Debian's fence-agents 4.12 and the manual pages of RHEL 6.
	CutsOff bool
	// Reserves says that it takes the node's reservation of disks away, so that the node needs unfencing.
	Reserves bool
	// AwaitsDump says that it only waits for a node that writes a crash dump. It has no action "status".
	AwaitsDump bool
	// SharesPower says that the device has its power from the node itself.
	SharesPower bool
	// KeepsLimits says that it lacks the option disable_timeout, so its own limits also hold under Pacemaker.
	KeepsLimits bool
	// Manual says that it waits for an administrator.
	Manual bool
	// Dummy says that it succeeds without switching anything off.
	Dummy bool
}

// AsksPermit reports whether the agent asks fenced before each order, as all agents of our hypervisor drivers do.
// An agent may take long to reach its device, and the victim may have rejoined meanwhile.
func (a FenceAgent) AsksPermit() bool { return a.Builtin && a.Hypervisor != "" }

// zvmSynonyms apply only to the z/VM agents, because "target" means something else to fence_ipmilan.
var zvmSynonyms = map[string]string{"target": "plug", "members": "ip"}

// fenceAgentTable has the agents that differ from the zero value. The names of a row are separated by blanks.
var fenceAgentTable = []struct {
	names string
	FenceAgent
}{
	{AgentZVMIP, FenceAgent{Hypervisor: ZVM, Builtin: true, HostOption: "ip", Synonyms: zvmSynonyms, UpperCase: true,
		UnknownIsOff: true, NeedsPassword: true}},
	{AgentZVMIUCV, FenceAgent{Hypervisor: ZVM, Builtin: true, HostOption: "ip", Synonyms: zvmSynonyms, UpperCase: true,
		UnknownIsOff: true, Module: "af_iucv", OwnHostOnly: true}},
	{AgentLPAR, FenceAgent{Hypervisor: HMC, Builtin: true, NeedsPassword: true, ForGuests: AgentHostLPAR}},
	{AgentHostLPAR, FenceAgent{Hypervisor: HMC, Builtin: true, AsksHost: true, NeedsPassword: true}},
	{AgentLibvirt, FenceAgent{Hypervisor: Libvirt, Builtin: true, HostOption: "uri", KeepsLimits: true}},
	// These two cannot switch on.
	{AgentQdisk + " " + AgentSBD, FenceAgent{Builtin: true, CutsOff: true, KeepsLimits: true}},
	{"fence_brocade fence_cisco_mds fence_ifmib fence_mcdata fence_sanbox2 fence_vixel", FenceAgent{CutsOff: true}},
	{"fence_compute", FenceAgent{CutsOff: true}},
	{"fence_legacy", FenceAgent{CutsOff: true, KeepsLimits: true}},
	{"fence_virt fence_xvm", FenceAgent{KeepsLimits: true}},
	{"fence_scsi fence_mpath", FenceAgent{CutsOff: true, Reserves: true}},
	{"fence_kdump", FenceAgent{CutsOff: true, AwaitsDump: true, KeepsLimits: true}},
	{"fence_ipmilan fence_ilo fence_ilo2 fence_ilo3 fence_ilo4 fence_ilo5 fence_ilo_ssh fence_ilo_mp fence_ilo3_ssh " +
		"fence_ilo4_ssh fence_drac fence_drac5 fence_idrac fence_imm fence_rsa fence_rsb fence_amt fence_amt_ws " +
		"fence_redfish", FenceAgent{SharesPower: true}},
	{"fence_manual fence_ack_manual", FenceAgent{Manual: true}},
	{"true fence_dummy fence_null", FenceAgent{Dummy: true}},
}

// fenceAgents is fenceAgentTable by name.
var fenceAgents = func() map[string]FenceAgent {
	all := map[string]FenceAgent{}
	for _, row := range fenceAgentTable {
		for name := range strings.FieldsSeq(row.names) {
			all[name] = row.FenceAgent
		}
	}
	return all
}()

// FenceAgentNamed returns what is known of a fence agent, by its name or its path.
func FenceAgentNamed(agent string) FenceAgent { return fenceAgents[path.Base(agent)] }

// FenceAgent returns what is known of the agent behind a use of a fence device.
func (c *Config) FenceAgent(d Device) FenceAgent { return FenceAgentNamed(c.Agent(d)) }

// SendsPassword reports whether an agent with these options logs in with a password, which can get its user revoked.
func (o FenceOptions) SendsPassword(agent string) bool {
	if known := FenceAgentNamed(agent); known.Builtin {
		return known.NeedsPassword
	}
	return slices.ContainsFunc(o, func(a Arg) bool {
		return Password("fencedevice", a.Name) || strings.Contains(a.Name, "passw") // A password script counts too.
	})
}

// Hosts returns the hypervisor that a node is fenced as a guest of, and the sorted names of the hosts that may run
// it. Both are empty for other nodes.
func (c *Config) Hosts(n Node) (Hypervisor, []string) {
	if addresses := c.ZVMAddresses(n); addresses != nil {
		return ZVM, addresses
	}
	for _, d := range n.Devices() {
		agent := c.FenceAgent(d)
		if agent.HostOption == "" {
			continue
		}
		if hosts := hostNames(c.FenceOptions(d).Get(agent.HostOption)); hosts != nil {
			return agent.Hypervisor, hosts
		}
	}
	return "", nil
}

// hostNames returns the hosts in a list of names or URIs, sorted. A URI without a host stands for itself.
func hostNames(list string) (hosts []string) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		if uri, err := url.Parse(word); err == nil && uri.Hostname() != "" {
			word = uri.Hostname()
		}
		hosts = append(hosts, word)
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}
