//go:build linux

package fencedhost

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestMetrics compares the page with a golden file. The tests of rgmanager check its format.
func TestMetrics(t *testing.T) {
	t.Parallel()
	at := time.Unix(1270000000, 0)
	ran := []fencing.DeviceResult{{Start: at, End: at.Add(1500 * time.Millisecond)}}
	tried := attempts{}
	finder := eventFinder{now: time.Now, publish: func(events ...api.Event) { tried.count(events) }}
	for _, a := range []fenced.Attempted{
		{Fence: fencing.Fence{Node: 2}, Result: fencing.Result{Entries: ran}},
		{Fence: fencing.Fence{Node: 2}, Result: fencing.Result{Entries: ran, OK: true}},
		{Fence: fencing.Fence{Node: 3, StatusOnly: true}},
		{Fence: fencing.Fence{Node: 3}, Canceled: true},
	} {
		finder.attempted(a)
	}
	in := api.FenceDomain{Established: true, Members: []cluster.NodeID{1}, Nodes: []api.DomainNode{
		{ID: 1, Name: "n1"}, {ID: 2, Name: "n2", LastHow: api.HowAgent, LastTime: at},
		{ID: 3, Name: `n"3`, Victim: true}}}
	goldentest.Compare(t, "testdata/metrics.golden", metrics(in, tried).String())
}
