// Mutate breaks the code that decides safety and access, in one place at a time, and
// fails if no test notices. Run it at the root of the module. See docs/testing.md.
//
//	mutate [-j N] [-resume] [-plain] [-budget DURATION] [FILE | PACKAGE-FOLDER]...
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// lists are the files that name what is mutated by default, and the harmless mutants.
const lists = "tools/mutate/lists/*.txt"

var errSurvivors = errors.New("write a test for each survivor, or say in tools/mutate/lists why it is harmless; " +
	"delete stale lines")

// options are the settings of a run.
type options struct {
	cache   string // the folder that remembers which test killed which mutant
	workers int
	resume  bool
	plain   bool          // leaves out the integration tests
	budget  time.Duration // 0 means no limit
}

func main() {
	var o options
	flag.IntVar(&o.workers, "j", runtime.NumCPU(), "how many mutants to try at a time")
	flag.BoolVar(&o.resume, "resume", false, "skip the mutants that an earlier run has killed, and the harmless ones")
	flag.BoolVar(&o.plain, "plain", false, "leave out the integration tests, which build haobox first")
	flag.DurationVar(&o.budget, "budget", 0, "report a mutant as undecided after tests with this much processor time")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	cache, err := os.UserCacheDir()
	if err == nil {
		o.cache = filepath.Join(cache, "haobox", "mutate")
		err = mutate(ctx, os.Stdout, flag.Args(), o)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutate:", err)
		os.Exit(1)
	}
}

// entry is what the lists say about a source file.
type entry struct {
	testedBy []string          // folders of other packages whose tests count too
	harmless map[string]string // why a mutant is harmless, by its key, which names it without a line number
}

// readLists returns the entries of all lists, by source file. A list looks like this, and "#" begins a comment line:
//
//	FILE [FOLDER OF FURTHER TESTS]...
//	<tab>KEY OF A HARMLESS MUTANT // REASON
func readLists() (map[string]entry, error) {
	all := map[string]entry{}
	names, _ := filepath.Glob(lists) // the pattern is well-formed
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		var e entry
		for i, line := range strings.Split(string(text), "\n") {
			words := strings.Fields(line)
			key, reason, _ := strings.Cut(strings.TrimSpace(line), " // ")
			switch {
			case len(words) == 0 || words[0][0] == '#':
			case line[0] != '\t': // The line names a source file.
				e = entry{testedBy: words[1:], harmless: map[string]string{}}
				all[words[0]] = e
			case e.harmless == nil || reason == "":
				return nil,
					fmt.Errorf("%s:%d: a harmless mutant needs a file above it, and \" // \" and a reason after it",
						name, i+1)
			default:
				e.harmless[key] = reason
			}
		}
	}
	return all, nil
}

// mutate tries the mutants of some files and folders, by default of all listed files.
func mutate(ctx context.Context, out io.Writer, args []string, o options) error {
	listed, err := readLists()
	if err != nil {
		return err
	}
	if len(args) == 0 {
		args = slices.Collect(maps.Keys(listed))
	}
	if len(args) == 0 {
		return fmt.Errorf("%s names no file: run this at the root of the module", lists)
	}
	folders := map[string][]string{}
	for _, arg := range args {
		dir := filepath.Clean(arg)
		if strings.HasSuffix(dir, ".go") {
			dir = filepath.Dir(dir)
		}
		folders[dir] = append(folders[dir], filepath.Clean(arg))
	}
	var failure error
	for _, dir := range slices.Sorted(maps.Keys(folders)) {
		err := tryPackage(ctx, dir, folders[dir], listed, o, func(f *file) {
			if !report(out, f, listed[f.name].harmless) {
				failure = errSurvivors
			}
		})
		if err != nil {
			return fmt.Errorf("mutating %s: %w", dir, err)
		}
	}
	return failure
}

// report prints what became of a file's mutants, and returns whether all is well. A mutant that makes the tests hang
// counts as noticed. A line of harmless is stale if it no longer excuses any mutant.
func report(out io.Writer, f *file, harmless map[string]string) bool {
	stale := maps.Clone(harmless)
	var killed, hung, excused, survived int
	for _, m := range f.mutants {
		switch {
		case m.fate == fateKilled:
			killed++
		case m.fate == fateHung:
			hung++
			fmt.Fprintf(out, "%s:%d: hung: %s\n", f.name, m.line, m.key)
		case harmless[m.key] != "":
			excused++
			delete(stale, m.key)
		default:
			survived++
			fmt.Fprintf(out, "%s:%d: %s: %s\n", f.name, m.line, m.fate, m.key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(stale)) {
		fmt.Fprintf(out, "%s: stale: %s\n", f.name, key)
	}
	fmt.Fprintf(out, "%s: %d mutants, %d killed, %d hung, %d harmless, %d survived\n",
		f.name, len(f.mutants), killed, hung, excused, survived)
	return survived == 0 && len(stale) == 0
}
