package smapi

import (
	"slices"
	"strings"
)

// This file interprets the answer to SSI_Query. An SSI (single system image) cluster is several z/VM systems, its
// members, between which a guest can move. The answer has a line for each slot of the cluster, even for an unused one.

// FreeSlot is what an unused slot has in place of the name of a system.
const FreeSlot = "--------"

func (m SSIMember) is(state string) bool { return strings.EqualFold(m.State, state) }

// free reports whether a line of SSI_Query is a slot without a system. Two forms are known. IBM's client smcli
// skips lines with the state Available. In the tests of Feilong, another client, they have no name and the state Down.
func (m SSIMember) free() bool {
	if m.is("Available") {
		return true
	}
	return m.System == FreeSlot && m.is("Down")
}

// Away returns the members that are not joined.
func (s SSI) Away() []SSIMember {
	return slices.DeleteFunc(slices.Clone(s.Members), func(m SSIMember) bool { return m.is("Joined") })
}

// Hosts returns the members on which a guest may be running. A member that is Down is left out only if the cluster
// agrees on that: its mode is Stable, and all others are joined. Any other state, even an unknown one, proves nothing:
// a member that is cut off still runs its guests.
func (s SSI) Hosts() []SSIMember {
	hosts := slices.DeleteFunc(slices.Clone(s.Members), func(m SSIMember) bool { return m.is("Down") })
	agreed := strings.EqualFold(s.Mode, "Stable") && len(hosts) > 0 && len(SSI{Members: hosts}.Away()) == 0
	if !agreed {
		return s.Members
	}
	return hosts
}

// Summary describes the cluster for a message: "SSI cluster A is in mode Safe (ZVM1 Joined, ZVM2 Unknown)".
func (s SSI) Summary() string {
	var states []string
	for _, m := range s.Members {
		states = append(states, m.System+" "+m.State)
	}
	return "SSI cluster " + s.Name + " is in mode " + s.Mode + " (" + strings.Join(states, ", ") + ")"
}
