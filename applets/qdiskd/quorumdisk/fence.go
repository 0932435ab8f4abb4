package quorumdisk

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
)

// This file is the fencer's side of fence_qdisk, which fences a node (the victim) by its own watchdog. guarantee.go
// is the victim's side. See "The watchdog" in docs/design.md.
//
//  1. Beforehand, the victim has given its guarantee: the promise that its hardware watchdog is armed.
//  2. The fencer checks that it has quorum. It sends a probe through the ring, and asks the engine when that returns.
//  3. The fencer writes a notice into its own fence block on the disk. A victim that reads the notice reboots.
//  4. The fencer reads the victim's fence block, which must show that the victim has not released (taken back) its
//     guarantee.
//  5. The fencer waits until the watchdog must have expired, and checks its quorum again.
//
// The wait is over when both of these were true for the whole of config.QdiskFenceWait:
//   - The victim has not renewed (rewritten) its fence block, so no heartbeat has fed its watchdog.
//   - The victim has not fed its watchdog by a proof of quorum either. Either such a feeding needs an answer of this
//     node (ack.go), or this node was in one ring without the victim, and that ring has quorum.
//
// A "ring" is one membership of the cluster, and the "engine" is corosync. A "run" identifies one process of qdiskd,
// and a "boot" one boot of its machine. Guarantees and notices name a run, so they never apply to a later process.
//
// Node IDs begin at 1, so the block and the notice of a node have the index id-1. Times such as startedAt are readings
// of a monotonic clock. fenceDisk.verified says that a read has confirmed what this node has written into its block.

// The reasons why a node cannot be fenced.
var (
	// ErrNotReady means that a daemon may only be starting. Asking again can help.
	ErrNotReady = errors.New("not ready")

	errNotFencing  = errors.New("qdiskd was started without fence_qdisk in cluster.conf: restart it")
	errStopping    = errors.New("qdiskd on this node is stopping")
	errNoQuorum    = errors.New("this node has no quorum")
	errReleased    = errors.New("its qdiskd was stopped or restarted, so its watchdog may not be armed")
	errNoGuarantee = errors.New("it has not told this node that a hardware watchdog is armed")
	errNoNotice    = errors.New("this node cannot write and read its block on the quorum disk")
	errNoBlock     = errors.New("its block is not on the quorum disk")
	errNoRenewals  = errors.New("its block on the quorum disk names no watchdog; its release is incompatible")
	errExempt      = errors.New("it has last written its block in maintenance mode, in which no watchdog resets it")
	errMember      = errors.New("it is still a member of the cluster")
	errUnsteady    = errors.New("this node did not keep its quorum, its ring and the quorum disk for long enough")
	errCutOff      = errors.New("it is running, and clients cannot reach this node: repair this node's network")
	errAbsent      = errors.New("it is not a member, and a watchdog cannot tell whether it is off")
)

// victim is another node, as one that this node may have to fence.
type victim struct {
	// guarantee is what this node may rely on. Its Time is the timeout of the watchdog, or 0 if there is no guarantee.
	guarantee Signal
	// origin is "heard" if the victim gave the guarantee to this daemon, and nobody has joined in its absence since.
	origin origin
	// evidence is about the run of the last guarantee, which is also that of the job.
	evidence evidence
	// job is nil unless the node is being fenced.
	job *fenceJob
}

// fenceJob is the fencing of one node.
type fenceJob struct {
	guarantee Signal
	startedAt time.Duration
	// noticed is true once this node has seen that it has quorum, and has decided on the notice.
	noticed bool
	// boundAt is when the last read began that found both the notice and the victim's guarantee, or 0. From then on,
	// the guarantee binds the victim.
	boundAt time.Duration
	// needsAllNodes says that the nodes reach quorum only all together, unless they have the votes of the disk. It is
	// based on the quorum that the engine has last reported.
	needsAllNodes bool
}

// handleGuarantee takes what another node says of its watchdog.
func (c *Core) handleGuarantee(id int, s Signal) {
	if v := &c.victims[id]; v.job != nil && bootsDiffer(v.job.guarantee.Boot, s.Boot) {
		// It has booted since. That boot may be the one to fence, if it began before the request and had quorum.
		if v.evidence.contested && v.job.boundAt == 0 {
			c.endFencing(id, errReleased)
		} else {
			c.endFencing(id, nil)
		}
	}
	// The guarantee counts only for the nodes that it names, and only if it was given in the present ring.
	if s.Ring == c.ring && s.Witnesses.Has(c.cfg.Node) {
		c.relyOn(id, s, heard)
	}
}

// bootsDiffer reports whether two boots are both known, and are not the same one.
func bootsDiffer(a, b uint64) bool { return a != 0 && b != 0 && a != b }

// relyOn accepts a guarantee.
func (c *Core) relyOn(id int, s Signal, from origin) {
	v := &c.victims[id]
	if s.Run != v.evidence.run {
		c.endFencing(id, errReleased) // A new process has replaced the one whose guarantee the job relies on.
		v.evidence = evidence{run: s.Run, boot: s.Boot, aliveAt: c.now.Mono}
	}
	v.guarantee, v.origin = s, from
}

// checkFencer returns why this daemon cannot fence a node at all, or nil.
func (c *Core) checkFencer(id int) error {
	switch {
	case !hasSlot(id):
		return fmt.Errorf("a quorum disk has no slot for the node id %d", id)
	case !c.cfg.Fencing:
		return errNotFencing
	case c.guarantee.releasing:
		return errStopping
	}
	return nil
}

// CheckFence returns nil if a node is a member that could be fenced now. For this node itself, it says whether the
// others could fence it. An error wraps ErrNotReady if waiting may resolve it.
func (c *Core) CheckFence(id int) error {
	if err := c.checkFencer(id); err != nil {
		return err
	}
	d, guarantee := &c.fenceDisk, c.victims[id].guarantee
	var err error
	switch {
	case c.haveRing && !c.members.Has(id):
		return errAbsent
	case !d.verified || c.now.Mono-d.readAt > c.cfg.evictionTimeout():
		err = errNoNotice
	case id == c.cfg.Node && c.guarantee.given:
		return nil
	case guarantee.Time == 0:
		err = errNoGuarantee
	case d.blocks[id-1].Run != guarantee.Run:
		err = errNoBlock
	case d.blocks[id-1].Watchdog == 0:
		return errNoRenewals
	case c.staysExempt(id):
		err = errExempt
	default:
		return nil
	}
	return fmt.Errorf("%w: %w", ErrNotReady, err)
}

// Unfenceable returns the members for which CheckFence fails.
func (c *Core) Unfenceable() (ids []int) {
	for _, id := range c.members.IDs() {
		if c.CheckFence(id) != nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// beginFencing takes the request to fence a node. If that is under way, both requests get its result.
func (c *Core) beginFencing(id int) {
	if err := c.checkFencer(id); err != nil {
		c.emit(Fenced{id, err})
		return
	}
	switch v := &c.victims[id]; {
	case v.job != nil:
		return
	case id == c.cfg.Node:
		c.emit(Fenced{id, errors.New("a node does not fence itself")})
	case v.guarantee.Time == 0:
		c.emit(Fenced{id, errNoGuarantee})
	case c.mustSpare(id): // The victim is alive beyond a split, and clients may reach it better than this node.
		c.emit(Fenced{id, errCutOff})
	default:
		v.job = &fenceJob{guarantee: v.guarantee, startedAt: c.now.Mono}
		c.nextProbeAt = 0 // The probe of step 2 is due at once.
	}
}

// endFencing reports the result, if the node is being fenced. The notice stays.
func (c *Core) endFencing(id int, err error) {
	if c.victims[id].job == nil {
		return
	}
	c.victims[id].job = nil
	if err == nil {
		c.logf(Notice, "Node %d is fenced: it has rebooted, or its watchdog has expired", id)
	} else {
		c.logf(Warning, "Could not fence node %d: %v", id, err)
	}
	c.emit(Fenced{id, err})
}

// provenAt returns when the wait for a victim is over. It begins at the last moment at which the victim may have
// begun a proof that feeds its watchdog.
func (c *Core) provenAt(id int, j *fenceJob) time.Duration {
	e := &c.victims[id].evidence
	// During a lease, which covers a pause of the storage, the victim can feed its watchdog without the disk. So it
	// can while it is exempt.
	since := max(e.aliveAt, c.peers[id].leasedUntil, e.exemptUntil)
	// needsAck says that the victim waits for this node's answer before it feeds its watchdog by a proof of quorum.
	// With that and needsAllNodes, this node hears of each such feeding. Otherwise the victim may have fed its
	// watchdog unnoticed until the present ring began.
	if !e.needsAck || !j.needsAllNodes {
		since = max(since, c.ringAt)
	}
	return since + config.QdiskFenceWait(j.guarantee.Time, e.block.KeptOpen)
}

// hasRebooted reports whether the disk shows a new boot of the victim, which cannot have had quorum before the
// request.
func (c *Core) hasRebooted(id int, j *fenceJob) bool {
	e := &c.victims[id].evidence
	// contested means that the disk may have given its votes to another ring, which the new boot may have been in.
	if !e.rebooted || e.contested {
		return false
	}
	// Either no ring has a quorum of nodes without this node, or a read after the request still found the old run.
	return j.needsAllNodes || j.boundAt != 0
}

// missingProof returns what is still missing to prove that a victim is off, or nil if only the last check of the
// quorum is left.
func (c *Core) missingProof(id int, j *fenceJob) error {
	switch d := &c.fenceDisk; {
	case !j.noticed:
		return errUnsteady
	case !d.verified:
		return errNoNotice
	case j.boundAt < d.writtenAt: // No read has found the guarantee since the notice was written.
		return errNoBlock
	case c.members.Has(id):
		return errMember
	case c.now.Mono < c.victims[id].evidence.exemptUntil:
		return errExempt
	case d.readAt < c.provenAt(id, j): // Only a read after the wait shows that there was no renewal during it.
		return errUnsteady
	}
	return nil
}

// advanceFencing runs after each event. It advances the jobs, the I/O of the fence blocks, and this node's own
// guarantee.
func (c *Core) advanceFencing() {
	if !c.cfg.Fencing || c.phase == phaseEnd {
		return
	}
	for id := range c.victims {
		if j := c.victims[id].job; j != nil {
			c.advanceJob(id, j)
		}
	}
	c.callFenceDisk()
	c.advanceGuarantee()
}

// checkVictimBlock looks for the victim's guarantee on the disk, once the notice is there. It fails if the victim may
// have disarmed its watchdog.
func (c *Core) checkVictimBlock(id int, j *fenceJob) error {
	d := &c.fenceDisk
	if !j.noticed || !d.verified {
		return nil
	}
	if d.readAt < j.startedAt { // The last read is older than the request.
		return nil
	}
	switch b := &d.blocks[id-1]; {
	case b.Run == j.guarantee.Run && !b.Released:
		if b.Watchdog == 0 {
			return errNoRenewals // The wait begins at the last renewal, and this daemon makes none.
		}
		j.boundAt = d.readAt
	case b.Run == 0:
		return nil // A blank or torn block shows nothing.
	case b.Run == j.guarantee.Run, b.Boot != 0 && b.Boot == j.guarantee.Boot, j.boundAt < d.writtenAt:
		// The victim has released its guarantee, or has restarted qdiskd in the same boot, or its block was replaced
		// before a read found the guarantee together with the notice.
		return errReleased
	}
	return nil
}

// advanceJob ends a job whose victim has rebooted, has released its guarantee or has taken too long. Otherwise it
// sends a probe if the job waits for one of its two checks of the quorum.
func (c *Core) advanceJob(id int, j *fenceJob) {
	if j.noticed && c.hasRebooted(id, j) {
		c.endFencing(id, nil)
		return
	}
	if err := c.checkVictimBlock(id, j); err != nil {
		c.endFencing(id, err)
		return
	}
	missing := c.missingProof(id, j)
	needsQuorumReply := !j.noticed || missing == nil
	switch {
	case c.now.Mono-j.startedAt >= config.QdiskFenceLimit(j.guarantee.Time):
		c.endFencing(id, cmp.Or(missing, errUnsteady))
	case needsQuorumReply && c.now.Mono >= c.nextProbeAt:
		c.nextProbeAt = c.now.Mono + c.cfg.Interval
		c.emit(Signal{Kind: SignalProbe, Run: c.cfg.Run, Time: c.now.Mono})
	}
}

// handleQuorumReply takes what the engine said after a probe came back. The first reply for a job allows the notice,
// and the last one ends the proof.
func (c *Core) handleQuorumReply(ev QuorumReply) {
	for id := range c.victims {
		j := c.victims[id].job
		if j == nil {
			continue
		}
		if ev.Sent < j.startedAt || ev.Ring != c.ring {
			continue // The reply is older than the job, or about another ring.
		}
		j.needsAllNodes = c.cfg.needsAllNodes(ev.Needed)
		// A guarantee that this daemon has not heard itself, or that has outlasted a join, may have been released
		// unnoticed. It counts only if the victim cannot have had quorum since.
		mayBeOutdated := c.victims[id].origin != heard && !j.needsAllNodes
		switch {
		case !ev.Quorate:
			c.endFencing(id, errNoQuorum)
		case !j.noticed && mayBeOutdated:
			c.endFencing(id, errNoGuarantee)
		case !j.noticed:
			c.writeNotice(id, j)
		case c.missingProof(id, j) == nil && ev.Sent >= c.provenAt(id, j):
			c.endFencing(id, nil)
		}
	}
}

// writeNotice tells a victim to go down.
func (c *Core) writeNotice(id int, j *fenceJob) {
	j.noticed, c.nextProbeAt = true, 0
	if d := &c.fenceDisk; d.want.Notices[id-1] != j.guarantee.Run {
		d.want.Notices[id-1], d.writtenAt = j.guarantee.Run, c.now.Mono
		d.scheduleWrite()
	}
	c.logf(Notice, "Fencing node %d: writing its notice, and waiting %s for its watchdog",
		id, seconds(max(c.provenAt(id, j)-c.now.Mono, 0).Round(time.Second)))
}
