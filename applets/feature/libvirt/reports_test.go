package libvirt

import (
	"strings"
	"testing"
	"time"

	rpc "github.com/digitalocean/go-libvirt"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
)

func TestTracker(t *testing.T) {
	t.Parallel()
	looks := map[string]presence{"absent": absent, "present": present, "moving": moving}
	events := map[string][2]int32{
		"shutdown": {5, 0}, "destroyed": {5, 1}, "crashed": {5, 2}, "migrated": {5, 3}, "saved": {5, 4},
		"failed": {5, 5}, "booted": {2, 0}, "incoming": {2, 1},
		"suspended": {3, 0}, "panicked": {8, 0}, "crashloaded": {8, 1},
	}
	// A step is a host and what it says, or "wait".
	for story, want := range map[string]string{
		"a:present a:destroyed a:shutdown a:crashed a:failed":          "off off off off",
		"a:present a:suspended a:crashloaded a:saved":                  "",
		"a:present a:panicked":                                         "failed",
		"a:present b:moving a:moving b:present a:migrated":             "moving arrived",
		"a:present b:incoming a:moving b:failed a:present":             "moving arrived",
		"a:moving b:moving a:failed b:failed":                          "moving arrived off",
		"a:moving a:moving wait a:moving a:moving a:present a:present": "moving moving arrived",
		"a:booted":                     "",
		"a:incoming":                   "moving",
		"a:moving a:lost":              "moving",
		"a:present a:lost b:destroyed": "off",
	} {
		tr, now := &tracker{node: 2, plug: "g", at: make([]presence, 2)}, time.Unix(1, 0)
		var votes []fencing.Vote
		for step := range strings.FieldsSeq(story) {
			host := int(step[0] - 'a')
			_, what, _ := strings.Cut(step, ":")
			p, isLook := looks[what]
			switch {
			case step == "wait":
				now = now.Add(renewEvery)
			case what == "lost":
				tr.lost(host)
			case isLook:
				votes = append(votes, tr.saw(now, host, p)...)
			default:
				e := rpc.DomainEventLifecycleMsg{Event: events[what][0], Detail: events[what][1]}
				votes = append(votes, tr.heard(now, host, e)...)
			}
		}
		var verbs []string
		for _, v := range votes {
			if (v.Verb == api.VoteMoving) != (v.Lease > renewEvery) {
				t.Errorf("%s: %s has the lease %v", story, v.Verb, v.Lease)
			}
			verbs = append(verbs, string(v.Verb))
		}
		if got := strings.Join(verbs, " "); got != want {
			t.Errorf("%s: %q, want %q", story, got, want)
		}
	}
}

func TestTracker_Matches(t *testing.T) {
	t.Parallel()
	guest := rpc.Domain{Name: "g", UUID: rpc.UUID{0xab}}
	for plug, want := range map[string]bool{
		"g": true, "G": false, formatUUID(guest.UUID): true, "AB000000000000000000000000000000": true,
		formatUUID(rpc.UUID{1}): false,
	} {
		tr := &tracker{plug: plug}
		if tr.matches(guest) != want || tr.matches(rpc.Domain{Name: "other"}) {
			t.Errorf("%s: want %t", plug, want)
		}
	}
}
