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

// RunAll runs all seeds, on all processors, and adds their results up in the order of the seeds. It calls progress
// with the number of runs that were added. When ctx ends, the runs under way are stopped and left out. The second
// result is that of the last run before any such gap, or nil.
func (s Seeds) RunAll(ctx context.Context, progress func(done uint64)) (*Report, *Result) {
	const gcPercent = 800 // Runs make much garbage and keep little, so collecting less often is cheap.
	oldGCPercent := debug.SetGCPercent(gcPercent)
	defer debug.SetGCPercent(oldGCPercent)
	var ended atomic.Bool
	defer context.AfterFunc(ctx, func() { ended.Store(true) })()
	s.Stop = ended.Load // Each run polls this at every step.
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
	for _, i := range slices.Sorted(maps.Keys(early)) { // These have finished, but a predecessor was stopped.
		report.Add(early[i])
	}
	// The report also says what the loss of each z/VM system, site and link does. Those runs use the first seed.
	s.Seed = s.From
	report.addLosses(s.Config)
	return report, last
}
