// This file keeps a state machine the same on all members of a group, through joins, failures and network splits.
//
// Normally, each member applies the same commands in the engine's order. When a member joins, an "agreement" follows:
//
//  1. Each member sends a "hello", which names the history of its state. A history is a chain of "eras", and each
//     failure or agreement begins a new era. So the two sides of a split have different histories.
//  2. When all hellos are there, each member picks the same winning history.
//  3. The lowest member with that history, the "donor", sends a snapshot if anybody needs one.
//  4. The others restore the snapshot, and then apply the commands that have arrived meanwhile. Their old state is
//     "void", and so are the commands that they sent from it.
//
// The engine, such as corosync, delivers messages and views to all members in one order. A "view" lists the members of
// the group, lowest first. A "ring" is a membership of the nodes, and its sequence number grows with each change.
// versions.go adds "notes", by which the members agree on a version of the protocol, and the "comparison" of the
// checksums of their states. A member that does not know the agreed version is "outside", and gets no state.

package cluster

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// ErrBadFrame means that a group message did not come from a Replica.
var ErrBadFrame = errors.New("not a replica message")

// Machine is the state that a Replica keeps the same on all members. Its
// methods are called by Step only, one at a time.
type Machine interface {
	// Apply changes the state by a command. It must depend on nothing but the
	// state and the arguments.
	Apply(from Member, command []byte)
	// Snapshot returns the state.
	Snapshot() []byte
	// Restore replaces the state. replaced says that there was a state which
	// is now void: this member was cut off from the cluster.
	Restore(snapshot []byte, replaced bool)
	// Changed tells of a view. current says whether this member's state is that
	// of the cluster; if not, nothing must be decided on it until the Changed
	// that says so.
	Changed(v View, current bool)
	// Dropped returns a command of this member that will not be applied by
	// anyone, because it was sent from a state that became void.
	Dropped(command []byte)
}

// Fresh is implemented by machines that can tell that nothing would be lost with
// their state, because nobody has acted on it yet. Such a state never counts
// against that of another part of the cluster, however new the ring it was
// quorate in: a node that starts while it is cut off must not outweigh a cluster
// that has been running for months.
type Fresh interface {
	Fresh() bool
}

// Committed is implemented by machines that may have done something irreversible to the other side of a split, such as
// fencing it. Such a state wins even against one that had quorum later. So this is only for clusters in which both
// sides can have quorum at the same time.
type Committed interface {
	// Committed also returns how long ago the machine has last done so. Of two such states, the one that has acted
	// later wins.
	Committed(against View) (ago time.Duration, committed bool)
}

// Replica keeps a Machine the same on all members of a group. It does no I/O: events go in, and messages to send come
// out. It is not safe for concurrent use.
//
// Of several histories, the one that last had quorum wins, then the one with more members, then that of the lowest
// member. Each command carries the era in which it was sent, so all members drop those of a history that has lost.
type Replica struct {
	m    Machine
	self Member

	// view is the last view of the group.
	view View
	// current is true while the state is that of the cluster. It implies that rank is rankCurrent.
	current bool
	// rank is what the state is worth in an agreement.
	rank rank
	// chain is the history: an era for each time that members came or failed, newest last. It has at most maxEras
	// entries, and none before the first agreement. Snapshots carry it, so it is equal on all current members.
	chain []era
	// first is the number of chain[0], counted from the beginning of the history. It grows when chain is cut.
	first uint64
	// since has, for each member of the view that has taken part in an agreement, the number of the first era from
	// which its commands count. Snapshots carry it.
	since map[Member]uint64
	// quorate are the sequence numbers of the last rings in which this node had quorum, ascending. It is local.
	quorate []uint64

	// round has the hellos of the agreement that is under way. It is nil if there is none.
	round map[Member]hello
	// transfer is true from the end of an agreement or a comparison until the snapshot of donor is delivered.
	transfer bool
	// waiting is true while this member needs that snapshot.
	waiting bool
	// donor is the member that sends the snapshot. It has a meaning only during a transfer.
	donor Member
	// held are the commands that were delivered while waiting. They are applied after the snapshot.
	held []Message
	// out are the messages that the running Step returns.
	out [][]byte
	// versions is what the members agree on beside the state: see versions.go.
	versions
}

// era is a stretch of history without failures: the sequence of the ring it
// began in, and a sum over how it began and all eras before it. Parts of a
// partition have different eras even if both end up in one ring, and keep them
// apart through whatever follows.
type era struct {
	seq uint64
	sum uint64
}

// rank is what a state is worth in an agreement.
type rank uint8

const (
	rankNone    rank = iota // never had one
	rankVoid                // had one, and it was decided that it does not count
	rankCurrent             // its history is one of those to choose from
)

// hello is what a member says of its state.
type hello struct {
	// tag identifies the view that the hello belongs to.
	tag  uint64
	rank rank
	// precedence decides between histories of the same rank, and the higher one wins. Normally it is the sequence
	// number of the last ring before that view in which the member had quorum, or 0. A Committed machine must beat
	// every such number, so it has math.MaxUint64 less the nanoseconds since it has acted.
	precedence uint64
	// last is the newest era of the member's history, and zero if it has none.
	last era
}

// Kinds of frames, the first byte of each message.
const (
	frameCommand  = 'c'
	frameHello    = 'h'
	frameSnapshot = 's'

	// eraSize is the length of an encoded era. sinceSize is that of an entry of Replica.since in a snapshot: uint32
	// node, uint32 instance, uint64 era number.
	eraSize   = 16
	sinceSize = 16
	// countSize is the length of the number of eras in a snapshot, and of that of entries.
	countSize = 4

	// maxEras bounds the history that is kept. A command from before it is
	// dropped, by all alike.
	maxEras = 32
	// maxQuorate bounds how many rings are remembered as quorate.
	maxQuorate = 32
)

// NewReplica returns a replica of m for the member self of a group. m has its
// initial state.
func NewReplica(m Machine, self Member) *Replica {
	r := &Replica{m: m, self: self, since: map[Member]uint64{}}
	r.vm, _ = m.(Versioned)
	r.known, r.agreed = map[Member]versionRange{}, Agreement{Version: 1}
	return r
}

// Current reports whether the state is that of the cluster.
func (r *Replica) Current() bool { return r.current }

// View returns the last view.
func (r *Replica) View() View { return r.view }

// Command returns the message that carries a command to all replicas.
func (r *Replica) Command(command []byte) []byte { return r.commandFrom(r.last(), command) }

// commandFrom is Command for the history that ends with an era.
func (r *Replica) commandFrom(last era, command []byte) []byte {
	b := make([]byte, 1, 1+noteSize+1+eraSize+len(command))
	b[0] = frameCommand
	// Version 1 has the plain frame. From version 2 on, a command travels in a note that also has its version.
	if r.agreed.Version > 1 {
		b = append(b[:0], note(noteCommand, r.agreed.Version)...)
	}
	b = appendEra(b, last)
	return append(b, command...)
}

// Step takes one event of the group, or a Quorum event of the engine, and
// returns the messages to send. A message that is not a frame gives ErrBadFrame
// and changes nothing.
func (r *Replica) Step(ev Event) (send [][]byte, err error) {
	switch ev := ev.(type) {
	case View:
		r.viewChange(ev)
	case Message:
		err = r.message(ev)
	case Quorum:
		isNewRing := len(r.quorate) == 0 || ev.Ring.Seq > r.quorate[len(r.quorate)-1]
		if ev.Quorate && isNewRing {
			r.quorate = append(r.quorate, ev.Ring.Seq)
			r.quorate = r.quorate[max(0, len(r.quorate)-maxQuorate):]
		}
	}
	send, r.out = r.out, nil
	return send, err
}

func (r *Replica) last() era {
	if len(r.chain) == 0 {
		return era{}
	}
	return r.chain[len(r.chain)-1]
}

// These are the arguments of beginEra.
const (
	afterFailure   = true
	afterAgreement = false
)

// beginEra starts a new era. After a failure, each side of a split does so by itself. The sum covers the lowest
// member, so the two sides get different eras.
func (r *Replica) beginEra(failure bool) {
	last, e := r.last(), era{seq: r.view.Ring.Seq, sum: fnvStart}
	for _, x := range []uint64{last.seq, last.sum, e.seq, uint64(r.view.Members[0].Node),
		uint64(r.view.Members[0].Instance)} {
		e.sum = fnv(e.sum, x)
	}
	if failure {
		e.sum = fnv(e.sum, 1) // Any value will do that tells this era from an agreement in the same view.
	}
	r.chain = append(r.chain, e)
	if n := len(r.chain) - maxEras; n > 0 {
		r.chain, r.first = slices.Clone(r.chain[n:]), r.first+uint64(n)
	}
}

// fnv adds a number to an FNV-1a sum of 64 bits.
func fnv(h, x uint64) uint64 {
	for range 8 {
		h = (h ^ x&0xff) * fnvPrime
		x >>= 8
	}
	return h
}

const fnvStart, fnvPrime = 14695981039346656037, 1099511628211

// eraNumber returns the number of the newest era.
func (r *Replica) eraNumber() uint64 { return r.first + uint64(len(r.chain)) - 1 }

func (r *Replica) viewChange(v View) {
	r.view = v
	failed := false
	for _, c := range v.Left {
		delete(r.since, c.Member)
		failed = failed || c.Reason == Failed
	}
	r.compared = nil // A comparison that is under way ends with its view.
	if !v.Has(r.self) {
		r.current = false
		r.m.Changed(v, false)
		return
	}
	if failed && r.rank == rankCurrent {
		// The parts of a partition have different histories from here on.
		r.beginEra(afterFailure)
	}
	merged := slices.ContainsFunc(v.Joined, func(c Change) bool { return c.Reason == Merged })
	// A state that nobody has acted on must not compete with that of the other side; see Fresh.
	if merged && r.isFresh() {
		r.rank = rankNone
	}
	// The state stays current while a new member is given a snapshot. It does not when the other side of a split comes
	// back, because that side's state may win.
	if r.rank != rankCurrent || merged {
		r.current = false
	}
	// A change in the middle of an agreement or transfer starts it again. A change also begins one if it lets in a
	// member that had no version in common with the others.
	newRound := len(v.Joined) > 0 || r.round != nil || r.transfer
	if !newRound && !v.Transitional {
		newRound = r.chooseVersion()
	}
	if newRound {
		r.round = map[Member]hello{}
		r.transfer, r.waiting, r.held = false, false, nil
		r.announce()
		r.out = append(r.out, r.hello().encode())
	}
	// A transitional view is followed by another one at once, so the machine must decide nothing on it.
	r.m.Changed(v, r.current && !v.Transitional)
}

// isFresh reports whether nothing would be lost with the machine's state.
func (r *Replica) isFresh() bool {
	f, is := r.m.(Fresh)
	return is && f.Fresh()
}

// hello says what this member's state is, as of the view.
func (r *Replica) hello() hello {
	h := hello{tag: tag(r.view), rank: r.rank, last: r.last()}
	for _, seq := range r.quorate {
		if seq < r.view.Ring.Seq {
			h.precedence = seq
		}
	}
	if c, is := r.m.(Committed); is {
		if ago, committed := c.Committed(r.view); committed {
			h.precedence = math.MaxUint64 - uint64(max(ago, 0))
		}
	}
	return h
}

// tag stands for a view in the messages about it: a sum of its ring and
// members.
func tag(v View) uint64 {
	h := fnv(fnv(fnvStart, uint64(v.Ring.Node)), v.Ring.Seq)
	for _, m := range v.Members {
		h = fnv(h, uint64(m.Node)<<32|uint64(m.Instance))
	}
	return h
}

func (r *Replica) message(ev Message) error {
	if len(ev.Payload) == 0 {
		return fmt.Errorf("message of node %d: %w", ev.From.Node, ErrBadFrame)
	}
	switch body := ev.Payload[1:]; ev.Payload[0] {
	case frameCommand:
		return r.commandFrame(ev)
	case frameHello:
		h, err := decodeHello(body)
		if err != nil {
			return fmt.Errorf("hello of node %d: %w", ev.From.Node, err)
		}
		ofThisRound := r.round != nil && h.tag == tag(r.view) && r.view.Has(ev.From)
		if !ofThisRound {
			return nil // It belongs to a view that is gone.
		}
		r.round[ev.From] = h
		if len(r.round) == len(r.view.Members) {
			r.agree()
		}
	case frameSnapshot:
		return r.snapshotFrame(ev.From, body)
	default:
		return fmt.Errorf("frame %#x of node %d: %w", ev.Payload[0], ev.From.Node, ErrBadFrame)
	}
	return nil
}

// snapshotFrame ends a transfer.
func (r *Replica) snapshotFrame(from Member, body []byte) error {
	if !r.transfer || from != r.donor {
		return nil // of an agreement that is gone
	}
	r.transfer = false
	if r.agreed.Outside {
		return r.refuse(body)
	}
	if r.waiting {
		return r.restore(body)
	}
	return nil
}

// commandFrame takes a command, or a note about versions (see versions.go). Commands wait while a snapshot is
// expected.
func (r *Replica) commandFrame(ev Message) error {
	if body := ev.Payload[1:]; len(body) < eraSize {
		return fmt.Errorf("command of %d bytes from node %d: %w", len(body), ev.From.Node, ErrBadFrame)
	}
	if noted, err := r.handleNote(ev); noted || err != nil {
		return err
	}
	if r.waiting {
		r.held = append(r.held, ev)
		return nil
	}
	r.command(ev)
	return nil
}

// command applies a command if it was sent from this history, and in a version that the group has reached. It undoes
// the framing of commandFrom, whose length commandFrame has checked.
func (r *Replica) command(ev Message) {
	version, rest := uint8(1), ev.Payload[1:]
	if isNote(rest) {
		version, rest = rest[noteSize], rest[noteSize+1:]
	}
	e, command := decodeEra(rest), rest[eraSize:]
	if version <= r.agreed.Version && r.inHistory(ev.From, e) {
		r.m.Apply(ev.From, command)
		return
	}
	if ev.From == r.self {
		r.m.Dropped(command)
	}
}

// inHistory reports whether e is an era of the history that counts, and the sender was a part of it by then.
func (r *Replica) inHistory(sender Member, e era) bool {
	since, known := r.since[sender]
	if !known || r.rank != rankCurrent {
		return false
	}
	for i, past := range slices.Backward(r.chain) {
		if past == e && r.first+uint64(i) >= since {
			return true
		}
	}
	return false
}

// agree chooses the history that counts. All members do it at the same point
// of the order with the same hellos.
func (r *Replica) agree() {
	r.chooseVersion()
	best := r.bestHistory()
	hasWinningState := r.self == best.lowest || r.shares(best)
	r.round = nil
	r.donor = best.lowest
	if best.rank == rankCurrent {
		r.transfer = best.count < len(r.view.Members)
	} else { // No history counts, so all others take the state of one member.
		r.transfer = len(r.view.Members) > 1
	}
	if !hasWinningState {
		r.current = false
		r.waiting = r.knowsVersion(r.self) // A member without the agreed version could not read the snapshot.
		if r.rank == rankCurrent {
			r.rank = rankVoid
		}
		return
	}
	r.current, r.rank = true, rankCurrent
	r.beginEra(afterAgreement)
	for _, m := range r.view.Members {
		if _, old := r.since[m]; !old {
			r.since[m] = r.eraNumber()
		}
	}
	if r.self == r.donor && r.transfer {
		r.out = append(r.out, r.snapshot())
	}
	r.m.Changed(r.view, true)
}

// shares reports whether this member has a valid state with the history of c, and knows the agreed version.
func (r *Replica) shares(c candidate) bool {
	bothValid := c.rank == rankCurrent && r.rank == rankCurrent
	return bothValid && r.last() == c.last && r.knowsVersion(r.self)
}

// candidate is a history that members have, with the lowest of them and their number.
type candidate struct {
	hello
	lowest Member
	count  int
}

// outranks compares by rank, then by precedence, then by the number of members.
func (c candidate) outranks(o candidate) bool {
	return cmp.Or(cmp.Compare(c.rank, o.rank), cmp.Compare(c.precedence, o.precedence), c.count-o.count) > 0
}

// bestHistory returns the history that outranks the others of this round. Of equal ones, the lowest member's wins.
func (r *Replica) bestHistory() (best candidate) {
	for _, m := range r.view.Members { // sorted: the first of a history is its lowest
		if !r.knowsVersion(m) {
			continue
		}
		c := candidate{hello: r.round[m], lowest: m, count: 1}
		if c.rank == rankCurrent {
			c.count = 0
			for _, o := range r.view.Members {
				h := r.round[o]
				sameHistory := h.rank == rankCurrent && h.last == c.last
				if sameHistory && r.knowsVersion(o) {
					c.count++
					c.precedence = max(c.precedence, h.precedence)
				}
			}
		}
		if best.count == 0 || c.outranks(best) {
			best = c
		}
	}
	return best
}

// snapshot returns the state and what belongs to it: the history and since when
// each member is in it. After frameSnapshot come: uint64 number of the first era, uint32 count and the eras, uint32
// count and the entries of since, and the state of the machine.
func (r *Replica) snapshot() []byte {
	b := []byte{frameSnapshot}
	b = binary.BigEndian.AppendUint64(b, r.first)
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.chain)))
	for _, e := range r.chain {
		b = appendEra(b, e)
	}
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.view.Members)))
	for _, m := range r.view.Members {
		b = binary.BigEndian.AppendUint32(b, uint32(m.Node))
		b = binary.BigEndian.AppendUint32(b, m.Instance)
		b = binary.BigEndian.AppendUint64(b, r.since[m])
	}
	return append(b, r.m.Snapshot()...)
}

// decodeHistory reads the beginning of a snapshot. chain is not empty, and rest has at least countSize bytes.
func decodeHistory(b []byte) (first uint64, chain []era, rest []byte, err error) {
	const numberSize, headSize = 8, 8 + countSize
	if len(b) < headSize {
		return 0, nil, nil, fmt.Errorf("snapshot of %d bytes: %w", len(b), ErrBadFrame)
	}
	first, n := binary.BigEndian.Uint64(b), binary.BigEndian.Uint32(b[numberSize:])
	b = b[headSize:]
	countIsValid := n > 0 && n <= maxEras
	if !countIsValid || len(b) < int(n)*eraSize+countSize {
		return 0, nil, nil, fmt.Errorf("snapshot with %d eras: %w", n, ErrBadFrame)
	}
	chain = make([]era, n)
	for i := range chain {
		chain[i] = decodeEra(b[eraSize*i:])
	}
	return first, chain, b[eraSize*n:], nil
}

func (r *Replica) restore(b []byte) error {
	first, chain, b, err := decodeHistory(b)
	if err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(b)
	b = b[countSize:]
	if uint64(n)*sinceSize > uint64(len(b)) {
		return fmt.Errorf("snapshot with %d members: %w", n, ErrBadFrame)
	}
	since := make(map[Member]uint64, n)
	for i := range int(n) {
		e := b[sinceSize*i:]
		m := Member{NodeID(binary.BigEndian.Uint32(e)), binary.BigEndian.Uint32(e[4:])}
		since[m] = binary.BigEndian.Uint64(e[8:])
	}
	r.first, r.chain, r.since = first, chain, since
	replaced := r.rank == rankVoid
	r.waiting, r.current, r.rank = false, true, rankCurrent
	r.m.Restore(b[sinceSize*n:], replaced)
	held := r.held
	r.held = nil
	for _, ev := range held {
		r.command(ev)
	}
	r.m.Changed(r.view, true)
	return nil
}

// An era on the wire: uint64 sequence @0, uint64 sum @8, both
// big-endian, as all of these frames.
func appendEra(b []byte, e era) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, e.seq), e.sum)
}

func decodeEra(b []byte) era {
	return era{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// A hello: uint64 tag @0, uint8 rank @8, uint64 precedence @9, era @17.
const helloSize = 33

func (h hello) encode() []byte {
	b := []byte{frameHello}
	b = binary.BigEndian.AppendUint64(b, h.tag)
	b = append(b, byte(h.rank))
	b = binary.BigEndian.AppendUint64(b, h.precedence)
	return appendEra(b, h.last)
}

func decodeHello(b []byte) (hello, error) {
	if len(b) != helloSize || rank(b[8]) > rankCurrent {
		return hello{}, fmt.Errorf("%d bytes: %w", len(b), ErrBadFrame)
	}
	return hello{binary.BigEndian.Uint64(b), rank(b[8]), binary.BigEndian.Uint64(b[9:]), decodeEra(b[17:])}, nil
}
