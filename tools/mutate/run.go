// This file runs the tests against the mutants of one package:
//  1. It builds the tests once, with all mutants compiled in and switched off.
//  2. It runs each test alone, to learn how long it takes and which mutants it reaches.
//  3. For each mutant, it runs the tests that reach it, the most promising first, until one fails.
// A test that fails "kills" the mutant. A mutant that no test kills "survives", and shows a gap in the tests.
//
// A mutant is a small change of the source, such as "<" for "<="; the program gremlins lists the places for them. The
// code in switches.go.txt is compiled into the package. It turns on the mutant that the variable MUTANT names, writes
// those that are reached to MUTANT_LOG, and ends a run that exceeds MUTANT_CPU or MUTANT_WAIT.

package main

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

//go:embed switches.go.txt
var switches string

const (
	// splitAbove is the processor time from which the subtests of a test run one by one.
	splitAbove = 40 * time.Millisecond
	// largestBatch limits the tests in one process, which runs them in its own order.
	largestBatch = 40
	// A mutant hangs if its tests take patience times as long as without it, and then
	// spinLimit more of processor time or waitLimit more on the clock. The first limit ends
	// endless loops, the second deadlocks. See switches.go.txt.
	patience  = 5
	spinLimit = 300 * time.Millisecond
	waitLimit = time.Minute
	// memoryLimit ends a loop that allocates, in KiB.
	memoryLimit = 4 << 20
)

type fate string

const (
	fateKilled    fate = "killed"
	fateHung      fate = "hung"
	fateSurvived  fate = "survived"
	fateUnreached fate = "not reached" // it would make no difference in any test
	fateUndecided fate = "undecided"   // it has survived the tests that fit into the budget
)

// test is a test or subtest, and what it does without a mutant.
type test struct {
	dir, binary string
	name        string
	cpu, wall   time.Duration
	reaches     map[int]bool
}

// campaign tries the mutants of one package.
type campaign struct {
	options
	tmp   string
	tests []*test
	// killers has the test that killed a mutant in an earlier run, by file and key. Without
	// -resume it only decides which test runs first.
	killers map[string]string
	// mu guards killers and the ranking of the present file, while mutants are tried in parallel.
	mu sync.Mutex
}

// tryPackage finds the fate of each mutant in the wanted files of a package, and calls done after each file. listed
// has what tools/mutate/lists says about each file: which other packages test it, and which mutants are harmless.
func tryPackage(
	ctx context.Context, dir string, wanted []string, listed map[string]entry, o options, done func(*file),
) error {
	tmp, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	files, err := load(ctx, dir, wanted)
	if err != nil {
		return err
	}
	if err := askGremlins(ctx, tmp, files); err != nil {
		return err
	}
	overlay, err := writeOverlay(tmp, dir, files)
	if err != nil {
		return err
	}
	testedBy := []string{dir}
	for _, f := range files {
		testedBy = append(testedBy, listed[f.name].testedBy...)
	}
	slices.Sort(testedBy)
	c := &campaign{options: o, tmp: tmp, killers: map[string]string{}}
	for _, d := range slices.Compact(testedBy) {
		if err := c.addTests(ctx, overlay, d); err != nil {
			return err
		}
	}
	if len(c.tests) == 0 {
		return errors.New("it has no tests; write some, or name the folders that test it after the file's name in " +
			"tools/mutate/lists")
	}
	save := c.recall(filepath.Join(o.cache, dir, "killers.json"))
	for _, f := range files {
		err := c.tryFile(ctx, f, listed[f.name])
		save()
		if err != nil {
			return err
		}
		done(f)
	}
	return nil
}

// tryFile finds the fate of each mutant in a file.
func (c *campaign) tryFile(ctx context.Context, f *file, e entry) error {
	tests := slices.DeleteFunc(slices.Clone(c.tests), func(x *test) bool {
		return x.dir != filepath.Dir(f.name) && !slices.Contains(e.testedBy, x.dir)
	})
	ranks := newRanking(f, tests)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(c.workers, 1))
	for _, m := range f.mutants {
		if !c.resume || e.harmless[m.key] == "" { // With -resume, a mutant that is listed as harmless is not tried.
			group.Go(func() error { return c.try(ctx, f.name+" "+m.key, m, reaching(tests, m), ranks) })
		}
	}
	return group.Wait()
}

// recall reads the killers of earlier runs, and returns the function that saves them.
// Errors do not matter: without the killers a run only takes longer.
func (c *campaign) recall(name string) (save func()) {
	text, _ := os.ReadFile(name)
	_ = json.Unmarshal(text, &c.killers)
	return func() {
		text, _ := json.Marshal(c.killers)
		_ = os.MkdirAll(filepath.Dir(name), 0o755)
		_ = os.WriteFile(name, text, 0o644)
	}
}

// writeOverlay writes the files with their switches, for "go test -overlay".
func writeOverlay(tmp, dir string, files []*file) (string, error) {
	texts := map[string][]byte{
		filepath.Join(dir, "mutant_switches.go"): []byte("package " + files[0].syntax.Name.Name + switches),
	}
	for _, f := range files {
		texts[f.name] = f.instrument()
	}
	replace := map[string]string{}
	for name, text := range texts {
		replace[name] = filepath.Join(tmp, filepath.Base(name))
		if err := os.WriteFile(replace[name], text, 0o600); err != nil {
			return "", err
		}
	}
	text, _ := json.Marshal(map[string]any{"Replace": replace}) // strings only
	overlay := filepath.Join(tmp, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

func goCommand(ctx context.Context, dir string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// addTests builds the tests of a folder, and finds out which mutants each one reaches.
func (c *campaign) addTests(ctx context.Context, overlay, dir string) error {
	binary := filepath.Join(c.tmp, strings.ReplaceAll(dir, "/", "_")+".test")
	tags := "-tags=integration"
	if c.plain {
		tags = "-tags="
	}
	build := []string{"test", "-c", tags, "-vet=off", "-overlay", overlay, "-o", binary, "./" + dir}
	if err := goCommand(ctx, ".", build...); err != nil {
		return err
	}
	if _, err := os.Stat(binary); err != nil {
		return nil // The folder has no test files.
	}
	list := exec.CommandContext(ctx, binary, "-test.list", "^(Test|Fuzz)")
	list.Dir = dir
	names, err := list.Output()
	if err != nil {
		return fmt.Errorf("listing the tests of %s: %w", dir, err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		whole, out, err := c.measure(ctx, test{dir: dir, binary: binary, name: name})
		if err != nil {
			return err
		}
		c.tests = append(c.tests, c.split(ctx, whole, out)...)
	}
	return ctx.Err()
}

// split returns the subtests of a slow test, so that a mutant needs only those that reach it. out is the test's
// verbose output, which names them. A test stays whole if one of them cannot pass alone.
func (c *campaign) split(ctx context.Context, whole *test, out string) (parts []*test) {
	subtests := regexp.MustCompile(`(?m)^=== RUN +(`+whole.name+`/[^/\n]+)`).FindAllStringSubmatch(out, -1)
	worthSplitting := whole.cpu >= splitAbove && len(whole.reaches) > 0
	if !worthSplitting || len(subtests) < 2 {
		return []*test{whole}
	}
	done := map[string]bool{}
	for _, sub := range subtests {
		if done[sub[1]] {
			continue
		}
		done[sub[1]] = true
		part, _, err := c.measure(ctx, test{dir: whole.dir, binary: whole.binary, name: sub[1]})
		if err != nil {
			return []*test{whole}
		}
		parts = append(parts, part)
	}
	return parts
}

// measure runs a test without a mutant. It returns the test with its times and the mutants that it reaches, and its
// output.
func (c *campaign) measure(ctx context.Context, x test) (*test, string, error) {
	log := filepath.Join(c.tmp, "reached")
	if err := os.WriteFile(log, nil, 0o600); err != nil {
		return nil, "", err
	}
	began := time.Now()
	cmd := c.command(ctx, []*test{&x}, "MUTANT_LOG="+log)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, "", fmt.Errorf("%s fails without a mutant: %w\n%s", x.name, err, out)
	}
	x.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	x.wall = time.Since(began)
	x.reaches = map[int]bool{}
	ids, err := os.ReadFile(log)
	for word := range strings.FieldsSeq(string(ids)) {
		id, _ := strconv.Atoi(word) // mutantOn wrote it
		x.reaches[id] = true
	}
	return &x, string(out), err
}

// command runs some tests of one binary.
func (c *campaign) command(ctx context.Context, tests []*test, env ...string) *exec.Cmd {
	var patterns []string
	for _, x := range tests {
		patterns = append(patterns, "^"+strings.ReplaceAll(regexp.QuoteMeta(x.name), "/", "$/^")+"$")
	}
	// The error of ulimit is dropped, because macOS cannot limit memory.
	script := fmt.Sprintf(`ulimit -d %d 2>/dev/null; exec "$@"`, memoryLimit)
	cmd := exec.CommandContext(ctx, "sh", "-c", script, "sh",
		tests[0].binary, "-test.short", "-test.failfast", "-test.v", "-test.run", strings.Join(patterns, "|"))
	cmd.Dir = tests[0].dir
	cmd.Env = slices.Concat(os.Environ(), env,
		[]string{"TMPDIR=" + c.tmp, "RAPID_NOFAILFILE=true", "GOMAXPROCS=1", "GOGC=400"})
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = time.Minute // A process that the tests have left behind may keep their output open.
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// try finds the fate of a mutant with the tests that reach it, and keeps its killer under key. The killer of an
// earlier run goes first; with -resume, it is trusted without a run. ranks orders the other tests, and learns from
// each kill.
func (c *campaign) try(ctx context.Context, key string, m *mutant, tests []*test, ranks ranking) (err error) {
	c.mu.Lock()
	killer := named(tests, c.killers[key])
	ranks.sort(tests, m)
	c.mu.Unlock()
	if killer != nil {
		tests = slices.Insert(slices.DeleteFunc(tests, func(x *test) bool { return x == killer }), 0, killer)
	}
	if killer != nil && c.resume {
		m.fate = fateKilled
	} else {
		m.fate, killer, err = c.findKiller(ctx, m, tests)
	}
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.killers, key)
	if killer != nil {
		c.killers[key] = killer.name
		// The weight is the number of tests that it took to find the killer.
		ranks.add(killer, m, float64(1+slices.Index(tests, killer)))
	}
	return nil
}

// named returns the test that has a name, or whose subtest has it, or nil.
func named(tests []*test, name string) *test {
	parent, _, _ := strings.Cut(name, "/")
	for _, x := range tests {
		if x.name == name || x.name == parent {
			return x
		}
	}
	return nil
}

// findKiller runs tests in batches that grow, until one fails. The test is nil if none does. The first batches are
// small because the first tests are the likeliest killers, and the later ones large to save starts of a process. A
// batch has the tests of only one folder, because each folder has its own binary.
func (c *campaign) findKiller(ctx context.Context, m *mutant, tests []*test) (fate, *test, error) {
	if len(tests) == 0 {
		return fateUnreached, nil, nil
	}
	var spent time.Duration
	for size := 1; len(tests) > 0; size = min(size*3, largestBatch) {
		var batch, rest []*test
		for _, x := range tests {
			inBudget := c.budget == 0 || spent < c.budget
			hasRoom := len(batch) < size && inBudget
			if hasRoom && x.dir == tests[0].dir {
				batch, spent = append(batch, x), spent+x.cpu
			} else {
				rest = append(rest, x)
			}
		}
		if batch == nil {
			return fateUndecided, nil, nil
		}
		result, name, err := c.run(ctx, m, batch)
		if result != fateSurvived {
			return result, cmp.Or(named(batch, name), batch[0]), err
		}
		tests = rest
	}
	return fateSurvived, nil, nil
}

var failed = regexp.MustCompile(`--- FAIL: ([^/ ]+/[^/ ]+|[^/ ]+)`)

// run runs one batch of tests with a mutant, and returns a test that failed.
func (c *campaign) run(ctx context.Context, m *mutant, tests []*test) (fate, string, error) {
	cpu, wall := spinLimit, waitLimit
	for _, x := range tests {
		cpu, wall = cpu+patience*x.cpu, wall+patience*x.wall
	}
	cmd := c.command(ctx, tests, "MUTANT_CPU="+cpu.String(), "MUTANT_WAIT="+wall.String(),
		"MUTANT="+strconv.Itoa(m.id))
	out, err := cmd.Output()
	exit, ended := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return fateSurvived, "", nil
	case ctx.Err() != nil || !ended:
		return "", "", cmp.Or(ctx.Err(), err)
	}
	_ = cmd.Cancel() // This kills the processes that the tests have left behind, if there are any.
	if all := failed.FindAllSubmatch(out, -1); all != nil {
		return fateKilled, string(all[len(all)-1][1]), nil
	}
	if !exit.Exited() { // A signal has ended the tests, and none had failed before.
		return fateHung, "", nil
	}
	return fateKilled, "", nil // The binary has failed without naming a test.
}
