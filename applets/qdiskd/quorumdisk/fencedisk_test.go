package quorumdisk

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A cycle reads the fence blocks first. One call is under way at most, and none is forgotten.
func TestFenceDisk_Order(t *testing.T) {
	t.Parallel()
	c := fencer()
	c.cycle.idle = true
	if got := react(c, Timer{}, Stop{}); got != "ReadFence, ReadDisk, release" {
		t.Errorf("it did %q", got)
	}
	checkRules(t, fencer, func(c *Core) string {
		c.renewFenceBlock()
		return react(c, Timer{}, FenceWrote{})
	}, []rule[string]{
		{"a renewal", nil, "WriteFence"},
		{"a read is due", func(c *Core) { c.fenceDisk.readDue = true }, "WriteFence, ReadFence"},
		{"the last renewal was not read back", func(c *Core) { c.fenceDisk.want.Sequence++ }, ""},
		{"leaving", func(c *Core) { c.phase, c.cycle.startedAt = phaseLeaving, c.now.Mono }, ""},
	})
}

// A daemon's block describes its watchdog, and names the boot before its own.
func TestFenceDisk_OwnBlock(t *testing.T) {
	t.Parallel()
	for boot, former := range map[uint64]uint64{21: 20, 20: 19, 0: 19} {
		c := fencer()
		lowerQuorum(c)
		c.cfg.Boot, c.cfg.WatchdogKeptOpen, c.fenceDisk = boot, true, fenceDisk{}
		react(c, FenceRead{Blocks: &FenceBlocks{1: {Run: 21, Boot: 20, FormerBoot: 19}}}, FenceWrote{},
			FenceRead{Blocks: &FenceBlocks{}})
		want := FenceBlock{Run: 22, Sequence: 2, Boot: boot, FormerBoot: former, Watchdog: 15 * time.Second,
			KeptOpen: true}
		if got := c.fenceDisk.writing; got != want {
			t.Errorf("it writes %+v, want %+v", got, want)
		}
	}
}

// The same blocks are read twice.
func TestFenceDisk_Read(t *testing.T) {
	t.Parallel()
	urgent := func(c *Core) { c.fenceDisk.urgent, c.fenceDisk.renewedAt = true, 0 }
	checkRules(t, fencer, func(c *Core) string {
		ev := FenceRead{Blocks: c.fenceDisk.blocks}
		return react(c, ev, FenceWrote{}, ev)
	}, []rule[string]{
		{"nothing new", nil, ""},
		{"a notice", func(c *Core) { c.fenceDisk.blocks[2].Notices[1], c.fenceDisk.writeDue = 22, true },
			"reboot: fenced by node 3"},
		{"for an earlier run", func(c *Core) { c.fenceDisk.blocks[2].Notices[1] = 21 }, ""},
		{"an urgent renewal", urgent, "Alive"},
		{"without a heartbeat", func(c *Core) { urgent(c); c.io.lastGoodWriteAt = 0 }, ""},
		{"that the disk has lost", func(c *Core) { urgent(c); c.fenceDisk.blocks[1].Sequence-- },
			"WriteFence, WriteFence"},
	})
}

// An error is logged. A failed write is repeated even if it seems to have arrived.
func TestFenceDisk_Errors(t *testing.T) {
	t.Parallel()
	for ev, want := range map[Event]string{FenceWrote{errIO}: "WriteFence", FenceRead{Err: errIO}: ""} {
		c := fencer()
		logged := strings.Contains(fmt.Sprint(c.Step(c.now, ev)), errIO.Error())
		if got := react(c, FenceRead{Blocks: c.fenceDisk.blocks}); got != want || !logged {
			t.Errorf("after %T, it does %q; logged: %v", ev, got, logged)
		}
	}
}

// Before the first renewal, a read without a notice is enough to feed the watchdog.
func TestFenceDisk_FirstFeeding(t *testing.T) {
	t.Parallel()
	checkRules(t, fencer, (*Core).heartbeatFeeds, []rule[bool]{
		{"no read yet", func(c *Core) { *c = *New(c.cfg) }, false},
		{"no renewal yet", func(c *Core) { c.fenceDisk.renewed, c.fenceDisk.renewedAt = 0, 0 }, true},
		{"an old renewal", func(c *Core) { c.fenceDisk.renewedAt = 0 }, false},
	})
}

// A notice counts from the write that has brought it to the disk. If each renewal began that time again, the reads
// before the victim's reboot would prove nothing.
func TestFenceDisk_RenewalKeepsTheAgeOfANotice(t *testing.T) {
	t.Parallel()
	checkRules(t, fencer, func(c *Core) time.Duration {
		c.renewFenceBlock()
		react(c, Timer{}, FenceWrote{})
		return c.fenceDisk.writtenAt
	}, []rule[time.Duration]{
		{"a renewal", nil, 91 * time.Second},
		{"a change", func(c *Core) { c.fenceDisk.scheduleWrite() }, 100 * time.Second},
	})
}
