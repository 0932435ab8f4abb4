package cluster

import "slices"

// GroupChange is a change of a group as corosync's closed process groups report it: without a
// ring, and in several steps where a ring changes.
type GroupChange struct {
	Members      []Member
	Joined, Left []Change
}

// Assembler turns the events of a corosync group into views. A view lists the processes in the group, together with
// the ID of the ring, which is the set of nodes that corosync has joined. It does no I/O.
//
// corosync reports the ring last. When the ring changes, it first reports the processes that are gone, then those that
// came back, and then the ID of the new ring. A process that joins also gets the group first and the ring after it. So
// Assembler holds such views back until the ring is known, and with them all later events, to keep their order.
type Assembler struct {
	// Group is the name of the group.
	Group string

	ring RingID
	// held are views whose ring is not known yet, and what came after them.
	held []Event
}

// Change takes a change of the group, and returns the events that can be delivered now.
func (a *Assembler) Change(c GroupChange) []Event {
	v := View{
		Group: a.Group, Ring: a.ring, Members: slices.Clone(c.Members), Joined: slices.Clone(c.Joined),
		Left: slices.Clone(c.Left),
	}
	slices.SortFunc(v.Members, Member.Compare)
	for _, list := range [][]Change{v.Joined, v.Left} {
		slices.SortFunc(list, func(a, b Change) int { return a.Compare(b.Member) })
	}
	// These two reasons mean that a node has left or joined the ring, so the ID of a new ring will follow.
	ringChange := func(x Change) bool { return x.Reason == Failed || x.Reason == Merged }
	ringChanges := slices.ContainsFunc(v.Joined, ringChange) || slices.ContainsFunc(v.Left, ringChange)
	awaitsRing := len(a.held) > 0 || a.ring == (RingID{})
	if awaitsRing || ringChanges {
		a.held = append(a.held, v)
		return nil
	}
	return []Event{v}
}

// Message takes a message, and returns it unless it must wait behind a view.
func (a *Assembler) Message(from Member, payload []byte) []Event {
	m := Message{Group: a.Group, From: from, Payload: payload}
	if len(a.held) > 0 {
		a.held = append(a.held, m)
		return nil
	}
	return []Event{m}
}

// Ring takes the id of a new ring, and returns the events that have waited for it. All views among them but the last
// are marked as Transitional, because they are only steps on the way to that one.
func (a *Assembler) Ring(id RingID) []Event {
	a.ring = id
	out := a.held
	a.held = nil
	last := -1 // It is the index of the previous view.
	for i, ev := range out {
		if v, is := ev.(View); is {
			v.Ring = id
			out[i] = v
			if last >= 0 {
				prev := out[last].(View)
				prev.Transitional = true
				out[last] = prev
			}
			last = i
		}
	}
	return out
}
