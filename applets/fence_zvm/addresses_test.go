package zvm

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
)

// TestAddresses_AgreeWithOff: the test of a device passes exactly if the guest could be fenced after a logoff.
func TestAddresses_AgreeWithOff(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		state   zvmsim.MemberState
		options string
		works   bool
	}{
		{zvmsim.MemberUp, "", true},
		{zvmsim.MemberNoService, "", false},
		{zvmsim.MemberHung, "", false},
		{zvmsim.MemberCrashed, "", false},
		{zvmsim.MemberDown, "", true},
		{zvmsim.MemberDown, "ssi_unreachable=fail\n", false},
		{zvmsim.MemberNoService, "ssi_unreachable=ignore\n", true},
	} {
		for _, test := range []string{"device", "addresses"} {
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t, zvmtest.TwoMembers())
				b.sim.Do(zvmsim.SetMember{Member: "ZVM2", State: tc.state})
				options := manualStdin + "ipaddr=ZVM1,ZVM2\n" + tc.options
				if b.stdin(options+"action=status\n") != 0 {
					t.Errorf("%+v: a plain status fails: %s", tc, b.env.Stderr)
				}
				passed := b.stdin(options+"action=status\nverify_plug="+test+"\n") == 0
				said := b.env.Stderr.String()
				named := strings.Contains(said, "one of its addresses fails") && strings.Contains(said, "ZVM2")
				if passed != tc.works || !passed && !named {
					t.Errorf("%+v: the test %s has passed: %v: %s", tc, test, passed, said)
				}
				if n := b.sim.Requests(smapi.SSIQuery); n > 0 && test == "addresses" && tc.state == zvmsim.MemberUp {
					t.Errorf("a routine test has called SSI_Query %d times", n)
				}
				b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
				time.Sleep(time.Minute)
				if fenced := b.stdin(options+"action=off\n") == 0; fenced != tc.works {
					t.Errorf("%+v: fenced: %v: %s", tc, fenced, b.env.Stderr)
				}
			})
		}
	}
}
