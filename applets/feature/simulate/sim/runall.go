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

// RunAll runs all seeds, on all processors, and adds their results up in the order of the seeds. It calls progress,
// one call at a time, with the share of the simulated time that has passed, from 0 to 1. When ctx ends, the runs under
// way are stopped and left out. The second result is that of the last run before any such gap, or nil.
func (s Seeds) RunAll(ctx context.Context, progress func(share float64)) (*Report, *Result) {
	const gcPercent = 800 // Runs make much garbage and keep little, so collecting less often is cheap.
	oldGCPercent := debug.SetGCPercent(gcPercent)
	defer debug.SetGCPercent(oldGCPercent)
	var ended atomic.Bool
	defer context.AfterFunc(ctx, func() { ended.Store(true) })()
	s.Stop = ended.Load // Each run polls this at every step.
	// The report also says what the loss of each z/VM system, site and link does. Those runs use the first seed.
	var losses Report
	lossRuns := s.Config
	lossRuns.Seed = s.From
	var wg sync.WaitGroup
	wg.Go(func() { losses.addLosses(lossRuns) })
	var reporting sync.Mutex
	steps := 0.0
	s.Progress = func() {
		reporting.Lock()
		defer reporting.Unlock()
		steps++
		progress(steps / ProgressSteps / float64(s.Count))
	}
	type run struct {
		i uint64
		*Result
	}
	workers := min(uint64(runtime.GOMAXPROCS(0)), s.Count)
	results := make(chan run, workers)
	var next atomic.Uint64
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
		}
	}
	for _, i := range slices.Sorted(maps.Keys(early)) { // These have finished, but a predecessor was stopped.
		report.Add(early[i])
	}
	report.Losses, report.Sites = losses.Losses, losses.Sites
	report.Violations = append(report.Violations, losses.Violations...)
	report.Failures = append(report.Failures, losses.Failures...)
	return report, last
}
