package zvm

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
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

// TestAgent_Topology: what monitor and the lists say about systems that are silent, or have no address.
func TestAgent_Topology(t *testing.T) {
	const noSSI = "function=SSI_Query,do=code,rc=100,rs=16"
	runCalls(t, []call{
		{"action=monitor; ip=mute,ZVM1; disable_timeout=1", "ssi; ZVM2 down", "exit 0 after 10s"},
		{"action=list; ip=mute,ZVM1; disable_timeout=1", "ssi; ZVM2 down", "exit 0 after 10s"},
		{"action=monitor; ip=mute; disable_timeout=1", "", "exit 1 after 1m0s; !no member"},
		{"action=monitor; ip=down,mute", "", "exit 1; no member of the SSI cluster answers: down"},
		{"action=monitor; ip=down,ZVM1", "", "exit 1; !is in mode"},
		{"action=monitor; ip=down,ZVM1", "ssi", "exit 1; a guest can be running; !SET SSI"},
		{"action=monitor; ip=ZVM1,ZVM2", "ssi; function=Check_Authentication,count=1,do=drop", "exit 1; ZVM2 Joined"},
		{"action=monitor; ip=ZVM1,ZVM2; passwd=WRONG", "ssi", "exit 1; 120/0; !no member"},
		{"action=monitor; ip=ZVM1,unfit", "ssi; ZVM2 down", "exit 1"},
		{"action=monitor; ip=ZVM1,ZVM2,down", "ssi; ZVM2 down", "exit 1"},
		{"action=list-status", "function=Image_Status_Query,do=code,rc=100,rs=16", "exit 1; !,,off"},
		{"action=list", noSSI, "exit 0; !WARNING"},
		{"action=list", "ssi", "exit 0; !WARNING"},
	})
}

func TestQueryTopology(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		query := func(options string, limit time.Duration) (Topology, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			access, err := b.agent.Access(ctx, b.env.Env, []byte(manualStdin+options))
			if err != nil {
				return Topology{}, err
			}
			return access.Topology(ctx, limit)
		}
		for options, want := range map[string]string{"delay=x": "delay", "login=": "login name"} {
			if _, err := query(options, 0); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: %v", options, err)
			}
		}
		for options, limit := range map[string]time.Duration{"": time.Second, "login_timeout=1": 0} {
			if c, err := query("ip=mute,ZVM1\n"+options, limit); err != nil || c.Forbidden || c.Gap == nil {
				t.Errorf("with a silent address and the limit %v: %+v, %v", limit, c, err)
			}
		}
		b.sim.Fault(t, "function=SSI_Query,do=code,rc=100,rs=16")
		if c, err := query("", 0); err != nil || !c.Forbidden {
			t.Errorf("without the authority for SSI_Query: %+v, %v", c, err)
		}
	})
}
