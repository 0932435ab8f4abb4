package method

import (
	"strings"
	"testing"
)

// TestTrust: without the opt-in, only a method that consists of our own agents shortens a wait.
func TestTrust(t *testing.T) {
	t.Parallel()
	isBuiltin := func(agent string) bool { return !strings.HasPrefix(agent, "/debian/") }
	exits := map[string]int{"says_on": 0, "fence_zvm": 1} // All others say "off".
	for _, tc := range []struct {
		methods, untrusted string
		// early and race say whether the node counts as off before the token timeout, and in a fence race.
		early, race bool
		// switchedOffBy are the agents that are tried before the token timeout.
		switchedOffBy string
	}{
		{"fence_zvmip", "", true, true, "fence_zvmip"},
		{"a", "a", false, false, ""},
		{"/debian/fence_zvmip", "/debian/fence_zvmip", false, false, ""},
		{"fence_zvmip + a", "a", false, false, ""},
		{"fence_zvmip, a", "", true, true, "fence_zvmip"},
		{"a, fence_zvmip", "", true, true, ""},
		{"fence_zvmip, says_on", "", false, false, "fence_zvmip"},
		{"fence_zvm, a", "", false, false, "fence_zvm"},
		{"a, fence_qdisk", "a", false, false, ""},
		{"a, fence_ibmz_host", "a", false, true, ""},
		{"fence_kdump, fence_zvmip", "", true, true, "fence_kdump fence_zvmip"},
		{"fence_scsi", "", false, false, ""},
	} {
		c := methods(t, strings.Split(tc.methods, ", ")...)
		c.FenceDaemon.TrustAllAgents = false
		if got := UntrustedAgent(c, &c.Nodes[0], isBuiltin); got != tc.untrusted {
			t.Errorf("%s: the untrusted agent is %q, want %q", tc.methods, got, tc.untrusted)
		}
		for early, want := range map[bool]bool{true: tc.early, false: tc.race} {
			opt := Options{Early: early, Probe: !early, IsBuiltin: isBuiltin}
			_, done, _ := play(t, c, ModeStatus, opt, func(s Start) Ended {
				if exit, has := exits[s.Agent]; has {
					return Ended{Exit: exit}
				}
				return Ended{Exit: 2}
			})
			if done.Off != want {
				t.Errorf("%s: off is %v with early = %v", tc.methods, done.Off, early)
			}
		}
		var tried []string
		play(t, c, ModeFence, Options{Early: true, IsBuiltin: isBuiltin}, func(s Start) Ended {
			tried = append(tried, s.Agent)
			return Ended{Exit: 1}
		})
		if got := strings.Join(tried, " "); got != tc.switchedOffBy {
			t.Errorf("%s: switched off early by %q, want %q", tc.methods, got, tc.switchedOffBy)
		}
	}
}

// Switching on proves nothing, so a third-party agent may do it.
func TestTrust_SwitchOn(t *testing.T) {
	t.Parallel()
	c := methods(t, "a")
	c.FenceDaemon.TrustAllAgents = false
	_, done, _ := play(t, c, ModeFence, Options{Early: true, SwitchOn: true}, func(Start) Ended { return Ended{} })
	if !done.Result.OK {
		t.Errorf("%+v", done)
	}
}
