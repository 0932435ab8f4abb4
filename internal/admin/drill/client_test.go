package drill

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

func TestTally(t *testing.T) {
	t.Parallel()
	type request struct {
		sent, ended int // in milliseconds
		lost        bool
	}
	for name, c := range map[string]struct {
		requests     []request
		outage, lost int
		served       bool // since 900 ms
	}{
		"all are answered":     {[]request{{0, 1, false}, {200, 201, false}}, 0, 0, false},
		"one is refused":       {[]request{{0, 1, false}, {20, 21, true}, {40, 41, false}}, 40, 1, false},
		"answers come late":    {[]request{{0, 1, false}, {20, 901, false}, {950, 951, false}}, 900, 0, true},
		"an old one times out": {[]request{{0, 1, false}, {950, 951, false}, {20, 990, true}}, 950, 1, true},
		"it never comes back":  {[]request{{0, 1, false}, {950, 951, true}}, 999, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
			seen := tally{lastAnswer: at(0)}
			for _, r := range c.requests {
				var err error
				if r.lost {
					err = errors.New("refused")
				}
				seen.add(at(r.sent), at(r.ended), err)
			}
			got := []any{int(seen.outage(at(1000)).Milliseconds()), seen.lost, seen.servedSince(at(900))}
			if diff := cmp.Diff([]any{c.outage, c.lost, c.served}, got); diff != "" {
				t.Errorf("outage, lost, served (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCandidates(t *testing.T) {
	t.Parallel()
	a := netip.MustParseAddr("fd00::5")
	targets := api.KillTargets{Addresses: []netip.Addr{a}}
	for _, port := range []uint16{3306, 443, 22} {
		targets.Listeners = append(targets.Listeners, netip.AddrPortFrom(a, port))
	}
	var got []string
	for _, u := range candidates(targets) {
		got = append(got, Shown(u))
	}
	want := []string{"https://[fd00::5]:443/", "tcp://[fd00::5]:22", "tcp://[fd00::5]:443", "ping://[fd00::5]"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestParseURL(t *testing.T) {
	t.Parallel()
	for text, valid := range map[string]bool{
		"http://shop/health": true, "tcp://db:5432": true, "ping://[::1]": true,
		"shop": false, "tcp://db": false, "ftp://shop": false, "https://me:secret@shop": false,
	} {
		if _, err := ParseURL(text); (err == nil) != valid {
			t.Errorf("%s: %v", text, err)
		}
	}
}
