package postgres

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/platformtest"
)

// withProc returns a monitor, and a function that writes a file of its /proc.
func withProc(t *testing.T) (monitor, func(file, format string, args ...any)) {
	c := &agents.Call{Env: platformtest.NewEnv(t).WithStdin("")}
	p := newMonitor(newSession(newAction(context.Background(), agents.Machine{}, c)))
	return p, func(file, format string, args ...any) {
		if err := p.call.WriteText("/proc/"+file, fmt.Sprintf(format, args...), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEvaluatePostmaster(t *testing.T) {
	for _, c := range []struct {
		name, state string
		// ticks, sleeps and the page faults of children are added in each round.
		ticks, sleeps, faults         int
		diskWaits, notConnected, hung bool
	}{
		{name: "stopped", state: "T", hung: true},
		{name: "stopped beside a slow disk", state: "T", diskWaits: true, hung: true},
		{name: "deadlocked", state: "S", hung: true},
		{name: "waiting for another disk", state: "D", hung: true},
		{name: "in an endless loop", state: "R", ticks: 50, hung: true},
		{name: "in a storm of connections", state: "R", ticks: 50, faults: 300},
		{name: "without a processor", state: "R"},
		{name: "serving others", state: "S", sleeps: 1},
		{name: "reading slowly", state: "D", sleeps: 1},
		{name: "waiting for the data disk", state: "D", diskWaits: true},
		{name: "out of reach", state: "S", notConnected: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p, write := withProc(t)
			show := func(i int) {
				write("7/stat", "7 (postgres) %s 1 7 7 0 -1 0 0 %d 0 0 %d 0 0 0", c.state, i*c.faults, i*c.ticks)
				write("7/status", "Name:\tpostgres\nvoluntary_ctxt_switches:\t%d\n", i*c.sleeps)
			}
			show(0)
			for i := 1; i <= int(hangLimit/round); i++ {
				before := sample{postmaster: p.procs.activityOf(7), connected: !c.notConnected}
				show(i)
				_, hung := p.evaluatePostmaster(7, before, !c.diskWaits)
				if hung != (c.hung && i == int(hangLimit/round)) {
					t.Fatalf("hung is %v in round %d", hung, i)
				}
			}
		})
	}
}

func TestEvaluateDisk(t *testing.T) {
	for _, c := range []struct {
		name, device string
		// These say in which rounds the device completes a write, and the server a flush.
		writeEvery, flushEvery int
		stalledAfter           time.Duration
	}{
		{"frozen", "8:1", 1000, 1000, hangLimit},
		{"frozen, and the WAL is elsewhere", "8:1", 1000, 1, hangLimit},
		{"slow", "8:1", 8, 1000, writeLimit},
		{"frozen, without counters", "0:40", 1, 1000, hangLimit},
		{"slow, without counters", "0:40", 1000, 8, writeLimit},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p, write := withProc(t)
			const stats = "8 0 sda 1 0 0 0 %d 0\n8 1 sda1 %[1]d 0 0 0 %d 0\n"
			a := p.watch.probe.start(func(*diskProbe) { <-t.Context().Done() })
			a.state.at.Store(&probeTarget{"/data", c.device})
			rounds := 0
			for ; p.diskStall() == "" && rounds < 999; rounds++ {
				before := sample{diskstats: fmt.Sprintf(stats, rounds, rounds/c.writeEvery)}
				before.flushed = p.watch.seen.flushed
				write("diskstats", stats, rounds+1, (rounds+1)/c.writeEvery)
				p.watch.seen.flushed = lsn((rounds + 1) / c.flushEvery)
				p.evaluateDisk(a, before)
			}
			if got := time.Duration(rounds) * round; got != c.stalledAfter {
				t.Errorf("stalled after %d rounds", rounds)
			}
		})
	}
}
