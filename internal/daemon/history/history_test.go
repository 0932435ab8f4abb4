package history

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const sample = `<cluster name="z" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/>
<clusternode name="b" nodeid="2"><fence><method name="dump"><device name="k"/></method>
<method name="power"><device name="zvm" port="B"/></method></fence></clusternode>
<clusternode name="c" nodeid="3"/></clusternodes>
<fencedevices><fencedevice name="k" agent="fence_kdump"/>
<fencedevice name="zvm" agent="fence_zvmip"/></fencedevices></cluster>`

var conf = func() *config.Config {
	doc, err := config.Parse("cluster.conf", []byte(sample))
	if err != nil {
		panic(err)
	}
	return config.Decode(doc)
}()

// at is a time in seconds after 03:00.
func at(seconds int) time.Time { return time.Date(2026, 1, 1, 3, 0, seconds, 0, time.UTC) }

func decided(service string, second int, why string) api.Event {
	return api.Decision{Service: service, Serial: uint64(second), Time: at(second), Why: why}.Event(at(second).Unix())
}

func saw(second int, what api.EventKind, node, by, detail string) api.Event {
	e := api.Event{
		Time: at(second), Kind: what, Node: node, By: by, ID: fmt.Sprint(second), Detail: detail,
		Instance: uint32(second / 10),
	}
	if what == api.EventLost {
		e.LastHeardAt = at(second - 12)
	}
	return e
}

// op is an attempt of a to fence b, which takes a second. change may be nil.
func op(second int, ok bool, change func(*api.FenceOp)) api.Event {
	o := api.FenceOp{Node: 2, Name: "b", Master: 1, OK: ok, How: api.HowAgent, Method: 1,
		Agent: "fence_zvmip", Attempts: 1,
		Start: at(second), End: at(second + 1), Reason: api.ReasonNode, Code: api.CodeAgent}
	if change != nil {
		change(&o)
	}
	return o.Event(conf)
}

// save does to a file what the daemon does.
func save(l *Log, file []byte) []byte {
	text, whole := l.Unsaved()
	if whole {
		return text
	}
	return append(file, text...)
}

// TestLog_Bounds: what happens all night pushes out nothing but its like, in memory and on disk.
func TestLog_Bounds(t *testing.T) {
	t.Parallel()
	var l Log
	var file []byte
	rare := []api.Event{decided("service:db", 0, "once"), saw(1, api.EventLost, "b", "a", ""), op(2, true, nil)}
	l.Add(rare...)
	long := strings.Repeat("x", 8000)
	for i := 10; i < 10+perSubject+50; i++ {
		l.Add(op(i, false, nil))
		for s := range 4 {
			l.Add(decided(fmt.Sprint("service:flaps", s), i, long))
		}
		file = save(&l, file)
		if len(file) > MaxFile || l.size > maxSize {
			t.Fatalf("after %d rounds the file has %d bytes, and the log %d", i, len(file), l.size)
		}
	}
	var again Log
	if damaged := again.Load(file); damaged > 0 {
		t.Errorf("%d lines are damaged", damaged)
	}
	for _, l := range []*Log{&l, &again} {
		if diff := cmp.Diff(rare, l.Events(api.EventQuery{})[:len(rare)]); diff != "" {
			t.Errorf("the rare events (-want +got)\n%s", diff)
		}
		failed := l.Events(api.EventQuery{Kind: api.EventFenceFailed})
		flaps := l.Events(api.EventQuery{Service: "service:flaps0"})
		if newest := at(9 + perSubject + 50); len(failed) != perSubject || !failed[perSubject-1].Time.Equal(newest) ||
			len(flaps) < 50 || !flaps[len(flaps)-1].Time.Equal(newest) {
			t.Errorf("%d failures and %d decisions are left, or not the newest", len(failed), len(flaps))
		}
	}
}

func TestLog_OneRecordOfEachEvent(t *testing.T) {
	t.Parallel()
	loss := saw(5, api.EventLost, "b", "a", "")
	later, otherLife := loss, loss
	later.By, later.Time, otherLife.Time = "c", at(6), at(500)
	exact := decided("web", 7, "")
	exact.Decision.Time = at(7).Add(time.Millisecond)
	more := op(8, false, func(o *api.FenceOp) { o.Attempts = 3 })
	all := []api.Event{later, loss, otherLife, decided("web", 7, ""), exact, op(8, false, nil), more}
	for range 2 {
		var l Log
		l.Add(all...)
		if diff := cmp.Diff([]api.Event{loss, exact, more, otherLife}, l.Events(api.EventQuery{})); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		l.Unsaved()
		l.Add(all...)
		if text, _ := l.Unsaved(); text != nil {
			t.Errorf("what it has is written again: %s", text)
		}
		slices.Reverse(all)
	}
}

// TestLog_Damage: a file that is cut or garbled anywhere loses the lines there, and is whole after the next write.
func TestLog_Damage(t *testing.T) {
	t.Parallel()
	events := []api.Event{saw(1, api.EventJoined, "b", "a", ""), saw(2, api.EventLeft, "b", "a", ""),
		saw(3, api.EventJoined, "b", "a", "")}
	good, news := encode(events...), saw(4, api.EventLeft, "b", "a", "")
	for i := range good {
		line, garbled := bytes.Count(good[:i], []byte("\n")), slices.Clone(good)
		garbled[i] ^= 4
		lost := 1
		if good[i] == '\n' {
			lost = 2
		}
		for file, left := range map[string][]api.Event{
			string(good[:i]): events[:line],
			string(garbled):  slices.Concat(events[:line], events[min(line+lost, len(events)):]),
		} {
			var l, again Log
			l.Load([]byte(file))
			l.Add(news)
			damaged := again.Load(save(&l, []byte(file)))
			if got := again.Events(api.EventQuery{}); damaged > 0 ||
				!reflect.DeepEqual(got, append(slices.Clone(left), news)) {
				t.Fatalf("byte %d of %q: %d lines are damaged, and left are %v", i, file, damaged, got)
			}
		}
	}
}

// FuzzLoad: garbage between two lines costs neither, and whatever is read can be told.
func FuzzLoad(f *testing.F) {
	f.Add(encode(op(1, true, nil), decided("web", 2, "x"), saw(3, api.EventLost, "b", "a", "")))
	f.Add([]byte("\x00\x00\x00"))
	f.Add([]byte(`{"kind":"fenced","node":"b"}`))
	f.Fuzz(func(t *testing.T, garbage []byte) {
		first, last := saw(1, api.EventJoined, "first", "a", ""), saw(2, api.EventJoined, "last", "a", "")
		var l Log
		l.Load(
			slices.Concat(encode(first), garbage, []byte("\n"), sumOf(garbage), garbage, []byte("\n"), encode(last)))
		if len(l.Events(api.EventQuery{Node: "first"})) == 0 || len(l.Events(api.EventQuery{Node: "last"})) == 0 {
			t.Error("a good line is lost")
		}
		x := Exchange{Log: &l}
		x.Step(cluster.View{Members: []cluster.Member{{}, {Node: 1}}, Joined: make([]cluster.Change, 1)})
		x.Step(cluster.Message{From: cluster.Member{Node: 1}, Payload: garbage})
		Narrate("b", l.Events(api.EventQuery{}))
		Decisions(l.Events(api.EventQuery{}), nil)
	})
}

func TestExchange(t *testing.T) {
	t.Parallel()
	common, night, alone := decided("web", 1, ""), op(2, true, nil), saw(3, api.EventLost, "c", "b", "")
	for name, silent := range map[string]int{"all answer": 0, "one never answers, and leaves": 1} {
		var all []*Exchange
		view := cluster.View{Joined: make([]cluster.Change, 1)}
		for i, events := range [][]api.Event{{common}, {common, night}, {common, night, alone}, nil} {
			x := &Exchange{Self: cluster.Member{Node: cluster.NodeID(i + 1)}, Log: &Log{}}
			x.Log.Add(events...)
			all, view.Members = append(all, x), append(view.Members, x.Self)
		}
		sent := 0
		deliver := func(ev cluster.Event) {
			for queue := []cluster.Event{ev}; len(queue) > 0; queue = queue[1:] {
				for _, x := range all {
					for _, m := range x.Step(queue[0]) {
						queue = append(queue, cluster.Message{From: x.Self, Payload: m})
						if m[0] == msgEvents {
							sent += bytes.Count(m, []byte("\n"))
						}
					}
				}
			}
		}
		all = all[:len(all)-silent]
		deliver(view)
		deliver(cluster.View{Members: view.Members[:len(all)]})
		deliver(cluster.Message{Payload: RoundMessage()})
		for _, x := range all {
			if diff := cmp.Diff([]api.Event{common, night, alone}, x.Log.Events(api.EventQuery{})); diff != "" {
				t.Errorf("%s: node %d (-want +got)\n%s", name, x.Self.Node, diff)
			}
		}
		if sent != 3-silent {
			t.Errorf("%s: %d events were sent, want each that is lacked once", name, sent)
		}
	}
}

func TestDecisions(t *testing.T) {
	t.Parallel()
	old, apart := decided("web", 1, "old"), decided("web", 6, "apart")
	live := []api.Event{decided("web", 5, "first"), decided("web", 4, "second"), decided("web", 9, "third")}
	var got []string
	for _, d := range Decisions([]api.Event{old, live[1], live[0], apart}, live) {
		got = append(got, d.Why)
	}
	if diff := cmp.Diff([]string{"old", "first", "second", "apart", "third"}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestNarrate(t *testing.T) {
	t.Parallel()
	b := func(second int, what api.EventKind) api.Event { return saw(second, what, "b", "a", "") }
	moved := func(second int, service, to string) api.Event {
		return api.Event{Time: at(second), Kind: api.EventMoved, Node: "b", Service: "service:" + service, To: to}
	}
	how := func(h api.FenceHow) func(*api.FenceOp) {
		return func(o *api.FenceOp) { o.How, o.Agent = h, "" }
	}
	for name, tc := range map[string]struct {
		events []api.Event
		want   string
	}{
		"a hang": {[]api.Event{b(0, api.EventJoined), b(30, api.EventLost),
			op(31, false, func(o *api.FenceOp) { o.Attempts = 2 }),
			op(35, false, func(o *api.FenceOp) { o.Detail = "no route" }), op(40, true, nil), moved(42, "web", "a"),
			moved(43, "db", "c"),
			moved(44, "nfs", "a"), b(80, api.EventJoined), b(82, api.EventJoined)}, `
00:00 joined the cluster
00:18 last heard at about this time
00:30 token lost: a lost contact with it
00:31 a could not fence it with method power, device zvm (fence_zvmip), 3 attempts in 5.0 s: no route
00:41 fenced by a in 1.0 s with method power, device zvm (fence_zvmip); ` +
			`the earlier methods failed; 3 attempts had failed
00:42 web, nfs moved to a
00:43 db moved to c
01:22 back in the cluster after 64 s`},
		"a false report, and a logoff": {[]api.Event{saw(1, api.EventReported, "b", "z/VM", "panic"),
			saw(2, api.EventRefuted, "b", "z/VM", ""),
			saw(17, api.EventReported, "b", "z/VM", "logoff"), b(30, api.EventLost),
			op(31, true, how(api.HowOverride))}, `
00:01 z/VM reported: panic
00:02 it still answered, so the report of z/VM was ignored
00:16 last heard at about this time
00:17 z/VM reported: logoff
00:30 token lost: a lost contact with it
00:32 fenced by hand: an administrator on a confirmed that it is off`},
		"a leave, a restart and a " +
			"power loss": {[]api.Event{b(1, api.EventLeft), b(5, api.EventJoined), moved(6, "web", "b"),
			b(7, api.EventDaemonEnded), b(8, api.EventJoined), b(50, api.EventJoined)}, `
00:01 left the cluster cleanly, so it was not fenced
00:05 back in the cluster after 4.0 s
00:06 web started again on b
00:07 its fenced daemon was restarted or crashed
00:08 its fenced daemon is back after 1.0 s
00:50 joined the cluster again; no node has recorded when or why it left`},
		"it wins a split": {[]api.Event{b(30, api.EventLost),
			op(31, true, func(o *api.FenceOp) { o.Node, o.Name, o.Master = 1, "a", 2 })}, `
00:30 a lost contact with it, and was fenced itself`},
		"two sides lose it, and rejoin": {[]api.Event{b(30, api.EventLost), saw(31, api.EventLost, "b", "c", ""),
			saw(40, api.EventJoined, "b", "a", api.AfterSplit), saw(90, api.EventJoined, "b", "c", api.AfterSplit)}, `
00:18 last heard at about this time
00:30 token lost: a lost contact with it
00:31 token lost: c lost contact with it
00:40 back in the cluster after 22.0 s`},
		"it stays off at a start": {[]api.Event{
			op(1, true, func(o *api.FenceOp) { o.Reason, o.Code = api.ReasonStartup, api.CodeStatusOff })}, `
00:02 a found it off with method power, device zvm (fence_zvmip); it had not been seen since the cluster started`},
	} {
		got := ""
		for _, l := range Narrate("b", tc.events) {
			got += "\n" + l.Time.Format("04:05 ") + l.Text
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

func TestFailuresBegan(t *testing.T) {
	t.Parallel()
	var l Log
	// An unrelated failure at 100, one at 500 that lasts, and a move at 900.
	for second, from := range map[int]string{0: "stopped", 100: "started", 101: "recovering", 500: "started",
		501: "recovering", 505: "started", 560: "stopped", 900: "started"} {
		e := decided("service:web", second, "")
		e.Decision.From = from
		l.Add(e)
	}
	got := l.FailuresBegan("service:web", api.Failures{Since: at(100), Last: at(560)}, 20*time.Second)
	if !got.Equal(at(500)) {
		t.Errorf("got %v", got)
	}
}
