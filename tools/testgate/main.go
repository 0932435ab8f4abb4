// Testgate runs test commands, prints what a person wants to see of them, and
// judges their skips. A stage is one run of tests in one environment, such as a virtual machine with another kernel.
//
//	testgate run -stage NAME -out FILE -- go test -json ...
//	testgate report [-partial] FILE...
//
// "run" reads the JSON stream of go test (or of go tool test2json) from the
// command's standard output, prints the line of each package and the output of
// each failed test, and writes every test's result to FILE. Its exit status is
// that of the command, or 1 if the stream shows a failure or no test at all.
//
// A test whose only fault is a time-out (platformtest.TimedOut) runs once more, alone:
// the command's last arguments, its packages ("./..."), are replaced by -run and that
// test's package. If it passes then, it is listed as unsteady. Nothing runs again if
// the stage has any other failure, a race report, a panic or a broken safety rule.
//
// "report" reads the files of several stages, lists every skip with its reason and
// the unsteady tests, and prints the totals. Its exit status is 1 if a test failed, if a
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
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"gotest.tools/gotestsum/testjson"
)

// absentList names the features that no stage has, a line each with the reason.
//
//go:embed absent
var absentList string

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: testgate run|report ...")
		os.Exit(2)
	}
	var code int
	var err error
	switch os.Args[1] {
	case "run":
		code, err = run(os.Stdout, os.Args[2:])
	case "report":
		code, err = report(os.Stdout, os.Args[2:], absentList)
	default:
		err = fmt.Errorf("testgate: no command %q; it has run and report", os.Args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = max(code, 1)
	}
	os.Exit(code)
}

// run is "testgate run".
func run(w io.Writer, args []string) (int, error) {
	fs := flag.NewFlagSet("run", flag.ExitOnError)
	stage := fs.String("stage", "", "name of the stage in the report")
	out := fs.String("out", "", "file for the results")
	if err := fs.Parse(args); err != nil {
		return 2, err
	}
	lacksOption := *stage == "" || *out == ""
	if lacksOption || fs.NArg() == 0 {
		return 2, errors.New("usage: testgate run -stage NAME -out FILE -- COMMAND [ARG]")
	}
	command := fs.Args()
	results, code, err := execute(w, *stage, command)
	if again := timedOut(results); err == nil && len(again) > 0 {
		code = 0 // Time-outs explain all failures, so the second runs decide the exit status.
		for _, k := range again {
			fmt.Fprintf(w, "%s: %s of %s timed out, and runs once more\n", *stage, k.test, k.pkg)
			alone := append(withoutPackages(command), "-run", "^"+k.test+"$", k.pkg)
			second, secondCode, secondErr := execute(w, *stage, alone)
			results, code, err = merge(results, second), max(code, secondCode), errors.Join(err, secondErr)
		}
	}
	if err := write(*out, results); err != nil {
		return 1, err
	}
	if err != nil {
		return max(code, 1), err
	}
	t := count(results)
	fmt.Fprintf(w, "%s: %s\n", *stage, t)
	if t.passed+t.failed == 0 {
		return max(code, 1), fmt.Errorf("stage %s executed no test", *stage)
	}
	if t.failed > 0 {
		code = max(code, 1)
	}
	return code, nil
}

// maxAgain is how many tests may time out in a stage. More have a common cause.
const maxAgain = 3

// grave are the words after which nothing runs again, wherever a package prints them.
var grave = []string{"WARNING: DATA RACE", "panic:", "fatal error:", "safety rule"}

// timedOut returns the top-level tests that may run again: all that failed, if time-outs
// explain every failure, and otherwise none.
func timedOut(results []result) []key {
	var again []key
	for _, r := range results {
		if r.Action != "fail" {
			continue
		}
		// A test also fails because one of its subtests does. Its own errors look like its logs,
		// so it must have printed nothing.
		bySubtest := r.silent && slices.ContainsFunc(results, func(x result) bool {
			return x.timedOut && x.Package == r.Package && strings.HasPrefix(x.Test, r.Test+"/")
		})
		explained := r.timedOut || bySubtest
		if !explained {
			return nil
		}
		if !strings.Contains(r.Test, "/") {
			again = append(again, key{r.Package, r.Test})
		}
	}
	if len(again) > maxAgain {
		return nil
	}
	return again
}

// execute runs a command that prints a stream of events. code is its exit
// status, or 1 if the stream shows a failure.
func execute(w io.Writer, stage string, command []string) (results []result, code int, err error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, 1, err
	}
	if err := cmd.Start(); err != nil {
		return nil, 1, fmt.Errorf("start %s: %w", command[0], err)
	}
	results, readErr := read(w, stage, stdout)
	stdout.Close() // after an error of reading, the command would wait to write
	waitErr := cmd.Wait()
	var exit *exec.ExitError
	switch {
	case errors.As(waitErr, &exit):
		code = max(exit.ExitCode(), 1)
	case waitErr != nil:
		return results, 1, waitErr
	}
	if count(results).failed > 0 {
		code = max(code, 1)
	}
	return results, code, readErr
}

// withoutPackages is a command without the packages at its end.
func withoutPackages(command []string) []string {
	n := len(command)
	for n > 0 && strings.HasPrefix(command[n-1], "./") {
		n--
	}
	return slices.Clone(command[:n])
}

// merge replaces the results of the tests that ran again. A test that failed
// before and passed now is unsteady.
func merge(first, second []result) []result {
	for _, r := range second {
		at := slices.IndexFunc(first, func(x result) bool { return x.Package == r.Package && x.Test == r.Test })
		if at < 0 {
			first = append(first, r)
			continue
		}
		if first[at].Action == "fail" && r.Action == "skip" { // A skip does not clear a failure.
			continue
		}
		r.Unsteady = r.Action == "pass" && first[at].Action == "fail"
		first[at] = r
	}
	return first
}

// result is how a test ended in a stage.
type result struct {
	Stage, Package, Test string
	// Action is "pass", "fail" or "skip". A package that failed without a failed
	// test has a result without Test.
	Action string
	// Reason is the last line of a skipped test's own output.
	Reason string `json:",omitempty"`
	// Unsteady says that the test timed out, and passed when it ran again.
	Unsteady bool `json:",omitempty"`

	// timedOut says that the test failed for a time-out, and its package printed nothing grave.
	timedOut bool
	// silent says that the test printed nothing of its own.
	silent bool
}

type key struct{ pkg, test string }

// progress prints the line of each package as it ends, and notes the packages that print a grave word.
type progress struct {
	testjson.EventFormatter
	w     io.Writer
	grave map[string]bool
}

func (p progress) Event(e testjson.TestEvent, all *testjson.Execution) error {
	if slices.ContainsFunc(grave, func(word string) bool { return strings.Contains(e.Output, word) }) {
		p.grave[e.Package] = true
	}
	if strings.HasSuffix(e.Output, "[no test files]\n") {
		return nil
	}
	return p.Format(e, all)
}

// Err prints a line that is not an event. The go command reports what it cannot even start that way.
func (p progress) Err(line string) error {
	_, err := fmt.Fprintln(p.w, line)
	return err
}

// read consumes a stream of test2json with gotestsum's reader, and prints the output of the failed tests at the end. A
// test that never ended has failed.
func read(w io.Writer, stage string, stream io.Reader) (results []result, err error) {
	p := progress{testjson.NewEventFormatter(w, "standard-quiet", testjson.FormatOptions{}), w, map[string]bool{}}
	all, err := testjson.ScanTestOutput(
		testjson.ScanConfig{Stdout: stream, Handler: p, IgnoreNonJSONOutputLines: true})
	testjson.PrintSummary(w, all, testjson.SummarizeFailed|testjson.SummarizeErrors|testjson.SummarizeOutput)
	resultOf := func(action string, t testjson.TestCase) result {
		return result{Stage: stage, Package: t.Package, Test: t.Test.Name(), Action: action}
	}
	for _, name := range all.Packages() {
		for _, t := range all.Package(name).Passed {
			results = append(results, resultOf("pass", t))
		}
	}
	for _, t := range all.Skipped() {
		r := resultOf("skip", t)
		r.Reason = reason(all.OutputLines(t))
		results = append(results, r)
	}
	for _, t := range all.Failed() {
		r := resultOf("fail", t)
		r.timedOut = t.Attributes["failure"] == "timeout" && !p.grave[t.Package]
		r.silent = reason(all.OutputLines(t)) == ""
		results = append(results, r)
	}
	return results, err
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

// totals are counts of tests; subtests count like tests.
type totals struct{ passed, failed, skipped int }

func (t totals) String() string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", t.passed, t.failed, t.skipped)
}

func count(results []result) totals {
	var t totals
	for _, r := range results {
		switch r.Action {
		case "pass":
			t.passed++
		case "fail":
			t.failed++
		case "skip":
			t.skipped++
		}
	}
	return t
}

func write(name string, results []result) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	data, err := json.MarshalIndent(results, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(name, append(data, '\n'), 0o644)
}

// report is "testgate report".
func report(w io.Writer, args []string, absent string) (int, error) {
	fs := flag.NewFlagSet("report", flag.ExitOnError)
	partial := fs.Bool("partial", false, "accept the skips for a feature that this machine's kernel lacks")
	if err := fs.Parse(args); err != nil {
		return 2, err
	}
	if fs.NArg() == 0 {
		return 2, errors.New("usage: testgate report [-partial] FILE [FILE]")
	}
	var all []result
	for _, f := range fs.Args() {
		data, err := os.ReadFile(f)
		if err != nil {
			return 1, err
		}
		var part []result
		if err := json.Unmarshal(data, &part); err != nil {
			return 1, fmt.Errorf("read %s: %w", f, err)
		}
		all = append(all, part...)
	}
	bad := checkSkips(w, all, features(absent), *partial)
	for _, r := range all {
		if r.Unsteady {
			fmt.Fprintf(w, "unsteady in %s, passed after a time-out: %s.%s\n", r.Stage, r.Package, r.Test)
		}
	}
	t := count(all)
	code := 0
	passed := t.failed == 0 && t.passed > 0
	if !passed || bad > 0 {
		code = 1
	}
	if bad > 0 {
		fmt.Fprintf(w, "%d skips are not accepted\n", bad)
	}
	fmt.Fprintf(w, "tests: %s\n", t)
	return code, nil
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
