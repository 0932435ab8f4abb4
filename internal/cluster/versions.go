// This file is the part of a Replica that lets different releases work together, and that finds states which have
// drifted apart. Both use "notes", which are messages between replicas that the machine never sees.
//
// Before each agreement on the state, every member announces the protocol versions that it knows, and all choose the
// same one. A member that does not know that version is "outside": it gets no state and decides nothing.
//
// Now and then, one member asks all for a checksum of their state. Those that differ from the most common checksum get
// a snapshot.
//
// The "machine" is the replicated state machine. In an agreement, each member sends a hello (r.round collects them),
// and a donor then sends its snapshot to those that need it (r.transfer). A member is "current" while its state is
// that of the cluster. An era is a stretch of history without failures, and each command names the one in which it was
// sent.

package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// Versioned is implemented by machines of which several versions work together.
// A version is a form of commands and snapshots, and how things are decided. All
// members use the newest one that each of them knows: they say so before each
// agreement, and change over at the same point of the order. So nodes of two releases
// take the same decisions during a rolling update. docs/design.md says how to add a version.
type Versioned interface {
	// Versions returns the oldest and the newest version that the machine knows.
	Versions() (oldest, newest uint8)
	// Agreed says what counts from here on. It comes before the Changed that
	// brings the state, and before the snapshot that others get.
	Agreed(Agreement)
	// Refused comes in place of Restore to a member that is outside, after each agreement. Its state is void, and must
	// be reset. Refused returns a command for the others, or nil. That is the only one that they apply.
	Refused() (command []byte)
	// Sum returns a checksum of the state that is the same on all members.
	Sum() uint64
	// Differed says that the states of members were found to differ from the one
	// that counts. If this one is among them, a Restore follows.
	Differed(members []Member)
}

// Agreement is the version that the members of a group use.
type Agreement struct {
	// Version is the newest that all members know.
	Version uint8
	// Outside says that this member does not know Version: there is none that all
	// members know. It gets no state, and decides nothing.
	Outside bool
	// Outsiders are all members that do not know Version, sorted.
	Outsiders []Member
}

// UpdateAdvice tells an administrator what to do about members without a common version.
const UpdateAdvice = "run the same haobox release on all nodes, as /usr/share/doc/haobox/guides/install.md describes"

// versions is the part of a Replica that is about versions and checksums.
type versions struct {
	vm     Versioned               // nil for a machine that has one version
	known  map[Member]versionRange // what each member has announced
	agreed Agreement
	// compared has the checksums that have arrived in the comparison under way, and is nil if there is none. asker has
	// begun that comparison, and question is its number. asked counts the comparisons that this member has begun.
	compared        map[Member]uint64
	asker           Member
	question, asked uint64
}

// versionRange is what a member says of itself: the versions that it knows, and the one
// that it used last, 0 for none.
type versionRange struct{ oldest, newest, used uint8 }

func (s versionRange) has(version uint8) bool { return s.oldest <= version && version <= s.newest }

// support counts the members that know a version. working counts only those that have had a valid state until now.
type support struct{ working, all int }

func (s support) exceeds(o support) bool {
	if s.working != o.working {
		return s.working > o.working
	}
	return s.all > o.all
}

// A note looks like a command from an era that nobody has, so a replica that does not know notes drops it. Its byte 0
// is frameCommand, bytes 1 to 16 are the era of noteSeq and noteSum, byte 17 is its kind, and the rest is its body.
const (
	noteSeq  = 1<<64 - 1
	noteSum  = 0x68616f626f780001 // "haobox", 1
	noteSize = 17                 // era and kind

	noteVersions = 'v' // uint8 oldest, newest and last used version
	noteCommand  = 'c' // uint8 version, and then as frameCommand
	noteQuestion = 'q' // uint64 number: send your checksum as of here
	noteAnswer   = 'a' // uint64 number, uint64 checksum
)

func note(kind byte, body ...byte) []byte {
	b := append([]byte{frameCommand}, appendEra(nil, era{noteSeq, noteSum})...)
	return append(append(b, kind), body...)
}

// isNote reports whether a command is a note. b is the payload without its first byte.
func isNote(b []byte) bool { return len(b) > noteSize && decodeEra(b) == era{noteSeq, noteSum} }

// announce says which versions this member knows. Others have it before the
// hello that follows.
func (r *Replica) announce() {
	if r.vm != nil {
		oldest, newest := r.vm.Versions()
		used := r.agreed.Version
		// A member that announces a used version counts as being at work, and has more say in chooseVersion. It must
		// have a valid state for that (rankCurrent). Nor may a node that has booted alone, and has never had quorum,
		// shut out the members that it finds at work.
		neverAtWork := !r.current && len(r.quorate) == 0
		if r.rank != rankCurrent || neverAtWork {
			used = 0
		}
		r.out = append(r.out, note(noteVersions, oldest, newest, used))
	}
}

// handleNote processes a message if it is a note. done is false if the message carries a command, which the caller
// must still apply.
func (r *Replica) handleNote(ev Message) (done bool, err error) {
	if !isNote(ev.Payload[1:]) {
		return false, nil
	}
	// The payload has one byte before the era, so the kind is at noteSize.
	kind, body := ev.Payload[noteSize], ev.Payload[noteSize+1:]
	// These are the least lengths of the bodies. An unknown kind has 0.
	sizes := [256]uint8{noteVersions: 3, noteCommand: 1 + eraSize, noteQuestion: 8, noteAnswer: 16}
	size := int(sizes[kind])
	if size == 0 || r.vm == nil {
		return true, nil // A later release has sent it, or the machine has no versions. Either way it is dropped.
	}
	if len(body) < size {
		return true, fmt.Errorf("note %q of %d bytes from node %d: %w", kind, len(body), ev.From.Node, ErrBadFrame)
	}
	switch kind {
	case noteCommand:
		return false, nil
	case noteVersions:
		r.known[ev.From] = versionRange{body[0], body[1], body[2]}
	case noteQuestion:
		r.answerQuestion(ev.From, body)
	case noteAnswer:
		r.takeAnswer(ev.From, body)
	}
	return true, nil
}

// answerQuestion begins a comparison, and sends this member's checksum.
func (r *Replica) answerQuestion(from Member, body []byte) {
	agreeing := r.round != nil || r.transfer
	if agreeing || !r.comparable() {
		return
	}
	if r.compared != nil && r.asker != from {
		return // The comparison of another member is under way.
	}
	r.compared = map[Member]uint64{}
	r.asker, r.question = from, binary.BigEndian.Uint64(body)
	answer := binary.BigEndian.AppendUint64(slices.Clone(body[:8]), r.vm.Sum())
	r.out = append(r.out, note(noteAnswer, answer...))
}

// takeAnswer records a member's checksum, and compares them all once they are in.
func (r *Replica) takeAnswer(from Member, body []byte) {
	if r.compared != nil && binary.BigEndian.Uint64(body) == r.question {
		r.compared[from] = binary.BigEndian.Uint64(body[8:])
		if len(r.compared) == len(r.view.Members) {
			r.compare()
		}
	}
}

// chooseVersion finds the version that counts: the newest that all members know. If there is none, it is the one that
// is known to most of the members that have been at work, and then to most of all. It reports whether that lets in a
// member that was outside before. It stores the choice in r.agreed, and tells the machine.
//
// Members of all releases must arrive at the same choice, so this rule can never change.
func (r *Replica) chooseVersion() bool {
	if r.vm == nil {
		return false
	}
	wereOutside := slices.DeleteFunc(slices.Clone(r.view.Members), r.knowsVersion)
	for m := range r.known {
		if !r.view.Has(m) {
			delete(r.known, m)
		}
	}
	a := Agreement{}
	var best support
	var newest uint8
	for _, m := range r.view.Members {
		newest = max(newest, r.rangeOf(m).newest)
	}
	for v := newest; v > 0; v-- { // Of versions with equal support, the newest wins, because it comes first.
		var n support
		for _, m := range r.view.Members {
			if s := r.rangeOf(m); s.has(v) {
				n.all++
				if s.used != 0 {
					n.working++
				}
			}
		}
		if n.all == len(r.view.Members) {
			a.Version = v
			break
		}
		if n.exceeds(best) {
			a.Version, best = v, n
		}
	}
	r.agreed = a
	r.agreed.Outside = !r.knowsVersion(r.self)
	r.agreed.Outsiders = slices.DeleteFunc(slices.Clone(r.view.Members), r.knowsVersion)
	r.vm.Agreed(r.agreed)
	return slices.ContainsFunc(wereOutside, r.knowsVersion)
}

// refuse takes the snapshot of the others on a member that is outside. Such a member cannot read their state. It only
// needs their newest era, so that they accept its last command. decodeHistory returns at least one era.
func (r *Replica) refuse(snapshot []byte) error {
	_, chain, _, err := decodeHistory(snapshot)
	if err != nil {
		return err
	}
	if command := r.vm.Refused(); command != nil {
		r.out = append(r.out, r.commandFrom(chain[len(chain)-1], command))
	}
	return nil
}

// rangeOf returns what a member has announced. A machine that is not Versioned announces nothing, and has version 1.
func (r *Replica) rangeOf(m Member) versionRange {
	if s, says := r.known[m]; says {
		return s
	}
	return versionRange{1, 1, 1}
}

// knowsVersion reports whether a member knows the version that counts.
func (r *Replica) knowsVersion(m Member) bool {
	return r.vm == nil || r.rangeOf(m).has(r.agreed.Version)
}

// comparable reports whether all members should have the same state, and can send its checksum.
func (r *Replica) comparable() bool {
	if !r.current || r.vm == nil {
		return false
	}
	return !slices.ContainsFunc(r.view.Members, func(m Member) bool { return !r.knowsVersion(m) })
}

// Compare returns the message that makes all members compare their states, or
// nil. One of them should send it now and then.
func (r *Replica) Compare() []byte {
	if !r.comparable() || len(r.view.Members) < 2 {
		return nil
	}
	r.asked++
	// The number has this node's id in its upper half, because answers to another member's question may still arrive.
	return note(noteQuestion, binary.BigEndian.AppendUint64(nil, uint64(r.self.Node)<<32|r.asked&(1<<32-1))...)
}

// compare looks at the checksums of all members. If they differ, the state that most members have counts; in a tie,
// that of the lowest member. The lowest member with that state becomes the donor, and sends a snapshot to the others.
func (r *Replica) compare() {
	sums := r.compared
	r.compared = nil
	count := map[uint64]int{}
	for _, sum := range sums {
		count[sum]++
	}
	donor := r.view.Members[0]
	for _, m := range r.view.Members { // sorted
		if count[sums[m]] > count[sums[donor]] {
			donor = m
		}
	}
	var wrong []Member
	for _, m := range r.view.Members {
		if sums[m] != sums[donor] {
			wrong = append(wrong, m)
		}
	}
	if len(wrong) == 0 {
		return
	}
	r.donor, r.transfer = donor, true
	r.vm.Differed(wrong)
	switch {
	case r.self == donor:
		r.out = append(r.out, r.snapshot())
	case slices.Contains(wrong, r.self):
		// With rankNone, Restore gets replaced = false. That flag means that the member was cut off from the cluster,
		// and this one was not.
		r.current, r.waiting, r.rank = false, true, rankNone
		r.m.Changed(r.view, false)
	}
}
