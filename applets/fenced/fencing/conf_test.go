package fencing

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

func TestConfigOf(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf",
		[]byte(`<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/><totem token="3000"/>
<fence_daemon post_join_delay="20" post_fail_delay="2" override_time="5" retry_max="90"
 fence_race_delay="9" skip_undefined="1" clean_start="1"/>
<clusternodes><clusternode name="B" nodeid="2"><fence delay="4"><method name="m"/></fence>
<unfence><device name="d"/></unfence></clusternode>
<clusternode name="A" nodeid="1"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	want := Config{
		Nodes: []Node{{ID: 1, Name: "A", Votes: 1},
			{ID: 2, Name: "B", Delay: 4 * time.Second, HasMethods: true, Votes: 1}},
		TwoNode: true, Quorum: 2, PostJoinDelay: 20 * time.Second, PostFailDelay: 2 * time.Second, CleanStart: true,
		SkipUndefined: true,
		OverrideTime:  5 * time.Second, RetryMax: 90 * time.Second, CheckDelay: 5 * time.Second, Race: RaceServices,
		RaceDelay: 9 * time.Second,
		Tolerance: 3 * time.Second,
		Token:     3 * time.Second, OffTime: 5 * time.Second, PauseLimit: 3 * time.Second, Unfence: true,
		Events: true, Prove: true,
	}
	conf := config.Decode(doc)
	want.Nodes[0].Fingerprint = Fingerprint(conf, conf.Node("A"))
	want.Nodes[1].Fingerprint = Fingerprint(conf, conf.Node("B"))
	if diff := cmp.Diff(want, ConfigOf(conf, 2)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if ConfigOf(config.Decode(doc), 1).Unfence {
		t.Error("node 1 has no unfence devices")
	}
}

// TestConfigOf_QuorumDisk: with a quorum disk quorum can be lost unheard sooner.
func TestConfigOf_QuorumDisk(t *testing.T) {
	t.Parallel()
	for disk, want := range map[string]time.Duration{
		"":                                       10 * time.Second,
		`<quorumd label="q"/>`:                   time.Second,
		`<quorumd label="q" interval="2"/>`:      2 * time.Second,
		`<quorumd label="q" interval="999999"/>`: 10 * time.Second,
	} {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1">`+disk+`</cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		if got := ConfigOf(config.Decode(doc), 1).PauseLimit; got != want {
			t.Errorf("%s: %v, want %v", disk, got, want)
		}
	}
}

// TestConfig_Defaults: a time that is zero has its default. No pause is longer than retry_max, and none shorter than
// override_time.
func TestConfig_Defaults(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, tc := range []struct{ given, want Config }{
		{Config{},
			Config{
				OverrideTime: 3 * s, RetryMax: 30 * s, CheckDelay: 5 * s, Token: 10 * s, OffTime: 5 * s,
				Tolerance:  10 * s,
				PauseLimit: 10 * s,
			}},
		{Config{OverrideTime: 9 * s, RetryMax: s, CheckDelay: s, Token: s, OffTime: s, PauseLimit: 2 * s},
			Config{OverrideTime: 9 * s, RetryMax: 9 * s, CheckDelay: s, Token: s, OffTime: s, PauseLimit: s,
				Tolerance: s}},
	} {
		if diff := cmp.Diff(tc.want, tc.given.withDefaults()); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
	}
}

// TestConfig_OwnNodes: the core sorts a copy of the caller's list.
func TestConfig_OwnNodes(t *testing.T) {
	t.Parallel()
	given := Config{Nodes: []Node{{ID: 2}, {ID: 1}}}
	if got := given.withDefaults(); got.Nodes[0].ID != 1 || given.Nodes[0].ID != 2 {
		t.Errorf("%v became %v", given.Nodes, got.Nodes)
	}
}

func TestWords(t *testing.T) {
	t.Parallel()
	for r := RaceNone; r <= RaceQdisk; r++ {
		if got, ok := ParseRace(r.String()); !ok || got != r {
			t.Errorf("%s gives %v", r, got)
		}
	}
	if _, ok := ParseRace("both"); ok {
		t.Error("both is a policy")
	}
	for c, want := range map[api.FenceCode]string{0: "error unknown", api.CodeSuccess: "success",
		api.CodeConfigDevice: "error config device",
		api.CodeStatusError:  "status error", 16: "error unknown"} {
		if got := c.String(); got != want {
			t.Errorf("code %d is %q, want %q", c, got, want)
		}
	}
	if got := api.PhaseMessages.String() + " " + api.HowExternal.String() + " " +
		api.ReasonProcess.String(); got != "messages external fence daemon failed" {
		t.Error(got)
	}
}

// TestConfigOf_Hosts: only a guest has methods that count as a proof when its host has failed.
func TestConfigOf_Hosts(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="guest" nodeid="1"><fence><method name="vm"><device name="z"/></method>
<method name="disk"><device name="d"/></method></fence></clusternode>
<clusternode name="metal" nodeid="2"><fence><method name="disk"><device name="d"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="z" agent="fence_zvmip" ipaddr="vm1"/>
<fencedevice name="d" agent="fence_scsi"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	n := ConfigOf(config.Decode(doc), 1).Nodes
	if n[0].Hypervisor != config.ZVM || !n[0].NeedsPassword || n[1].NeedsPassword {
		t.Errorf("%+v", n)
	}
}

// TestConfigOf_Devices: a node has the devices of all its methods, so that each of them is monitored.
func TestConfigOf_Devices(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n" nodeid="1"><fence><method name="power"><device name="a"/><device name="b"/></method>
<method name="disk"><device name="c"/></method></fence></clusternode></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"a", "b", "c"}, ConfigOf(config.Decode(doc), 1).Nodes[0].Devices); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
