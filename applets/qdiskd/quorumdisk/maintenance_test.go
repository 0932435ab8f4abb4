package quorumdisk

import (
	"encoding/binary"
	"testing"
	"time"
)

// TestMaintenance_Score: a node whose score stays too low reboots only when the mode is over.
func TestMaintenance_Score(t *testing.T) {
	t.Parallel()
	b := follow(t, nil)
	b.tell(Maintenance{10 * time.Second})
	b.tell(Score{0, 1})
	if got := b.until(func() bool { return b.reboot != "" }); got != 10*time.Second {
		t.Errorf("it reboots after %v", got)
	}
}

// TestExemption_Shortened: once a block without the exemption may be on the disk, only a new one brings it back.
func TestExemption_Shortened(t *testing.T) {
	t.Parallel()
	c := voter()
	c.guarantee.given, c.guarantee.witnesses, c.fenceDisk.exemptUntil = true, MaskOf(1), time.Hour
	c.claimExemption()
	c.handleMaintenance(Maintenance{time.Hour})
	if c.isExempt() {
		t.Error("the node is exempt, although a fencer may have read that it is not")
	}
}

// TestExemption_AsRead: a fencer has read an exemption of 1000 s at second 0. At second 10 it reads a block without.
func TestExemption_AsRead(t *testing.T) {
	t.Parallel()
	for sequence, want := range map[uint64]time.Duration{6: 0, 4: 1001 * time.Second} {
		e := evidence{run: 1}
		e.observe(0, &FenceBlock{Run: 1, Sequence: 5, Exempt: 1000})
		e.observe(10*time.Second, &FenceBlock{Run: 1, Sequence: sequence})
		if e.exemptUntil != want {
			t.Errorf("after write 5 and write %d: until %v, want %v", sequence, e.exemptUntil, want)
		}
	}
}

// TestExemption_OlderReleases: they must find a release, or they would rely on a watchdog that is being fed.
func TestExemption_OlderReleases(t *testing.T) {
	t.Parallel()
	const sector = 512
	disk := &memory{sector: sector, b: make([]byte, MinFenceSize(sector))}
	if err := WriteFenceBlock(disk, 1, FenceBlock{Run: 1, Exempt: 60}); err != nil {
		t.Fatal(err)
	}
	payload, err := open(disk.b[fenceOffset(1, sector):][:sector], fenceSize)
	if err != nil || binary.BigEndian.Uint32(payload[4:]) == 0 {
		t.Errorf("the block is % x, %v", payload, err)
	}
}
