package zvm

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/sim/zvmsim"
	"github.com/haobox/haobox/internal/sim/zvmsim/zvmtest"
)

// TestAgent_MemberAway: each action in each state of the other member, with default options.
func TestAgent_MemberAway(t *testing.T) {
	const both = "ip=ZVM2,ZVM1; "
	calls := []call{
		{both, "ssi; ZVM2 down", "exit 0 after 0s [CNODE1 off CNODE1 on]"},
		{both, "ssi; ZVM2 noservice", "exit 0 after 10s [CNODE1 off CNODE1 on]"},
		{both, "ssi; ZVM2 hung", "exit 0; [CNODE1 off CNODE1 on]"},
		{both + "method=cycle", "ssi; ZVM2 noservice", "exit 0; [CNODE1 off CNODE1 on]"},
		{both, "ssi; ZVM2 crashed", "exit 0; [CNODE1 off]; is not logged on"},
		{both + "action=status; plug=LONGNAME; verify_plug=1", "ssi; ZVM2 down", "exit 2 after 0s"},
		{both + "action=on; plug=LONGNAME", "ssi; ZVM2 down", "exit 0 after 0s [LONGNAME on]"},
		{both + "action=list-status", "ssi; ZVM2 down", "LONGNAME,,off"},
		{"action=list-status", "ssi; ZVM2 down", "LONGNAME,,off; name the addresses of all members"},
		{"ip=ZVM1,ZVM2; action=monitor", "ssi", "exit 0; !WARNING"},
	}
	for _, action := range []string{"monitor", "list", "off; plug=LONGNAME", "reboot; plug=LONGNAME"} {
		options := both + "action=" + action
		calls = append(calls, []call{
			{options, "ssi; ZVM2 down", "exit 0 after 0s; WARNING: "},
			{options + "; ssi_unreachable=fail", "ssi; ZVM2 down", "exit 1"},
			{options, "ssi; ZVM2 down; function=SSI_Query,do=code,rc=100,rs=16", "exit 1"},
			{options, "ssi; ZVM2 noservice", "exit 1; ZVM2 Joined"},
			{options, "ssi; ZVM2 full", "exit 1; ZVM2 Joined"},
			{options, "ssi; ZVM2 crashed", "exit 1; mode Safe; SET SSI MEMBER"},
		}...)
	}
	runCalls(t, calls)
}

// TestListen_MemberAway: events go on while a member is down. A guest that has failed is
// switched off early only if it can still be fenced afterwards.
func TestListen_MemberAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name, s.Members[1].State = "ZVM2", zvmsim.MemberDown
		b := newBench(t, cfg)
		if b.listen(t, manualStdin).expect(t, time.Second) == 0 {
			t.Error("no subscription, although the member without an address is down")
		}
		for _, tc := range []struct {
			ip       string
			state    zvmsim.MemberState
			provable bool
		}{
			{"ZVM1,ZVM2", zvmsim.MemberUp, true},
			{"ZVM1,ZVM2", zvmsim.MemberDown, true},
			{"ZVM1,ZVM2", zvmsim.MemberNoService, false},
			{"ZVM1,ZVM2", zvmsim.MemberCrashed, false},
			{"ZVM1", zvmsim.MemberDown, true},
			{"ZVM1", zvmsim.MemberUp, false},
			{"down", zvmsim.MemberUp, false},
		} {
			b.sim.Do(zvmsim.SetMember{Member: "ZVM2", State: tc.state})
			l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin + "ipaddr=" + tc.ip + "\n")}
			if err := l.Provable(t.Context()); (err == nil) != tc.provable {
				t.Errorf("%s with ZVM2 %v: %v", tc.ip, tc.state, err)
			}
		}
	})
}
