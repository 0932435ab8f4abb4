// Testgate checks that no skip hides a test. A stage is one run of tests in one environment, such as a machine
// with another kernel. Each FILE has the events of a stage, from "gotestsum --jsonfile", and gives the stage its name.
//
//	testgate [-partial] FILE...
//
// It lists every skip with its reason. Its exit status is 1 if a stage has a failed test or no passed one, if a
// skip has no reason of the forms of package platform/testskip, or if the skipped test
// passed in no stage and the feature it misses is not in absent. -partial says that the
// stage with the second kernel has not run, so a test may miss a feature of the kernel.
package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// absentList names the features that no stage has, a line each with the reason.
//
//go:embed absent
var absentList string

func main() {
	log.SetFlags(0)
	partial := flag.Bool("partial", false, "accept the skips for a feature that this machine's kernel lacks")
	flag.Parse()
	if flag.NArg() == 0 {
		log.Fatal("usage: testgate [-partial] FILE...")
	}
	if err := check(os.Stdout, flag.Args(), features(absentList), *partial); err != nil {
		log.Fatal(err)
	}
}

// check lists the skips of all stages, and returns what is not acceptable.
func check(w io.Writer, files []string, absent map[string]bool, partial bool) error {
	var all []result
	var errs []error
	for _, file := range files {
		results, err := readStage(file)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", file, err))
		}
		all = append(all, results...)
	}
	if bad := checkSkips(w, all, absent, partial); bad > 0 {
		errs = append(errs, fmt.Errorf("%d skips are not accepted", bad))
	}
	return errors.Join(errs...)
}

// result is how a test ended in a stage.
type result struct {
	Stage, Package, Test string
	// Action is "pass", "fail" or "skip".
	Action string
	// Reason is what a skipped test has said.
	Reason string
}

type key struct{ pkg, test string }

// readStage returns the results in a file of events; "go doc test2json" has their format.
func readStage(file string) (results []result, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	stage := strings.TrimSuffix(filepath.Base(file), ".json")
	output := map[key][]string{}
	ended := map[string]int{}
	for events := json.NewDecoder(f); ; {
		var e struct{ Action, Package, Test, Output string }
		err := events.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return results, err
		}
		if e.Test == "" && e.Action != "fail" { // A package without tests ends with "skip".
			continue
		}
		k := key{e.Package, e.Test}
		switch e.Action {
		case "output":
			output[k] = append(output[k], e.Output)
		case "pass", "fail", "skip":
			ended[e.Action]++
			r := result{Stage: stage, Package: e.Package, Test: e.Test, Action: e.Action}
			if e.Action == "skip" {
				r.Reason = reason(output[k])
			}
			results = append(results, r)
		}
	}
	// gotestsum ends with the status of its command. That is 0 if no test matches, or if a TestMain hides a failure.
	if ended["pass"] == 0 || ended["fail"] > 0 {
		return results, fmt.Errorf("%d tests have passed, with %d failures", ended["pass"], ended["fail"])
	}
	return results, nil
}

// reason is the text given to t.Skip: the first line of the output in a form
// of package platform/testskip, else the last line that is not go test's own.
// "    file_test.go:12: text" loses its place. (A testscript prints its log after
// the reason.)
func reason(output []string) string {
	text := ""
	for line := range strings.Lines(strings.Join(output, "")) {
		s := strings.TrimSpace(line)
		fromGoTest := strings.HasPrefix(s, "--- ") || strings.HasPrefix(s, "=== ")
		if s == "" || fromGoTest {
			continue
		}
		if place, rest, ok := strings.Cut(s, ": "); ok && strings.Contains(place, ".go:") {
			s = rest
		}
		if _, known := classify(s); known {
			return s
		}
		text = s
	}
	return text
}

// checkSkips lists the skips and returns how many are not acceptable.
func checkSkips(w io.Writer, all []result, absent map[string]bool, partial bool) int {
	passed := map[key][]string{} // the stages in which each test has passed
	excused := map[key]string{}  // the feature that a test needs and that no stage has
	for _, r := range all {
		k := key{r.Package, r.Test}
		if r.Action == "pass" {
			passed[k] = append(passed[k], r.Stage)
		}
		if f, known := classify(r.Reason); known && absent[f] {
			excused[k] = f
		}
	}
	// Tests that skip for the same reason share a line.
	tests := map[string][]string{}
	bad := 0
	for _, r := range all {
		if r.Action != "skip" {
			continue
		}
		verdict := ""
		_, known := classify(r.Reason)
		k := key{r.Package, r.Test}
		stages := passed[k]
		switch {
		case !known:
			verdict = "NOT ACCEPTED: no reason of platform/testskip"
			bad++
		case len(stages) > 0:
			verdict = "passed in " + strings.Join(stages, ", ")
		case excused[k] != "":
			verdict = "no stage has " + excused[k]
		case partial && strings.HasPrefix(r.Reason, kernelLacks):
			verdict = `left to "make nightly"`
		default:
			verdict = "NOT ACCEPTED: passed in no stage"
			bad++
		}
		line := fmt.Sprintf("skip in %s, %s: %s", r.Stage, verdict, r.Reason)
		tests[line] = append(tests[line], r.Package+"."+r.Test)
	}
	for _, line := range slices.Sorted(maps.Keys(tests)) {
		fmt.Fprintln(w, line)
		for _, name := range slices.Sorted(slices.Values(tests[line])) {
			fmt.Fprintf(w, "\t%s\n", name)
		}
	}
	return bad
}

// kernelLacks begins the reason that testskip.Kernel gives.
const kernelLacks = "kernel lacks "

// classify reads the forms of package platform/testskip. feature is what the
// kernel lacks, "foreign" or "short".
func classify(reason string) (feature string, known bool) {
	head, why, ok := strings.Cut(reason, ": ")
	if !ok || strings.TrimSpace(why) == "" {
		return "", false
	}
	switch head {
	case "guest":
		return "foreign", true
	case "short":
		return "short", true
	}
	name, ok := strings.CutPrefix(head, kernelLacks)
	oneWord := name != "" && !strings.Contains(name, " ")
	if !ok || !oneWord {
		return "", false
	}
	return name, true
}

// features reads the list of absent features: a name and the reason a line.
func features(list string) map[string]bool {
	out := map[string]bool{}
	for line := range strings.Lines(list) {
		if f := strings.Fields(line); len(f) > 1 && !strings.HasPrefix(f[0], "#") {
			out[f[0]] = true
		}
	}
	return out
}
