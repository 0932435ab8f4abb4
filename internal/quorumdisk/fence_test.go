package quorumdisk

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

func withFencing(c *Config) {
	c.Fencing, c.HardWatchdog, c.Watchdog, c.Run = true, true, 15*time.Second, 22
}

// guaranteed returns node 2 with fence_qdisk. It has exchanged guarantees with node 3, whose run is 33.
func guaranteed(t *testing.T) *bed {
	t.Helper()
	b := follow(t, withFencing)
	b.fence[2].Run = 33
	b.tell(Heard{3, Signal{Kind: SignalAsk, Run: 33, Time: b.cfg.Watchdog, Witnesses: MaskOf(2), Ring: b.c.ring}})
	b.cycles(1)
	if err := errors.Join(b.c.CheckFence(2), b.c.CheckFence(3)); err != nil {
		t.Fatal(err)
	}
	b.all = nil
	return b
}

func TestFence_WaitsForTheWatchdog(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Members{Ring: cluster.RingID{Seq: 8}, Nodes: MaskOf(1, 2)})
	b.tell(Fence{3})
	waited := b.until(func() bool { return slices.Contains(b.all, Action(Fenced{Node: 3})) })
	if waited < config.QdiskFenceWait(b.cfg.Watchdog, false) || b.fence[1].Notices[2] != 33 {
		t.Errorf("it is fenced after %v, with the notices %v", waited, b.fence[1].Notices)
	}
}

// A node that joins may have booted without its watchdog, so it is asked for a new guarantee.
func TestFence_NewMember(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Members{Ring: cluster.RingID{Seq: 8}, Nodes: MaskOf(1, 2, 3)})
	b.tell(Joined{MaskOf(3)})
	asks := slices.ContainsFunc(b.all, func(a Action) bool { s, is := a.(Signal); return is && s.Kind == SignalAsk })
	if err := b.c.CheckFence(3); !asks || !errors.Is(err, errNoGuarantee) {
		t.Errorf("it asks: %v; the check says %v", asks, err)
	}
}

// A node that could not read its notice must not feed its watchdog by heartbeats.
func TestFence_UnreadableNotices(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.fenceErr = errIO
	b.cycles(5)
	b.did()
	b.cycles(1)
	b.wantDid("ReadDisk, write Running, vote true")
}

func TestFence_StopTakesTheGuaranteeBack(t *testing.T) {
	t.Parallel()
	b := guaranteed(t)
	b.tell(Stop{})
	b.until(func() bool { return b.exit != nil })
	if !b.fence[1].Released || b.c.MustStayArmed() {
		t.Errorf("its block is %+v; the watchdog stays armed: %v", b.fence[1], b.c.MustStayArmed())
	}
}
