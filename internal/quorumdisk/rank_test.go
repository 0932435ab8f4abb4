package quorumdisk

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/config"
)

func TestSetup_Sites(t *testing.T) {
	t.Parallel()
	const node = `<clusternode name="n%d" nodeid="%[1]d"><attribute name="site" value="%s"/></clusternode>`
	for _, tc := range []struct {
		first, second, disk string
		remote              bool
		site                Mask
	}{
		{"", "", "", false, 0}, {"", "", "C", true, 0}, {"A", "B", "", true, MaskOf(1)},
		{"A", "B", "A", true, MaskOf(1)}, {"A", "A", "", false, MaskOf(1, 2)}, {"A", "A", "A", false, MaskOf(1, 2)},
	} {
		doc, err := config.Parse("c", []byte(`<cluster><clusternodes>`+fmt.Sprintf(node, 1, tc.first)+
			fmt.Sprintf(node, 2, tc.second)+`</clusternodes><quorumd label="q" site="`+tc.disk+`"/></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		s, _, err := Prepare(config.Decode(doc), 1)
		if err != nil || s.Remote != tc.remote || s.Site != tc.site {
			t.Errorf("%+v: remote %v, site %v, %v", tc, s.Remote, s.Site, err)
		}
	}
}

// TestRemote_LateWrite: the write in which a former master has hung does not depose its successor.
func TestRemote_LateWrite(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	delete(b.beats, 1)
	b.cycles(15)
	b.disk.Node(1).Status.Timestamp++
	b.cycles(1)
	if b.own().State != StateMaster || !b.voted.Cast || b.logged("eviction") {
		t.Errorf("state %v, vote %v: %q", b.own().State, b.voted.Cast, b.log)
	}
}

// TestRemote_Notice: a node obeys an eviction notice on a remote disk only if another one follows soon.
func TestRemote_Notice(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	for i, pause := range []int{20, 20, 2} {
		b.cycles(pause)
		b.disk.Node(2).Status = Status{Updater: 1, Node: 2, State: StateEvicted}
		b.cycles(1)
		if (b.reboot != "") != (i == 2) {
			t.Fatalf("notice %d: reboot %q", i, b.reboot)
		}
	}
}

// TestRank_StartingNodeIsHeld: a node whose acceptance is not awaited may still have the vote of its last daemon.
func TestRank_StartingNodeIsHeld(t *testing.T) {
	t.Parallel()
	c := voter()
	c.peers[9] = peer{everRead: true, state: StateInitializing, lastActiveAt: c.now.Mono,
		block: Status{State: StateInitializing, Rank: Rank{Standing: StandingRestarted}}}
	c.computeHold()
	if c.ballot.holdUntil <= c.now.Mono+c.cfg.VoteTimeout {
		t.Errorf("at %v, votes are held until %v", c.now.Mono, c.ballot.holdUntil)
	}
}

// TestRemote_Return: a node whose path is back votes only when its master has proved to be in office.
func TestRemote_Return(t *testing.T) {
	t.Parallel()
	b := follow(t, func(c *Config) { c.Remote = true })
	b.fail = true
	b.cycles(10)
	b.fail = false
	for i, want := range []bool{false, false, true} {
		b.cycles(1)
		if b.voted.Cast != want {
			t.Errorf("vote %v after %d heartbeats", b.voted.Cast, i+1)
		}
	}
}
