package method

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
)

// TestSeen: an agent is spared the look-up only for a guest that a proof of this configuration has seen on.
func TestSeen(t *testing.T) {
	t.Parallel()
	const node = `<fence><method name="a"><device name="d" port="one"/></method>` +
		`<method name="b"><device name="d" port="two"/></method></fence>`
	c := conf(t, node, `<fencedevice name="d" agent="fence_zvmip" ipaddr="a"/>`)
	other := conf(t, node, `<fencedevice name="d" agent="fence_zvmip" ipaddr="b"/>`)
	seen := func(second api.FenceCode, runs bool) []Guest {
		entries := []fencing.DeviceResult{{Code: api.CodeStatusOn}, {Method: 1, Code: second}}
		proof := ProofOfStatus(c, &c.Nodes[0], entries, runs)
		if stale := SeenBy(other, &other.Nodes[0], proof); stale != nil {
			t.Errorf("a proof of another system has seen %v", stale)
		}
		return SeenBy(c, &c.Nodes[0], proof)
	}
	for want, all := range map[string][]Options{
		"1 1":                 {{}},
		"0 0":                 {{Seen: seen(api.CodeStatusOn, true)}},
		"device device":       {{Running: true}},
		"addresses addresses": {{Running: true, Brief: true}},
		"0 1": {
			{Seen: seen(api.CodeStatusOff, true)}, {Seen: seen(api.CodeStatusOff, false)},
			{Seen: seen(api.CodeStatusError, true)},
		},
	} {
		for _, opt := range all {
			asked, _, _ := play(t, c, ModeStatus, opt, func(s Start) Ended { return Ended{ID: s.ID} })
			var values []string
			for _, args := range asked {
				values = append(values, strings.Fields(args[strings.LastIndex(args, "verify_plug=")+12:])[0])
			}
			if got := strings.Join(values, " "); got != want {
				t.Errorf("%+v: verify_plug is %s, want %s", opt, got, want)
			}
		}
	}
}

// TestSeen_OtherAgents: they do not know the argument, and may refuse it.
func TestSeen_OtherAgents(t *testing.T) {
	t.Parallel()
	asked, _, _ := play(t, methods(t, "a"), ModeStatus, Options{Running: true}, func(Start) Ended { return Ended{} })
	if strings.Contains(asked[0], "verify_plug") {
		t.Error(asked[0])
	}
}
