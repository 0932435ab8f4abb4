package quorumdisk

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/config"
)

// This file is the fencer's side of fence_qdisk, and guarantee.go is the victim's (docs/adr/0094).
//
// A node is off if it has given its guarantee, and all this was true for the whole of config.QdiskFenceWait:
//
//   - The notice was on the disk. So the victim has rebooted, or no heartbeat has fed its watchdog.
//   - This node was in one ring without the victim, and that ring has quorum. So no quorum has fed it either.
//
// And the victim's own block, read after the notice was written, must show that it has not taken its guarantee back.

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
	errMember      = errors.New("it is still a member of the cluster")
	errUnsteady    = errors.New("this node did not keep its quorum, its ring and the quorum disk for long enough")
	errAbsent      = errors.New("it is not a member, and a watchdog cannot tell whether it is off")
)

// victim is another node, as one that this node may have to fence.
type victim struct {
	// guarantee is what this node may rely on. Its Time is 0 if there is nothing.
	guarantee Signal
	// job is nil unless the node is being fenced.
	job *fenceJob
}

// fenceJob is the fencing of one node.
type fenceJob struct {
	guarantee Signal
	startedAt time.Duration
	// noticed is true once this node has seen that it has quorum, and has decided on the notice.
	noticed bool
	// boundAfter is the Sequence of this node's write after which the victim's guarantee was on the disk, or 0.
	boundAfter uint64
}

// handleGuarantee takes what another node says of its watchdog.
func (c *Core) handleGuarantee(id int, s Signal) {
	v := &c.victims[id]
	if j := v.job; j != nil && j.guarantee.Boot != 0 && s.Boot != 0 && s.Boot != j.guarantee.Boot {
		c.endFencing(id, nil) // It has booted since.
	}
	if s.Ring == c.ring && s.Witnesses.Has(c.cfg.Node) {
		v.guarantee = s
	}
}

// handleJoined forgets the guarantees that may be out of date. A node that joins may have booted without its qdiskd.
// It may also have had quorum with an absent node that has done so.
func (c *Core) handleJoined(ev Joined) {
	for id := range c.victims {
		if ev.Nodes.Has(id) || !c.members.Has(id) {
			c.victims[id].guarantee = Signal{}
		}
	}
}

// checkFencer returns why this daemon cannot fence a node at all, or nil.
func (c *Core) checkFencer(id int) error {
	switch {
	case id < 1 || id > MaxNodes:
		return fmt.Errorf("a quorum disk has no slot for the node id %d", id)
	case !c.cfg.Fencing:
		return errNotFencing
	case c.guarantee.releasing:
		return errStopping
	}
	return nil
}

// CheckFence returns nil if a node is a member that could be fenced now. For this node itself, it says whether the
// others could fence it.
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
	default:
		return nil
	}
	return fmt.Errorf("%w: %w", ErrNotReady, err)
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
	default:
		v.job = &fenceJob{guarantee: v.guarantee, startedAt: c.now.Mono}
		c.nextProbeAt = 0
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

// provenAt returns when the wait for a victim is over. It begins again with each write and each membership, and not
// before a lease has stopped feeding the victim's watchdog.
func (c *Core) provenAt(id int, j *fenceJob) time.Duration {
	return max(c.fenceDisk.writtenAt, c.ringAt, c.peers[id].leasedUntil) + config.QdiskFenceWait(j.guarantee.Time)
}

// lacks returns what the proof for a victim still lacks, apart from a last look at the ring, or nil.
func (c *Core) lacks(id int, j *fenceJob) error {
	switch d := &c.fenceDisk; {
	case !j.noticed:
		return errUnsteady
	case !d.verified:
		return errNoNotice
	case j.boundAfter != d.want.Sequence:
		return errNoBlock
	case c.members.Has(id):
		return errMember
	case d.readAt < c.provenAt(id, j):
		return errUnsteady
	}
	return nil
}

// advanceFencing runs after each step.
func (c *Core) advanceFencing() {
	if !c.cfg.Fencing || c.phase == phaseEnd {
		return
	}
	for id := range c.victims {
		if j := c.victims[id].job; j != nil {
			c.advanceJob(id, j)
		}
	}
	c.writeFenceBlock()
	c.advanceGuarantee()
}

func (c *Core) advanceJob(id int, j *fenceJob) {
	d := &c.fenceDisk
	if j.noticed && d.verified && d.readAt >= j.startedAt && j.boundAfter != d.want.Sequence {
		switch b := d.blocks[id-1]; {
		case b.Run == j.guarantee.Run && !b.Released:
			j.boundAfter = d.want.Sequence
		case b.Run != 0:
			c.endFencing(id, errReleased)
			return
		}
	}
	lacks := c.lacks(id, j)
	switch {
	case c.now.Mono-j.startedAt >= config.QdiskFenceLimit(j.guarantee.Time):
		c.endFencing(id, cmp.Or(lacks, errUnsteady))
	case (!j.noticed || lacks == nil) && c.now.Mono >= c.nextProbeAt:
		c.nextProbeAt = c.now.Mono + c.cfg.Interval
		c.emit(Signal{Kind: SignalProbe, Run: c.cfg.Run, Time: c.now.Mono})
	}
}

// handleQuorumReply takes what the engine said after a probe came back. The first reply for a job allows the notice,
// and the last one ends the proof.
func (c *Core) handleQuorumReply(ev QuorumReply) {
	for id := range c.victims {
		switch j := c.victims[id].job; {
		case j == nil || ev.Sent < j.startedAt || ev.Ring != c.ring:
			continue
		case !ev.Quorate:
			c.endFencing(id, errNoQuorum)
		case !j.noticed:
			j.noticed = true
			c.logf(Notice, "Fencing node %d: writing its notice, and waiting %s for its watchdog",
				id, seconds(config.QdiskFenceWait(j.guarantee.Time)))
			if d := &c.fenceDisk; d.want.Notices[id-1] != j.guarantee.Run {
				d.want.Notices[id-1] = j.guarantee.Run
				d.changed()
			}
		case c.lacks(id, j) == nil && ev.Sent >= c.provenAt(id, j):
			c.endFencing(id, nil)
		}
	}
}
