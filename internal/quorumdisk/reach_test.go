package quorumdisk

import (
	"slices"
	"testing"
)

func TestReach_FollowsTheNetwork(t *testing.T) {
	t.Parallel()
	link, router, down := Network{Link: true}, Network{Link: true, Router: true}, Network{Lost: true}
	for _, tc := range []struct {
		name  string
		looks []Network
		want  Reach
		// lines is how many lines the log gets.
		lines int
	}{
		{"no interface", []Network{link, {}}, ReachUnknown, 0},
		{"a router that has never answered", []Network{link, link, link}, ReachLink, 0},
		{"single pings are lost", []Network{router, link, router, link}, ReachRouter, 0},
		{"the router falls silent", []Network{router, link, link, link}, ReachNoRouter, 1},
		{"the router is back", []Network{router, link, link, router}, ReachRouter, 2},
		{"no link", []Network{router, down, down}, ReachNoLink, 1},
		{"one link of two", []Network{router, {Link: true, Lost: true}}, ReachSomeLinks, 1},
		{"the link is back, but the switch forwards nothing yet", []Network{router, down, link}, ReachNoRouter, 2},
		{"the link is back without a router", []Network{down, link}, ReachLink, 2},
	} {
		c, lines := voter(), 0
		for _, ev := range tc.looks {
			for _, a := range c.Step(c.now, ev) {
				if _, is := a.(Log); is {
					lines++
				}
			}
		}
		if c.own.Reach != tc.want || lines != tc.lines {
			t.Errorf("%s: reach %d with %d lines, want %d with %d", tc.name, c.own.Reach, lines, tc.want, tc.lines)
		}
	}
}

// TestReach_Beats also has a value of a later release, which counts for nothing.
func TestReach_Beats(t *testing.T) {
	t.Parallel()
	want := map[Reach][]Reach{
		ReachSomeLinks: {ReachNoLink},
		ReachLink:      {ReachNoLink, ReachSomeLinks},
		ReachRouter:    {ReachNoLink, ReachSomeLinks, ReachNoRouter},
	}
	for r := range ReachRouter + 2 {
		for o := range ReachRouter + 2 {
			if r.beats(o) != slices.Contains(want[r], o) {
				t.Errorf("%d beats %d: %v", r, o, r.beats(o))
			}
		}
	}
}

// TestReach_Members: only members that take part are listed, and one of release 0.3.0 has no reach.
func TestReach_Members(t *testing.T) {
	t.Parallel()
	c := voter()
	c.own.Reach, c.peers[4] = ReachLink, insider(StateRunning, 0)
	if old, link := c.MembersWith(ReachUnknown), c.MembersWith(ReachLink); old != MaskOf(1) || link != MaskOf(2) {
		t.Errorf("unknown %v, link %v", old.IDs(), link.IDs())
	}
}

// TestReach_SparesNoMember: a person may fence a member through the disk, whatever this node's links are.
func TestReach_SparesNoMember(t *testing.T) {
	t.Parallel()
	c := voter()
	c.own.Reach, c.peers[4] = ReachNoLink, insider(StateRunning, 0)
	if c.mustSpare(1) || !c.mustSpare(4) {
		t.Errorf("spared: the member %v, the other node %v", c.mustSpare(1), c.mustSpare(4))
	}
}
