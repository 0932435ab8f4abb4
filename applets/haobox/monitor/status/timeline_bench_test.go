package status

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/why"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// weeksOfReboots returns the histories of 16 nodes with 100 services, which have some rolling reboots each week.
func weeksOfReboots(weeks, perWeek int) (fenced, rgmanager *history.Log) {
	fenced, rgmanager = new(history.Log), new(history.Log)
	now := time.Unix(1_700_000_000, 0)
	next := func(e api.Event) api.Event {
		now = now.Add(1500 * time.Millisecond)
		e.Time, e.ID = now, fmt.Sprint(now.UnixNano())
		if e.Decision != nil {
			e.Decision.Time = now
		}
		return e
	}
	for range weeks * perWeek {
		now = now.Add(7 * 24 * time.Hour / time.Duration(perWeek))
		for n := range 16 {
			node, other := fmt.Sprint("node", n), fmt.Sprint("node", (n+1)%16)
			request := func(action api.Action) {
				fenced.Add(next(api.Event{Kind: api.EventRequested, Node: node,
					Origin: api.Origin{Cause: api.CauseRequest, Action: action, By: "root on node0", Node: node}}))
			}
			request(api.ActionStandby)
			o := api.Origin{Cause: api.CauseStandby, Node: node}
			for s := n; s < 100; s += 16 {
				service := fmt.Sprint("service:s", s)
				decision := func(from, to string) api.Event {
					return next(api.Event{Kind: api.EventDecided, Service: service, Decision: &api.Decision{
						Service: service, Cause: "node " + node + " was put on standby", Origin: o, Why: "next node",
						From: from, To: to, Node: other,
					}})
				}
				rgmanager.Add(decision("started", "started"), decision("stopped", "starting"),
					next(api.Event{Kind: api.EventStarted, Service: service, Node: other, Origin: o}))
			}
			request(api.ActionReboot)
			fenced.Add(next(api.Event{Kind: api.EventLeft, Node: node}),
				next(api.Event{Kind: api.EventJoined, Node: node}))
			request(api.ActionEndStandby)
		}
	}
	return fenced, rgmanager
}

// histories are the sizes that are compared. One reboot does not fill a page of the timeline, but three do.
var histories = []struct {
	name           string
	weeks, perWeek int
}{{"quiet-week", 1, 1}, {"quiet-year", 52, 1}, {"busy-week", 1, 3}, {"busy-year", 52, 3}}

// serveHistories plays fenced and rgmanager on the sockets of a new node.
func serveHistories(b *testing.B, fenced, rgmanager *history.Log) platform.Env {
	b.Helper()
	env := platformtest.NewEnv(b).Env
	serve := func(d api.Daemon, l *history.Log, rows ...api.Row) {
		events := func(_ context.Context, q api.EventQuery) ([]api.Event, error) { return l.Events(q), nil }
		mux := http.NewServeMux()
		for _, row := range append(rows, api.GetEvents(d).Handle(events)) {
			mux.Handle(row.Route, row.Serve)
		}
		socket := env.FS.Path(d.Socket())
		err := os.MkdirAll(filepath.Dir(socket), 0o700)
		listener, listenErr := net.Listen("unix", socket)
		if err := cmp.Or(err, listenErr); err != nil {
			b.Fatal(err)
		}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux}}
		server.Start()
		b.Cleanup(server.Close)
	}
	serve(api.Fenced, fenced,
		api.GetFenceNodes.Handle(func(context.Context) ([]api.FenceNode, error) { return []api.FenceNode{}, nil }))
	serve(api.RGManager, rgmanager, api.GetWhy.Handle(func(_ context.Context, name string) (api.Why, error) {
		decided := rgmanager.Events(api.EventQuery{Kind: api.EventDecided, Service: name})
		return api.Why{Service: api.Service{Name: name}, Decisions: history.Decisions(decided, nil)}, nil
	}))
	return env
}

// BenchmarkTimeline has the work of the daemons and of ricci for one page.
func BenchmarkTimeline(b *testing.B) {
	for _, h := range histories {
		fenced, rgmanager := weeksOfReboots(h.weeks, h.perWeek)
		client := api.NewClient(serveHistories(b, fenced, rgmanager).FS)
		b.Run(h.name, func(b *testing.B) {
			var marks []Mark
			for b.Loop() {
				services, err := api.GetEvents(api.RGManager).Call(b.Context(), client, ServiceEvents)
				nodes, fencedErr := api.GetEvents(api.Fenced).Call(b.Context(), client, NodeEvents(services))
				if err := cmp.Or(err, fencedErr); err != nil {
					b.Fatal(err)
				}
				marks = Timeline(time.Time{}, nodes, services, &config.Config{})
				Fold(marks)
			}
			b.ReportMetric(float64(len(marks)), "rows")
		})
	}
}

// BenchmarkWhy has the work of the daemons and of "haobox why", without the start of that program. The answer has all
// that is kept about its subject, so it grows with the year. That about the service "flaky" is full in a week.
func BenchmarkWhy(b *testing.B) {
	for _, h := range histories {
		fenced, rgmanager := weeksOfReboots(h.weeks, h.perWeek)
		end := fenced.Events(api.EventQuery{Last: 1})[0].Time
		for i := range 200 {
			d := api.Decision{Service: "service:flaky", Time: end.Add(-time.Duration(i) * time.Minute),
				Cause: "status check of service:flaky failed", Why: "its recovery policy is restart",
				Origin: api.Origin{Cause: api.CauseCheckFailed, Node: "node0"}, From: "started", To: "recovering"}
			rgmanager.Add(api.Event{Kind: api.EventDecided, Service: d.Service, Time: d.Time, ID: fmt.Sprint(i),
				Decision: &d})
		}
		env := serveHistories(b, fenced, rgmanager)
		for _, subject := range []string{"service:flaky", "service:s1", "node:node1"} {
			b.Run(h.name+"/"+subject, func(b *testing.B) {
				var text string
				for b.Loop() {
					asker := why.NewAsker(b.Context(), env, func() *config.Config { return nil })
					answer, err := asker.Explain(b.Context(), subject)
					if err != nil {
						b.Fatal(err)
					}
					text = answer.Text(time.UTC)
				}
				b.ReportMetric(float64(strings.Count(text, "\n")), "rows")
			})
		}
	}
}
