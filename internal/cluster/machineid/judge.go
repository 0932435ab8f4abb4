// This file decides whether this machine is the node that it takes itself for, or a clone of that node. It compares
// two things with what the node's fence devices would switch off:
//
//  1. The name of the guest or partition.
//  2. The "location", such as the partition in which the z/VM system runs, because a clone on another system may have
//     the same name. A location must be one at which the node has run before, or be explained by a move.
//
// A "target" is the node as one fence device at one address sees it. A "reply" is that hypervisor's answer to the
// question whether this machine is its guest. A "plug" is the name by which a fence device knows the node.
//
// Facts holds what the machine says about itself, the replies since its boot, and the "record" f.seen. That is a list
// of sightings: each says at which location the node has run as which target.

package machineid

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/stayout"
)

// maxSightings bounds the record. Our choice: an SSI cluster has up to 8 members.
const maxSightings = 64

// Target is the node at one z/VM system, at an HMC, or at the hosts of a libvirt device.
type Target struct {
	// Options are those of the fence device, with only the address of this target.
	Options config.FenceOptions

	// id is "plug@address:port", and identifies the target in the record. device is the name of the fence device.
	id, device string
	hypervisor config.Hypervisor
	// option is the name of the device's option for its addresses, such as "ip". addresses is its whole value.
	option, addresses string
}

// targetsOf returns the targets of a node that may be this machine, and that a copy elsewhere could reach too.
func targetsOf(conf *config.Config, n *config.Node, m config.Machine) (all []Target) {
	for _, d := range n.Devices() {
		agent, options := conf.FenceAgent(d), conf.FenceOptions(d)
		t := Target{device: d.Name, hypervisor: agent.Hypervisor, option: cmp.Or(agent.HostOption, "ip")}
		t.addresses = options.Get(t.option)
		if !needsLocation(agent, m) || conf.CompareDevice(n.Name, d, m, "").Match == config.MatchDiffers {
			continue
		}
		addresses := []string{t.addresses}
		if agent.Hypervisor == config.ZVM { // Each address is another z/VM system.
			addresses = strings.Fields(strings.ReplaceAll(t.addresses, ",", " "))
		}
		plug := strings.Join(conf.Plugs(n.Name, d), ",")
		for _, address := range addresses {
			t.Options = options.With(t.option, address).With("plug", plug)
			t.id = strings.ToLower(strings.TrimSuffix(plug+"@"+address+":"+options.Get("ipport"), ":"))
			if !slices.ContainsFunc(all, func(o Target) bool { return o.id == t.id }) {
				all = append(all, t)
			}
		}
	}
	return all
}

// needsLocation reports whether a fence agent finds the machine by a name that a clone elsewhere could have too.
func needsLocation(agent config.FenceAgent, m config.Machine) bool {
	switch {
	case agent.Hypervisor == "": // It knows no guests or partitions.
		return false
	case agent.AsksHost: // It asks about the machine that holds the hypervisor, and not about the node.
		return false
	case agent.OwnHostOnly: // On a clone, it would reach only the clone's own hypervisor.
		return false
	case agent.Hypervisor == config.HMC && m.CPC != "": // The names of the mainframe and the partition are enough.
		return false
	}
	return true
}

// Verdict says whether this machine is a node. Its Remedy is a whole piece of advice.
type Verdict struct {
	config.Comparison
	// Machine is that of the facts, with the name that libvirt has for it.
	Machine config.Machine
	// Moved says that only the location differs, so that [ConfirmMove] would resolve it.
	Moved bool
	// Recorded says that the node has run at this location before.
	Recorded bool
	// Pending says that the guest has booted at a new location, which may be one of its declared systems.
	Pending bool
	// Ask are the targets whose reply would tell more.
	Ask []Target
	// Unchecked says what could not be compared.
	Unchecked []string
}

// Err returns a *stayout.Reason if the machine differs, and otherwise nil.
func (v Verdict) Err() error {
	if v.Match != config.MatchDiffers {
		return nil
	}
	return &stayout.Reason{Text: v.Fault, Remedy: v.Remedy, WrongMachine: true}
}

// CheckAgent returns why this machine must not run a fence agent now, or nil.
func (v Verdict) CheckAgent(agent string) error {
	if v.Pending && config.IsZVM(agent) {
		return fmt.Errorf("this machine has booted in %v for the first time, and z/VM has not confirmed yet that "+
			"this is one of its systems; fenced keeps asking", LocationOf(v.Machine))
	}
	return v.Err()
}

// Judge says whether the machine is the given node of conf. It does no I/O: the caller should ask the targets in
// Verdict.Ask, and judge again. If conf lacks the node, nothing is compared.
func (f Facts) Judge(conf *config.Config, node string) Verdict {
	v, n := Verdict{Machine: f.Machine}, conf.Node(node)
	if n == nil {
		return v
	}
	targets := targetsOf(conf, n, f.Machine)
	for _, t := range targets { // A KVM guest does not know its own name, so libvirt's reply supplies it.
		r, given := f.reply(t)
		switch {
		case t.hypervisor != config.Libvirt:
			continue
		case !given:
			v.Ask = append(v.Ask, t)
		case r.Absent:
			v.differ(fmt.Sprintf("this machine has the UUID %s, but guest %s of fence device %s has a different one",
				f.Machine.UUID, t.Options.Plug(), t.device),
				fmt.Sprintf(`name its host and its guest with "haobox fence set %s uri=URI --node %s=GUEST"`,
					t.device, node))
			return v
		case r.Name != "":
			v.Machine.Hypervisor, v.Machine.Guest = config.Libvirt, r.Name
			v.Machine.UUID = cmp.Or(f.Machine.UUID, r.UUID)
		}
	}
	v.Comparison = conf.CompareNode(n, v.Machine, "this machine")
	if v.Match == config.MatchDiffers {
		v.differ(v.Fault, fmt.Sprintf(`if this machine is meant to be %s, run "%s" on a member, or here if no node `+
			"is running; a duplicated cluster needs a --node for each of its nodes; "+
			`only if it is a cloned guest for another purpose, run "haobox cluster destroy --local"`, node, v.Remedy))
		return v
	}
	for _, d := range n.Devices() {
		text := "whether fence device " + d.Name + " controls this machine"
		unknown := conf.CompareDevice(node, d, v.Machine, "").Match == config.MatchUnknown
		// An agent that only cuts a node off, for example from its disks, controls no machine to compare with.
		controlsPower := !conf.FenceAgent(d).CutsOff
		if unknown && controlsPower && !slices.Contains(v.Unchecked, text) {
			v.Unchecked = append(v.Unchecked, text)
		}
	}
	if targets != nil {
		f.judgeLocation(&v, conf, n, targets)
	}
	return v
}

// differ decides that the machine is not the node. That is final, so no target has to be asked.
func (v *Verdict) differ(fault, remedy string) {
	v.Comparison, v.Ask = config.Comparison{Match: config.MatchDiffers, Fault: fault, Remedy: remedy}, nil
}

// sortReplies returns the systems that have confirmed that the guest is active, and those that have not replied.
func (f Facts) sortReplies(systems []Target) (active, silent []Target) {
	for _, t := range systems {
		if r, given := f.reply(t); !given {
			silent = append(silent, t)
		} else if !r.Absent {
			active = append(active, t)
		}
	}
	return active, silent
}

// judgeLocation compares the machine's location with those at which the node has run with these targets, and amends v.
func (f Facts) judgeLocation(v *Verdict, conf *config.Config, n *config.Node, targets []Target) {
	here, known := LocationOf(f.Machine), f.locations(targets...)
	v.Recorded = slices.Contains(known, here)
	systems := f.systems(targets)
	active, silent := f.sortReplies(systems)
	// While neither the record nor a reply says which z/VM system is at this location, the silent ones must be asked.
	systemIsKnown := slices.ContainsFunc(systems, func(t Target) bool { return slices.Contains(f.locations(t), here) })
	if !systemIsKnown && active == nil {
		v.Ask = append(v.Ask, silent...)
	}
	// A system has one location, so a new location can only be that of a system on which the node has never run.
	isNew := func(t Target) bool { return f.locations(t) == nil }
	switch {
	// There is nothing to compare: the machine cannot tell its location, or none has been recorded.
	case here == Location{} || known == nil:
		if v.Match == config.MatchSame && here.UUID == "" {
			v.Unchecked = append(v.Unchecked, "whether it is a cloned guest with the same name on another system")
		}
		return
	// The location is accepted in four cases:
	//   - The node has run here before.
	//   - An HMC device lists this partition.
	//   - A z/VM system on which the node has never run confirms that the guest is active there.
	//   - The guest was accepted at a known location since it booted, so it came here by a live relocation.
	case v.Recorded, f.hmcDeclares(conf, n, known), slices.ContainsFunc(active, isNew),
		f.Machine.Hypervisor == config.ZVM && slices.Contains(known, f.boot.Accepted):
		return
	// A system that could explain the new location has not replied yet.
	case active == nil && slices.ContainsFunc(silent, isNew):
		v.Match, v.Pending = config.MatchUnknown, true
		v.Unchecked = append(v.Unchecked, fmt.Sprintf("whether %v is one of its z/VM systems", here))
		return
	}
	// Nothing explains the new location, so this machine is a clone, or was moved.
	t := targets[0] // Judge passes at least one target, and one is enough as an example in the message.
	v.Moved = true
	v.differ(fmt.Sprintf("this machine runs in %v, but the %s that fence device %s switches off was in %v",
		here, t.Options.Plug(), t.device, known[len(known)-1]),
		fmt.Sprintf(`give a cloned guest its own hypervisor with "haobox fence set %s %s=ADDRESS"; if this is the `+
			`original, and the device still controls it, run "haobox fence set %[1]s %[2]s=%s --force", `+
			"which confirms the move for all nodes and starts them",
			t.device, t.option, t.addresses))
}

// systems returns the z/VM systems between which the guest may move, or nil if there is only one.
func (f Facts) systems(targets []Target) []Target {
	all := slices.DeleteFunc(slices.Clone(targets), func(t Target) bool { return t.hypervisor != config.ZVM })
	if len(all) < 2 || f.Machine.Hypervisor != config.ZVM {
		return nil
	}
	return all
}

// locations returns where the node has run as one of the targets, the oldest first.
func (f Facts) locations(targets ...Target) (all []Location) {
	isOther := func(id string) bool { return !slices.ContainsFunc(targets, func(t Target) bool { return t.id == id }) }
	for _, s := range f.seen {
		// A sighting with several IDs was at an unknown one of them, so it counts only if all are among targets.
		asTarget := s.Targets != nil && !slices.ContainsFunc(s.Targets, isOther)
		if asTarget && !slices.Contains(all, s.Location) {
			all = append(all, s.Location)
		}
	}
	return all
}

// hmcDeclares reports whether an HMC device of the node lists this machine's partition in addition to the known
// locations. The device must list more partitions than are known, and more with this name than are known with it.
// Otherwise the matching entry may stand for the original, which has the same name on another CPC.
func (f Facts) hmcDeclares(conf *config.Config, n *config.Node, known []Location) bool {
	namesakes := slices.DeleteFunc(slices.Clone(known), func(l Location) bool {
		return l.Partition != f.Machine.Partition
	})
	// A KVM guest, which has a UUID, is told from its clones by that, and not by the partition of its host.
	return f.Machine.UUID == "" && slices.ContainsFunc(n.Devices(), func(d config.Device) bool {
		plugs := conf.Plugs(n.Name, d)
		listed := slices.DeleteFunc(slices.Clone(plugs), func(plug string) bool {
			return f.Machine.MatchPartition(plug) != config.MatchSame
		})
		hasRoomForIt := len(plugs) > len(known) && len(listed) > len(namesakes)
		return conf.FenceAgent(d).Hypervisor == config.HMC && hasRoomForIt
	})
}

// Learn records the machine's location if the machine is the node.
func (f *Facts) Learn(conf *config.Config, node string) {
	here := LocationOf(f.Machine)
	if here == (Location{}) || f.Judge(conf, node).Match != config.MatchSame {
		return
	}
	add := func(ids ...string) {
		same := func(s sighting) bool { return s.Location == here && slices.Equal(s.Targets, ids) }
		if ids != nil && !slices.ContainsFunc(f.seen, same) {
			f.seen = append(f.seen[max(0, len(f.seen)+1-maxSightings):], sighting{ids, here})
		}
	}
	targets := targetsOf(conf, conf.Node(node), f.Machine)
	// With several z/VM systems, the location first counts for all of them together. It counts for a single one only
	// when that has confirmed the guest.
	var anyOf []string
	for _, t := range f.systems(targets) {
		anyOf = append(anyOf, t.id)
	}
	add(anyOf...)
	for _, t := range targets {
		if r, _ := f.reply(t); anyOf == nil || r.Name != "" {
			add(t.id)
		}
	}
	f.boot.Accepted = here
}
