package config

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func withFenceDevice(t *testing.T, use, device, rest string) *Config {
	t.Helper()
	doc, err := Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="a" nodeid="1"><altname name="a2"/><altname name="a3"/><fence><method name="m">
		<device name="f" `+use+`/></method></fence></clusternode></clusternodes>
		<fencedevices><fencedevice name="f" `+device+`/></fencedevices>`+rest+`</cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return Decode(doc)
}

func TestFenceOptions(t *testing.T) {
	t.Parallel()
	type meaning struct {
		plug, action string
		verify       bool
		limit        time.Duration
	}
	for _, tt := range []struct {
		use, device string
		want        meaning
	}{
		{`port="A"`, `agent="fence_apc"`, meaning{plug: "A"}},
		{`port="A" action="on"`, `agent="fence_apc" plug="B" option=" OFF"`, meaning{plug: "B", action: "off"}},
		{`target="A"`, `agent="/usr/sbin/fence_zvmip"`, meaning{plug: "A"}},
		{`target="0x82"`, `agent="fence_ipmilan"`, meaning{}},
		{`verify="1" agent_limit="5"`, `agent="fence_apc" verify="0" agent_limit="9"`,
			meaning{verify: true, limit: 5 * time.Second}},
		{``, `agent="fence_apc" agent_limit="99999999999"`, meaning{limit: time.Hour}},
		{``, `agent="fence_apc" agent_limit="5m"`, meaning{}},
	} {
		c := withFenceDevice(t, tt.use, tt.device, "")
		o := c.FenceOptions(c.Nodes[0].Devices()[0])
		if got := (meaning{o.Plug(), o.Action(), o.Verify(), o.AgentLimit()}); got != tt.want {
			t.Errorf("%s of %s: got %+v, want %+v", tt.use, tt.device, got, tt.want)
		}
	}
}

// The validator must judge the values that fenced, rgmanager and the agents take.
func TestValidate_ReadsAsTheDaemons(t *testing.T) {
	t.Parallel()
	fs := func(force string) string {
		return `<rm><service name="s"><fs name="f" device="/dev/x" mountpoint="/x" force_unmount="` + force +
			`"/></service></rm>`
	}
	const apc = `agent="fence_apc"`
	for _, tt := range []struct {
		use, device, rest, words string
		want                     bool
	}{
		{`verify="1"`, `agent="fence_sbd" verify="0"`, "", "remove verify", true},
		{`verify="0"`, `agent="fence_sbd" verify="1"`, "", "remove verify", false},
		{`action="off"`, apc + ` option="status"`, "", "does not switch the node off", true},
		{`port="A"`, `agent="fence_zvmip" plug="MUCHTOOLONG"`, "", "no z/VM guest can have the name", true},
		{"", apc, fs("enabled"), "without force_unmount", true},
		{"", apc, fs("y"), "without force_unmount", false},
		{"", apc, `<rm><service name="s" exclusive="true"/></rm>`, "is not exclusive", true},
		{"", apc, `<rm><service name="s" depend_mode="sotf"/></rm>`, "it is treated as hard", true},
	} {
		issues := Validate(withFenceDevice(t, tt.use, tt.device, tt.rest).Doc, Options{}).Issues
		says := func(i Issue) bool { return strings.Contains(i.Text, tt.words) }
		if slices.ContainsFunc(issues, says) != tt.want {
			t.Errorf("%s of %s %s: %q is there: %v", tt.use, tt.device, tt.rest, tt.words, !tt.want)
		}
	}
}

func TestNode_NamesOfAllRings(t *testing.T) {
	t.Parallel()
	if got := withFenceDevice(t, "", "", "").Nodes[0].Names(); !slices.Equal(got, []string{"a", "a2", "a3"}) {
		t.Errorf("got %v", got)
	}
}
