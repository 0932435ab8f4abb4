package sim

import (
	"context"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
)

// RunAll runs all seeds, on all processors, and adds their results up in order. It calls
// progress with the number of runs that were added. When ctx ends, the runs end, and their
// results are left out. It also returns the result of the last run, or nil.
func (s Seeds) RunAll(ctx context.Context, progress func(done uint64)) (*Report, *Result) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // runs make much garbage and keep little
	var ended atomic.Bool
	defer context.AfterFunc(ctx, func() { ended.Store(true) })()
	s.Stop = ended.Load
	type run struct {
		i uint64
		*Result
	}
	workers := min(uint64(runtime.GOMAXPROCS(0)), s.Count)
	results := make(chan run, workers)
	var next atomic.Uint64
	var wg sync.WaitGroup
	for range workers {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < s.Count && !ended.Load(); i = next.Add(1) - 1 {
				results <- run{i, s.Run(i)}
			}
		})
	}
	go func() { wg.Wait(); close(results) }()
	report := &Report{
		Services: []SummaryLine{}, Violations: []Violation{}, Assumed: Assumptions(s.Conf),
	}
	var last *Result
	early := map[uint64]*Result{} // results whose predecessors are still running
	done := uint64(0)
	for r := range results {
		if r.Stopped {
			continue
		}
		early[r.i] = r.Result
		for x := early[done]; x != nil; x = early[done] {
			report.Add(x)
			last = x
			delete(early, done)
			done++
			progress(done)
		}
	}
	for _, i := range slices.Sorted(maps.Keys(early)) { // after one that was stopped
		report.Add(early[i])
	}
	s.Seed = s.From
	report.addLosses(s.Config)
	return report, last
}
