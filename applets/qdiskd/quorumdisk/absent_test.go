package quorumdisk

import (
	"testing"
	"time"
)

// relianceOnVictim says why a fencer relies on the guarantee of node 3.
func relianceOnVictim(c *Core) string {
	if c.victims[3].guarantee == (Signal{}) {
		return "none"
	}
	return map[origin]string{heard: "heard", retained: "retained", borrowed: "borrowed"}[c.victims[3].origin]
}

func TestAbsent_AnotherNodeJoins(t *testing.T) {
	t.Parallel()
	checkRules(t, fencer, func(c *Core) string {
		react(c, Joined{MaskOf(1)})
		return relianceOnVictim(c)
	}, []rule[string]{
		{"absent", nil, "retained"},
		{"the two may have had quorum", lowerQuorum, "none"},
		{"a member", victimIsMember, "heard"},
	})
}

func TestAbsent_BorrowedEndsWithTheRing(t *testing.T) {
	t.Parallel()
	c := fencing()
	c.victims[3].origin = borrowed
	got := react(c, Members{Nodes: MaskOf(2)})
	if got != errUnsteady.Error()+", ask, observers []" || relianceOnVictim(c) != "none" {
		t.Errorf("it did %q, and has %+v", got, c.victims[3])
	}
}

func TestAbsent_Listed(t *testing.T) {
	t.Parallel()
	checkRules(t, fencer, func(c *Core) uint64 {
		c.fenceDisk.scheduleWrite()
		c.callFenceDisk()
		return c.fenceDisk.writing.Absent[2]
	}, []rule[uint64]{
		{"absent", nil, 33},
		{"back again", func(c *Core) { c.listAbsent(&c.fenceDisk.want); victimIsMember(c) }, 0},
		{"no watchdog", func(c *Core) { c.victims[3].guarantee.Time = 0 }, 0},
		{"borrowed", func(c *Core) { c.victims[3].origin = borrowed }, 0},
		{"a lower quorum", lowerQuorum, 0},
		{"absent before the release", (*Core).release, 33},
		{"only after it", releasing, 0},
	})
}

// A new daemon reads the fence blocks for the first time.
func TestAbsent_Adopted(t *testing.T) {
	t.Parallel()
	own := func(c *Core) { withoutGuarantee(c); c.fenceDisk.blocks[1].Absent[2] = 33 }
	lent := func(c *Core) {
		c.victims[1].guarantee = Signal{Run: 11, Time: time.Minute}
		c.fenceDisk.blocks[0] = FenceBlock{Run: 11, Ring: c.ring, Absent: [MaxNodes]uint64{2: 33}}
	}
	other := together(withoutGuarantee, lent)
	checkRules(t, fencer, func(c *Core) string {
		blocks := c.fenceDisk.blocks
		c.fenceDisk = fenceDisk{}
		react(c, FenceRead{Blocks: blocks})
		return relianceOnVictim(c)
	}, []rule[string]{
		{"the list of its last daemon", own, "retained"},
		{"of another boot", func(c *Core) { own(c); c.cfg.Boot++ }, "none"},
		{"of an unknown boot", func(c *Core) { own(c); c.cfg.Boot, c.fenceDisk.blocks[1].Boot = 0, 0 }, "none"},
		{"of another ring", func(c *Core) { own(c); c.ring.Seq++ }, "none"},
		{"no ring yet", func(c *Core) { own(c); c.haveRing = false }, "none"},
		{"the victim has restarted", func(c *Core) { own(c); c.fenceDisk.blocks[2].Run++ }, "none"},
		{"its block names no watchdog", func(c *Core) { own(c); c.fenceDisk.blocks[2].Watchdog = 0 }, "none"},
		{"the list of a member", other, "borrowed"},
		{"of its last daemon", func(c *Core) { other(c); c.victims[1].guarantee.Run++ }, "none"},
		{"of an absent node", func(c *Core) { other(c); c.members = MaskOf(2) }, "none"},
		{"no need to borrow", lent, "heard"},
	})
}
