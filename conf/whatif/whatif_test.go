package whatif_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// stretched returns a cluster with a node for each word of places. A capital is the node's site, and what follows is
// its z/VM system. second is the agent of a second fence method, or "".
func stretched(t *testing.T, places, arbiter, second string) whatif.Cluster {
	t.Helper()
	text := `<cluster name="c" config_version="1">` + arbiter + `<clusternodes>`
	for i, place := range strings.Fields(places) {
		host := strings.TrimLeft(place, "ABC")
		text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence>
<method name="first"><device name="z" ipaddr=%q/></method>`, i+1, host)
		if second != "" {
			text += `<method name="second"><device name="other"/></method>`
		}
		text += "</fence>"
		if host != place {
			text += `<attribute name="site" value="` + place[:1] + `"/>`
		}
		text += "</clusternode>"
	}
	doc, err := config.Parse("cluster.conf", []byte(text+`</clusternodes><fencedevices>
<fencedevice name="z" agent="fence_zvmip"/><fencedevice name="other" agent="`+second+`"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return whatif.Cluster{Layout: config.Decode(doc).Layout(), States: map[string]whatif.State{}}
}

const (
	twoNode, diskAtC, diskAtA = `<cman two_node="1"/>`, `<quorumd site="C"/>`, `<quorumd site="A"/>`
	byDisk, byHMC, bySCSI     = "fence_qdisk", "fence_ibmz_host", "fence_scsi"
)

type change = func(*whatif.Cluster)

func state(node string, s whatif.State) change { return func(c *whatif.Cluster) { c.States[node] = s } }

// tiedTo gives the cluster a master, and a service that only one node may run.
func tiedTo(node, master string) change {
	return func(c *whatif.Cluster) {
		c.Master = master
		c.Schedule = func(d whatif.Departure) (f whatif.Forecast) {
			if strings.Contains(d.String(), node) {
				f.Gaps = []whatif.Gap{{Topic: whatif.OfService, Text: "web needs " + node}}
			}
			return f
		}
	}
}

func TestAsk_Disasters(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	for _, tc := range []struct {
		name, places, arbiter, second string
		change                        change
	}{
		{"a disk at a third place", "Ax Ax By By", diskAtC, byDisk, nil},
		{"a disk somewhere", "x y", `<quorumd/>`, byDisk, nil},
		{"a disk in a site of two systems", "Ax Aw By By", diskAtA, byDisk, nil},
		{"only fencing needs that disk", "Ax By By", `<quorumd site="A" votes="0"/>`, byDisk, nil},
		{"a disk with too few votes", "Ax Ax By By", `<quorumd site="C" votes="0"/>`, byDisk, nil},
		{"a disk that does not fence", "Ax By", diskAtC, "", nil},
		{"n4 has no path", "Ax Ax By By", diskAtC, byDisk, state("n4", whatif.State{NoArbiter: true})},
		{"n2 has no pledge", "Ax Ax By", diskAtC, byDisk, state("n2", whatif.State{Unproven: []string{"second"}})},
		{"site A is down", "Ax By By", diskAtC, byDisk, state("n1", whatif.State{Offline: true})},
		{"the master is in the small site", "Ax Ax By", diskAtC, byDisk, tiedTo("n3", "n3")},
		{"the master is unknown", "Ax Ax By", diskAtC, byDisk, tiedTo("n1", "")},
		{"heuristics", "Ax By", `<quorumd site="C"><heuristic program="p"/></quorumd>`, byDisk, tiedTo("n1", "n1")},
		{"a quorum device and the HMC", "Ax By", `<qdevice host="q"/>`, byHMC, nil},
		{"a tie breaker", "Ax By", `<qdevice host="q" site="C" tie_breaker="highest"/>`, bySCSI, nil},
		{"ffsplit needs half", "Ax By By By", `<qdevice host="q" site="C" votes="3"/>`, bySCSI, nil},
		{"lms does not", "Ax By By", `<qdevice host="q" site="C" algorithm="lms"/>`, bySCSI, nil},
		{"two_node", "Ax By", twoNode, bySCSI, nil},
		{"a power switch in each site", "Ax By", twoNode, "fence_apc", nil},
		{"three sites", "Ax By Cz", "", bySCSI, nil},
		{"an SSI cluster across the sites", "Ax,y Bx,y", twoNode, "", nil},
		{"one in each site", "Ax,y Bv,w", twoNode, "", nil},
	} {
		c := stretched(t, tc.places, tc.arbiter, tc.second)
		if tc.change != nil {
			tc.change(&c)
		}
		var answers []whatif.Answer
		for _, e := range c.Disasters() {
			answers = append(answers, whatif.Ask(c, e))
		}
		fmt.Fprintf(&got, "# %s (%s)\n", tc.name, tc.places)
		for _, a := range whatif.Merge(answers) {
			fmt.Fprintln(&got, a.Sentence())
		}
	}
	goldentest.Compare(t, "testdata/disasters.golden", got.String())
}

func TestAsk_Nodes(t *testing.T) {
	t.Parallel()
	c := stretched(t, "x y z", "", byHMC)
	c.States["n3"] = whatif.State{Unproven: []string{"first"}}
	type outcome struct {
		survivors  string
		fencings   []whatif.Fencing
		departures []string
		why        string
	}
	fencesN1 := []whatif.Fencing{{Node: "n1", Method: "first", Agent: "fence_zvmip"}}
	for event, want := range map[string]outcome{
		"node n1": {survivors: "n2 n3", fencings: fencesN1, departures: []string{"node n1"}},
		"node n3": {
			survivors: "n1 n2", departures: []string{"node n3"}, why: "the fence method first of n3 is not proven",
		},
		"node n9":       {survivors: "n1 n2 n3", why: "it is not online"},
		"split n2 n3":   {survivors: "n2 n3", fencings: fencesN1, departures: []string{"node n1"}},
		"leave n3":      {survivors: "n1 n2", departures: []string{"leave n3"}},
		"leave n1 n2":   {why: "the others have only 1 of the 2 votes for quorum"},
		"standby n1 n2": {survivors: "n1 n2 n3", departures: []string{"standby n1 n2"}},
	} {
		words := strings.Fields(event)
		e := whatif.Event{Kind: whatif.Kind(words[0]), Nodes: words[1:]}
		a := whatif.Ask(c, e)
		got := outcome{survivors: strings.Join(a.Survivors, " "), fencings: a.Fencings, why: a.Why()}
		for _, d := range whatif.Departures(c, e, e) {
			got.departures = append(got.departures, d.String())
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, want %+v", event, got, want)
		}
	}
}

func TestAsk_StandbyCaution(t *testing.T) {
	t.Parallel()
	standby, offline := whatif.State{Standby: true}, whatif.State{Offline: true}
	for _, tc := range []struct {
		name, places, arbiter string
		states                map[string]whatif.State
		// want names the nodes of the caution about a standby of n1.
		want string
	}{
		{"one of three", "x y z", "", nil, ""},
		{"one of a pair", "x y", twoNode, nil, ""},
		{"both of a pair", "x y", twoNode, map[string]whatif.State{"n2": standby}, ""},
		{"two of three", "x y z", "", map[string]whatif.State{"n3": standby}, "n1 and n3"},
		{"two of three with a disk", "x y z", diskAtC, map[string]whatif.State{"n3": standby}, ""},
		{"two of five", "x y z x y", "", map[string]whatif.State{"n3": standby}, ""},
		{"one is missing", "x y z", "", map[string]whatif.State{"n3": offline}, "n1"},
		{"no quorum anyway", "x y z x", "", map[string]whatif.State{"n3": offline, "n4": offline}, ""},
	} {
		c := stretched(t, tc.places, tc.arbiter, "")
		c.States = tc.states
		caution := whatif.Ask(c, whatif.Event{Kind: whatif.Standby, Nodes: []string{"n1"}}).Caution
		if got, _, _ := strings.Cut(strings.TrimPrefix(caution, "shutting down "), " would"); got != tc.want {
			t.Errorf("%s: got %q, want a caution about %q", tc.name, caution, tc.want)
		}
	}
}
