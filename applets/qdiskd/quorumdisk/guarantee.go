package quorumdisk

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// This file is the victim's side of fence_qdisk, which fences a node by its own watchdog. fence.go is the fencer's
// side.
//
// A node gives a guarantee through the ring: "my watchdog is armed, with this timeout". The nodes that may rely on
// the guarantee are its witnesses. From then on the node keeps three rules:
//   - A heartbeat feeds the watchdog only if the node has recently renewed (rewritten) its fence block on the disk,
//     and has then read no notice in which a fencer tells it to reboot. For other ways to feed it, see watchdog.go.
//   - It reboots when it reads such a notice.
//   - It disarms the watchdog only after it has released (taken back) the guarantee. Either all witnesses have
//     confirmed the release, or the release is on the disk, where every later fencer will read it.
//
// The ring is corosync's membership, which delivers the signals below. A run is one start of qdiskd on a node. Core is
// qdiskd's state machine. It does no input or output itself, but emits actions that the daemon carries out.

// SignalKind says what a Signal means.
type SignalKind uint8

// These are the kinds of signals.
const (
	// SignalGuarantee says how the sender's watchdog is armed.
	SignalGuarantee SignalKind = iota + 1
	// SignalAsk is a guarantee that asks the others for theirs.
	SignalAsk
	// SignalRelease takes the guarantee back. The sender also fences nobody from now on.
	SignalRelease
	// SignalReleased confirms the release of Run.
	SignalReleased
	// SignalProbe shows its sender that the ring works. Time is when it was sent.
	SignalProbe
)

// These kinds are for a node that feeds its watchdog without the disk. It must first tell its observers, the nodes
// that might fence it, and wait for their acknowledgments. ack.go has that protocol.
const (
	// SignalObservers has in Witnesses the nodes whose SignalAck the sender waits for in Ring.
	SignalObservers SignalKind = iota + 16
	// SignalAlive says that the sender wants to feed its watchdog, because of a proof of quorum that began at Time.
	SignalAlive
	// SignalAck repeats the Run and the Time of a SignalAlive.
	SignalAck
)

// Signal is a message of fence_qdisk between the daemons. As an action it is sent to all, this node included.
type Signal struct {
	Kind SignalKind
	// Run identifies the sender's run, and Boot the boot of its machine. In a reply, Run is that of the node that gets
	// the reply.
	Run, Boot uint64
	// Time is, in a guarantee, the timeout of the watchdog. It is 0 if the sender guarantees nothing.
	Time time.Duration
	// Witnesses are the nodes that may rely on the guarantee.
	Witnesses Mask
	// Ring is the sender's membership. A guarantee counts only if it is heard there.
	Ring cluster.RingID
}

// signalSize is the length of an encoded Signal. It must never change: the messages of qdiskd have no version, a
// receiver tells them apart by their lengths, and it ignores a length that it does not know. To lose a signal is safe,
// because a node whose guarantee was not heard is not fenced through the disk. New data therefore needs a message of
// its own, with another length, that is sent beside the signal.
const signalSize = 45

// Encode returns the bytes of the signal.
func (s Signal) Encode() []byte {
	b := []byte{byte(s.Kind)}
	for _, n := range []uint64{s.Run, s.Boot, uint64(s.Time), uint64(s.Witnesses), s.Ring.Seq} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return binary.BigEndian.AppendUint32(b, uint32(s.Ring.Node))
}

// DecodeSignal reads a signal, and reports whether b is one.
func DecodeSignal(b []byte) (Signal, bool) {
	if len(b) != signalSize {
		return Signal{}, false
	}
	word := func(i int) uint64 { return binary.BigEndian.Uint64(b[1+8*i:]) }
	return Signal{Kind: SignalKind(b[0]), Run: word(0), Boot: word(1), Time: time.Duration(word(2)),
		Witnesses: Mask(word(3)),
		Ring:      cluster.RingID{Seq: word(4), Node: cluster.NodeID(binary.BigEndian.Uint32(b[41:]))}}, true
}

// guaranteeState is what this node has promised.
type guaranteeState struct {
	// given is true once the node has given its guarantee.
	given bool
	// witnesses are the nodes that may rely on that.
	witnesses Mask
	// offUntil has, by node, until when a proof counts that the node was off, and so has forgotten the guarantee.
	offUntil [MaxNodes + 1]time.Duration
	// releasing is true from the request to stop. The node neither gives a guarantee nor fences from then on.
	releasing bool
	// releaseBy is when the daemon stops, released or not. It is 0 unless the daemon waits for its release.
	releaseBy time.Duration
}

// heartbeatFeeds reports whether a heartbeat that has reached the disk may feed the watchdog. This is the first
// rule: the last renewal of the fence block that was read back without a notice must be recent enough. blocks is nil
// until the fence blocks have been read once.
func (c *Core) heartbeatFeeds() bool {
	if !c.cfg.Fencing {
		return true
	}
	d := &c.fenceDisk
	began := d.renewedAt
	if d.renewed == 0 { // No renewal has been read back yet.
		began = d.readAt // There is no guarantee yet, and the first renewal may take longer than a short timeout.
	}
	return d.blocks != nil && c.proofIsTimely(began)
}

// announceWatchdog tells the others how this node's watchdog is armed.
func (c *Core) announceWatchdog(kind SignalKind) {
	p := &c.guarantee
	s := Signal{Kind: kind, Run: c.cfg.Run, Boot: c.cfg.Boot, Witnesses: p.witnesses, Ring: c.ring}
	switch {
	case !c.cfg.Fencing || !c.haveRing:
		return
	case p.releasing:
		s.Kind = SignalRelease
	case p.given:
		s.Time = c.cfg.Watchdog
	}
	c.emit(s)
	c.announceObservers()
}

// advanceGuarantee gives the guarantee when the node takes part, and ends the wait for its release.
func (c *Core) advanceGuarantee() {
	p, d := &c.guarantee, &c.fenceDisk
	// Not before the node takes part: a daemon that cannot start must not reset its node again and again.
	// d.verified says that a read has found this node's fence block on the disk, with its latest notices and release.
	takesPart := c.phase == phaseRun && d.verified
	undecided := !p.given && !p.releasing
	mayGive := undecided && c.cfg.HardWatchdog // Only that kind resets a node whose kernel hangs.
	if mayGive && takesPart {
		p.given = true
		c.announceWatchdog(SignalGuarantee)
	}
	if p.releasing && d.verified {
		// A read has found the release on the disk, and no notice for this node. A fencer reads this node's block
		// after it has written its notice, so every later fencer sees the release and gives up.
		p.witnesses = 0
	}
	waitIsOver := !c.MustStayArmed() || c.now.Mono >= p.releaseBy
	if p.releaseBy != 0 && waitIsOver {
		if c.MustStayArmed() {
			c.logf(Critical, "Nodes %v rely on the watchdog, and neither they nor the quorum disk answer: "+
				"it stays armed", p.witnesses.IDs())
		}
		p.releaseBy = 0
		c.stop()
	}
}

// release takes the guarantee back, through the ring and on the disk. Either way is enough. The daemon then stops.
func (c *Core) release() {
	p := &c.guarantee
	if p.releasing {
		return
	}
	// want is the fence block that this node writes next. It saves the guarantees of absent nodes for the next daemon.
	c.listAbsent(&c.fenceDisk.want)
	// The extra nanosecond keeps releaseBy from being 0, which means that the daemon does not wait.
	p.releasing, p.releaseBy = true, c.now.Mono+c.cfg.Watchdog+1
	c.fenceDisk.want.Released = true
	c.fenceDisk.scheduleWrite()
	c.announceWatchdog(SignalRelease)
	for id := range c.victims { // It has an entry for each node id, whether or not that node is being fenced.
		c.endFencing(id, errStopping)
	}
}

// MustStayArmed reports whether another node may rely on this node's watchdog, which must then stay armed.
func (c *Core) MustStayArmed() bool { return c.guarantee.given && c.guarantee.witnesses != 0 }

// hasAbsentWitness reports whether a node outside of the ring may rely on this node's watchdog.
func (c *Core) hasAbsentWitness() bool {
	p := &c.guarantee
	return p.given && slices.ContainsFunc((p.witnesses&^c.members).IDs(), func(id int) bool {
		return c.now.Mono >= p.offUntil[id]
	})
}

// handleProvenOff notes that a member is off. Its next boot gets the guarantee only in a ring with this node. The
// proof counts for a pause that begins before this node has a lease, and no longer, because a hypervisor can be wrong.
func (c *Core) handleProvenOff(ev ProvenOff) {
	if hasSlot(ev.Node) && ev.Ring == c.ring.Seq {
		c.guarantee.offUntil[ev.Node] = c.now.Mono + 2*c.cfg.leaseTime()
	}
}

// dropOffProofs runs for each new ring, whose members are not off.
func (c *Core) dropOffProofs() {
	for id := range c.guarantee.offUntil {
		if c.members.Has(id) {
			c.guarantee.offUntil[id] = 0
		}
	}
}

// handleSignal takes a signal of any node.
func (c *Core) handleSignal(ev Heard) {
	p := &c.guarantee
	switch {
	case !c.cfg.Fencing || !hasSlot(ev.From):
		return
	case ev.From == c.cfg.Node:
		// Of this node's own signals, only the probe of a fencing matters. Its return shows that the ring works, and
		// the engine must then confirm the quorum.
		if ev.Kind == SignalProbe && ev.Run == c.cfg.Run {
			c.emit(QueryQuorum{ev.Time})
		}
	case ev.Kind == SignalGuarantee || ev.Kind == SignalAsk:
		// A sender that has asked, or is not a witness yet, becomes a witness and gets this node's guarantee.
		c.handleGuarantee(ev.From, ev.Signal)
		needsAnswer := ev.Kind == SignalAsk || !p.witnesses.Has(ev.From)
		if needsAnswer && !p.releasing {
			p.witnesses = p.witnesses.With(ev.From)
			c.announceWatchdog(SignalGuarantee)
		}
	case ev.Kind == SignalRelease:
		// The sender is stopping. It fences nobody, so it is neither a witness nor an observer. It may also disarm its
		// watchdog, so this node must not rely on its guarantee.
		p.witnesses = p.witnesses.Without(ev.From)
		c.acks.observers, c.acks.earlier = c.acks.observers.Without(ev.From), c.acks.earlier.Without(ev.From)
		c.victims[ev.From].guarantee = Signal{}
		c.endFencing(ev.From, errReleased)
		c.emit(Signal{Kind: SignalReleased, Run: ev.Run})
	case ev.Kind == SignalReleased && ev.Run == c.cfg.Run:
		p.witnesses = p.witnesses.Without(ev.From)
	default:
		c.handleAckSignal(ev)
	}
}
