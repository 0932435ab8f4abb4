package status

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

func twoNodes(t *testing.T) *config.Config {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="z" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestTimeline_KeepsTheCause(t *testing.T) {
	t.Parallel()
	conf := twoNodes(t)
	moves := slices.Repeat([]api.Decision{{Time: time.Unix(2, 0), Service: "s"}}, 1000)
	if all := Timeline([]Mark{lossMark(time.Unix(1, 0), "b", conf)}, nil, moves,
		conf); len(all) > MaxMarks || all[0].Kind != Lost {
		t.Errorf("%d events, the first is %+v", len(all), all[0])
	}
}

func TestBest(t *testing.T) {
	t.Parallel()
	status := func(node string, quorate bool, ring uint64) *Status {
		return &Status{Node: node, Member: ring > 0, Ring: ring, Page: statuspage.Page{Quorate: quorate}}
	}
	if got := Best([]*Status{nil, status("stopped", false, 0), status("frozen", true, 4), status("survivor", true, 8),
		status("cut off", false, 12)}); got.Node != "survivor" {
		t.Errorf("believed %q", got.Node)
	}
}

func TestTimeline_Order(t *testing.T) {
	t.Parallel()
	conf := twoNodes(t)
	at := time.UnixMilli
	op := func(start, end int64, ok bool) api.Event {
		return api.FenceOp{
			Name: "b", Master: 1, How: api.HowAgent, Reason: api.ReasonNode, Start: at(start),
			End: at(end), OK: ok,
		}.Event(conf)
	}
	for name, tc := range map[string]struct {
		seen    []Mark
		ops     []api.Event
		started int64
		want    string
	}{
		"post_fail_delay": {[]Mark{lossMark(at(100), "b", conf)}, []api.Event{op(5100, 6100, true)}, 6200,
			"lost 100, fencing 5100, fenced 6100, started 6200"},
		"ricci noticed late": {[]Mark{lossMark(at(190), "b", conf)}, []api.Event{op(100, 150, true)}, 170,
			"lost 100, fencing 100, fenced 150, started 170"},
		"seen by the victim": {nil, []api.Event{op(100, 1500, true)}, 1000,
			"lost 100, fencing 100, fenced 1500, started 1999"},
		"a second attempt": {nil, []api.Event{op(1, 2, false), op(9001, 9002, true)}, 9003,
			"lost 1, fencing 1, fence-failed 2, fencing 9001, fenced 9002, started 9003"},
		"two crashes": {nil, []api.Event{op(1, 2, true), op(9001, 9002, true)}, 3,
			"lost 1, fencing 1, fenced 2, started 3, lost 9001, fencing 9001, fenced 9002"},
	} {
		var got []string
		for _, e := range Timeline(tc.seen, tc.ops,
			[]api.Decision{{Time: at(tc.started), From: "starting", To: "started"}}, conf) {
			got = append(got, fmt.Sprint(e.Kind, " ", e.Time.UnixMilli()))
		}
		if diff := cmp.Diff(tc.want, strings.Join(got, ", ")); diff != "" {
			t.Errorf("%s (-want +got)\n%s", name, diff)
		}
	}
}

// An outage has one beginning and one end, although the service is pending in between.
func TestObserve_Outage(t *testing.T) {
	t.Parallel()
	var marks []Mark
	var was *Status
	for i, state := range []api.HealthState{"passing", "failing", "pending", "failing", "", "passing"} {
		is := &Status{}
		is.Services = []statuspage.ServiceRow{{Name: "web", Health: statuspage.Serving{State: state}}}
		marks, was = Observe(marks, time.Unix(int64(i), 0), was, is, nil), is
	}
	if len(marks) != 2 || marks[0].Level != finding.Bad || marks[1].Why != "it was unhealthy for 4 s" {
		t.Errorf("got %+v", marks)
	}
}

func TestMarks_NameRequestsAsTheCommandsDo(t *testing.T) {
	t.Parallel()
	d := api.Decision{
		Service: "service:web", From: "started", To: "started", Cause: api.RequestCause("unfreeze", "ann"),
		Why: "asked to unfreeze",
	}
	if got := Reason(d); got != "thaw requested by ann: asked to thaw" {
		t.Errorf("the reason is %q", got)
	}
	if got := decisionMarks([]api.Decision{d}, nil, nil)[0].Text; got != "web: asked to thaw" {
		t.Errorf("the mark is %q", got)
	}
}
