package postgres

import (
	"fmt"
	"strings"
	"testing"
)

func TestSurvey(t *testing.T) {
	t.Parallel()
	joins := func(name, slot string, confirms bool) func(*survey) {
		return func(s *survey) {
			s.senders = append(s.senders, sender{receiver{name, slot, "192.0.2.3"}, confirms, true, 9, 9})
		}
	}
	for _, tc := range []struct {
		name     string
		change   func(*survey)
		bypassed bool
		obstacle string
	}{
		{"all is well", func(*survey) {}, false, ""},
		{"the standby is away", func(s *survey) { s.senders = nil }, false, ""},
		{"it has just connected", func(s *survey) { s.senders[0].flushed, s.senders[0].replayed = 0, 0 }, false, ""},
		{"its addresses are not known yet", func(s *survey) { s.nodes = nil }, false, ""},
		{"a receiver has the name of its node", joins("n2", "", false), false, ""},
		{"its rebuild uses the slot", joins("pg_basebackup", "haobox_n2", false), false, ""},
		{"a receiver has its name", joins("HAOBOX_n2", "", true), true, "192.0.2.3"},
		{"one on its own machine has", func(s *survey) { s.senders[0].slot = "logical" }, true, "192.0.2.2"},
		{"a clone has its slot too", func(s *survey) { s.senders[0].address = "192.0.2.9" }, true, "192.0.2.9"},
		{"pg_receivewal has its slot", func(s *survey) { s.senders[0].replayed = 0 }, true, "192.0.2.2"},
		{"another node confirms", joins("haobox_n3", "haobox_n3", true), true, ""},
		{"commits wait for nobody", func(s *survey) { s.standbys = "" }, true, ""},
		{"ALTER SYSTEM names the standby", func(s *survey) { s.altered = true }, true, "ALTER SYSTEM RESET"},
		{"commits wait for less", func(s *survey) { s.level = "remote_write" }, true, "remote_write"},
		{"commits wait for more", func(s *survey) { s.level = "Remote_Apply" }, false, ""},
	} {
		s := survey{commitSettings: commitSettings{standbys: `"haobox_n2"`, level: "on"},
			senders: []sender{{receiver{"haobox_n2", "haobox_n2", "192.0.2.2"}, true, true, 5, 5}},
			nodes:   map[string][]string{"n2": {"192.0.2.2"}}}
		tc.change(&s)
		why := s.obstacles("n2")
		if s.bypasses("n2") != tc.bypassed || (why == nil) != (tc.obstacle == "") ||
			!strings.Contains(fmt.Sprint(why), tc.obstacle) {
			t.Errorf("%s: bypassed is %v, and the obstacles are %v", tc.name, s.bypasses("n2"), why)
		}
	}
}
