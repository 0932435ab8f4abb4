package smapi

import (
	"strings"
	"testing"
)

// TestSSI_Hosts: a free slot is not a member, and only a stable cluster can say that a member is down.
func TestSSI_Hosts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ mode, slots, members, hosts string }{
		{"Stable", "1 A Joined,2 B Joined,3 -------- Available,4 -------- Down", "A, B", "A, B"},
		{"STABLE", "1 -------- AVAILABLE,2 A JOINED,3 B DOWN,4 -------- DOWN", "A, B", "A"},
		{"Stable", "1 A Joined,2 B Down (shut down successfully),3 C Down", "A, B, C", "A"},
		{"Stable", "1 A Joined,2 -------- Joined", "A, --------", "A, --------"},
		{"Safe", "1 A Joined,2 B Down", "A, B", "A, B"},
		{"Influx", "1 A Joined,2 B Down", "A, B", "A, B"},
		{"Stable", "1 A Isolated,2 B Down", "A, B", "A, B"},
		{"Stable", "1 A Joined,2 B Down,3 C Unknown", "A, B, C", "A, B, C"},
		{"Stable", "1 A Down,2 B Down", "A, B", "A, B"},
	} {
		s, err := DecodeSSI([]byte(strings.ReplaceAll("N,"+tc.mode+",Enabled,PDR,"+tc.slots+",", ",", "\x00")))
		if members, hosts := SystemNames(s.Members),
			SystemNames(s.Hosts()); err != nil || members != tc.members || hosts != tc.hosts {
			t.Errorf("%s, %s: members %s, hosts %s, error %v", tc.mode, tc.slots, members, hosts, err)
		}
	}
}
