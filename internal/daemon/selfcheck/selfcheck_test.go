package selfcheck

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

const conf = `<cluster name="c" config_version="4"><clusternodes><clusternode name="a" nodeid="1"/></clusternodes>
<fencedevices><fencedevice name="z" agent="fence_zvmip" passwd="ONE"/></fencedevices></cluster>`

// edited is conf with pairs of old and new texts.
func edited(t *testing.T, pairs ...string) *config.Config {
	t.Helper()
	doc, err := config.Parse(config.Path, []byte(strings.NewReplacer(pairs...).Replace(conf)))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestChecks(t *testing.T) {
	t.Parallel()
	file := func(f File) []finding.Finding { return f.Check("a", edited(t)) }
	disk := func(s Qdiskd, q config.Quorumd) []finding.Finding { return s.Check("a", &q, false) }
	zvm := func(second string, away, down int, broken ...Failure) []finding.Finding {
		return Devices("a", []Device{{Name: "z", Summary: "B " + second, Away: away, Down: down, Broken: broken}})
	}
	second := Qdiskd{DiskStatus: api.DiskStatus{Node: 2, Master: 1, State: "Running"}}
	refused := Failure{"z", "refused", "correct it"}
	plain, watched := config.Quorumd{}, config.Quorumd{Watchdog: "/dev/w"}
	for _, tc := range []struct {
		name string
		got  []finding.Finding
		want string
	}{
		{"the running file", file(File{Conf: edited(t)}), ``},
		{"no file", file(File{Missing: true}), `bad config-not-in-force a: .* is missing.* -> run "cp .*`},
		{"a broken file", file(File{}), `bad config-not-in-force a: .* is not valid -> .*"cp .*correct.*`},
		{"a newer file", file(File{Conf: edited(t, `"4"`, `"5"`)}),
			`.* has version 5, .* -> if nobody .*"cp .*otherwise run "haobox config apply .*" there`},
		{"an older file", file(File{Conf: edited(t, `"4"`, `"3"`)}), `.* is older, version 3 -> run "cp .*`},
		{"an edited file", file(File{Conf: edited(t, "ONE", "TWO")}),
			`.* still has version 4.* -> if nobody .*"cp .*otherwise run "haobox config apply .*" there`},
		{"a disk that votes", disk(Qdiskd{DiskStatus: api.DiskStatus{Vote: true}}, plain), ``},
		{"no qdiskd", disk(Qdiskd{NoStatusReason: "is not running"}, plain),
			`bad qdiskd-not-in-force a: .*qdiskd is not running -> .*start.*`},
		{"no vote", disk(second, plain), `.*is not voting on a: qdiskd is in state Running.*`},
		{"only the master votes", disk(second, config.Quorumd{MasterWins: true}), ``},
		{"a handover", disk(Qdiskd{DiskStatus: api.DiskStatus{Node: 2, State: "Running", Successor: 2}},
			config.Quorumd{MasterWins: true}), ``},
		{"no path", disk(Qdiskd{DiskStatus: api.DiskStatus{Unreachable: true}}, plain), `bad disk-unreachable a: .*`},
		{"a blank disk", disk(Qdiskd{DiskStatus: api.DiskStatus{Vote: true, Erased: true, Label: "Q"}}, plain),
			`bad disk-erased a: .*mkqdisk .* -l Q".*`},
		{"no master",
			disk(Qdiskd{DiskStatus: api.DiskStatus{Node: 2, State: "Running"}}, config.Quorumd{MasterWins: true}),
			`.*is not voting.*`},
		{"a watchdog", disk(Qdiskd{DiskStatus: api.DiskStatus{Vote: true, Watchdog: 15}}, watched), ``},
		{"an idle watchdog", disk(Qdiskd{DiskStatus: api.DiskStatus{Vote: true}}, watched),
			`.*has not armed the watchdog /dev/w -> .*restart.*`},
		{"a watchdog on the embedded engine",
			Qdiskd{DiskStatus: api.DiskStatus{Vote: true}}.Check("a", &watched, true), ``},
		{"old times", disk(Qdiskd{DiskStatus: api.DiskStatus{Vote: true, Pending: []string{"tko"}}}, plain),
			`.*the old tko of.*`},
		{"many differences", Corosync("a", strings.Fields("1 2 3 4 5 6")),
			`bad corosync-differs a: .*: 1; 2; 3; 4; and 2 more -> .*`},
		{"no key", NoKey(edited(t), "/k"), `good no-secret-key : .*`},
		{"all members", zvm("Joined", 0, 0), ``},
		{"events off", zvm("Joined", 0, 0, refused), `bad events-off a: .*z: refused -> correct it; .*`},
		{"events on another node", Devices("a", []Device{{Name: "z", Limited: []Failure{refused}}}),
			`busy events-off a: .*to another node.*`},
		{"a member in maintenance has no events", zvm("Down", 1, 1, refused),
			`busy ssi-member-away z: .*B Down.*`},
		{"the other member has none either", zvm("Down", 1, 1, refused, refused),
			`busy ssi-member-away .*\nbad events-off .*`},
		{"a member has crashed", zvm("Unknown", 1, 0), `bad ssi-member-away z: .*B Unknown.* -> .*SET SSI.*`},
	} {
		var lines []string
		for _, x := range tc.got {
			level, _ := x.Level.MarshalText()
			lines = append(lines, fmt.Sprintf("%s %s %s: %s -> %s", level, x.Kind, x.Object, x.Text, x.Remedy))
		}
		if got := strings.Join(lines, "\n"); !regexp.MustCompile("^" + tc.want + "$").MatchString(got) {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
	}
}

// TestAges: a fault is busy at first, and one that comes back begins again.
func TestAges(t *testing.T) {
	t.Parallel()
	var a Ages
	begin := time.Unix(1797900000, 0).UTC()
	for _, step := range []struct {
		at, since time.Duration
		level     finding.Level
	}{{0, 0, finding.Warning}, {Grace - time.Second, 0, finding.Warning}, {Grace, 0, finding.Bad},
		{time.Minute, 0, finding.Good},
		{time.Hour, time.Hour, finding.Warning}} {
		var r api.NodeReport
		if step.level != finding.Good {
			r.Problems, r.Links = Replaced("a", []string{"luci"}), []api.LinkFault{{Link: 1, Peer: "b"}}
		}
		a.Date(begin.Add(step.at), &r)
		for _, x := range r.Problems {
			if x.Level != step.level || r.Links[0].Level() != step.level || !x.Since.Equal(begin.Add(step.since)) {
				t.Errorf("at %v: %+v", step.at, r)
			}
		}
	}
}

func TestSum(t *testing.T) {
	t.Parallel()
	own := confchange.Sum(edited(t))
	other := edited(t, "\n", "<!-- x -->", `name="a" nodeid="1"`, `nodeid='1'  name="a"`)
	if got := confchange.Sum(other); got != own {
		t.Errorf("the layout changes the sum: %s, %s", own, got)
	}
	if got := confchange.Sum(edited(t, `name="a"`, `name="b"`)); got == own {
		t.Error("another node gives the same sum")
	}
	if got := confchange.Sum(edited(t, "ONE", "TWO")); got == own || got[:len(got)-4] != own[:len(own)-4] {
		t.Errorf("a password must change the last 16 bits and no others: %s, %s", own, got)
	}
}

// TestBoard: a report lasts until its sender leaves or sends another one.
func TestBoard(t *testing.T) {
	t.Parallel()
	var b Board
	var now time.Time
	b.Offer(now, api.NodeReport{})
	one, two := cluster.Member{Node: 1}, cluster.Member{Node: 2}
	says := func(m cluster.Member, text string) cluster.Event {
		return cluster.Message{From: m, Payload: []byte(text)}
	}
	type report struct {
		ID   cluster.NodeID
		Node string
	}
	ofA, ofB := report{ID: 1, Node: "a"}, report{ID: 2, Node: "b"}
	for i, step := range []struct {
		ev   cluster.Event
		send bool
		want []report
	}{
		{cluster.View{Members: []cluster.Member{one, two}, Joined: []cluster.Change{{Member: two}}}, true, nil},
		{says(two, `{"id":7,"node":"b","later":true}`), false, []report{ofB}},
		{says(one, `{"node":"a"}`), false, []report{ofA, ofB}},
		{says(one, `{`), false, []report{ofB}},
		{says(one, `{"node":"`+strings.Repeat("a", maxReport)+`"}`), false, []report{ofB}},
		{says(one, `{"node":"a"}`), false, []report{ofA, ofB}},
		{cluster.View{Members: []cluster.Member{one}}, false, []report{ofA}},
		{cluster.Lost{}, false, nil},
	} {
		send := b.Step(now, step.ev) != nil
		var got []report
		for _, r := range b.Reports(now) {
			got = append(got, report{ID: r.ID, Node: r.Node})
		}
		if diff := cmp.Diff([]any{step.send, step.want}, []any{send, got}); diff != "" {
			t.Errorf("step %d (-want +got)\n%s", i, diff)
		}
	}
}

// FuzzBoard: whatever a member sends can be judged and passed on.
func FuzzBoard(f *testing.F) {
	f.Add([]byte(`{"node":"a","problems":[{"level":"new","kind":"x"}],"links":[{"link":-1,"peer":"a"}]}`))
	f.Fuzz(func(t *testing.T, payload []byte) {
		var b Board
		b.Step(time.Time{}, cluster.Message{Payload: payload})
		all := b.Reports(time.Time{})
		if _, err := json.Marshal(append(statuspage.Reported(all), statuspage.CompareConfigs(all)...)); err != nil {
			t.Error(err)
		}
	})
}
