package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// This file tests the two scripts that could make CI pass without its tests.

func TestStages(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		args   []string
		status int
	}{
		{"all pass", []string{"-b", "true", "true"}, 0},
		{"one fails", []string{"exit 3"}, 1},
		{"one fails in the background, after the others", []string{"-b", "sleep 0.2; false"}, 1},
		{"one is killed before it has a result", []string{"-b", "kill -9 $PPID"}, 1},
	} {
		cmd := exec.Command("../stages", append(tc.args, "echo sum=$((6 * 7))")...)
		out, err := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != tc.status || !strings.Contains(string(out), "sum=42") {
			t.Errorf("%s: %v; want the status %d, and the last stage run:\n%s", tc.name, err, tc.status, out)
		}
	}
}

// TestSelectTests checks that each integration or system test that the go command knows is selected.
func TestSelectTests(t *testing.T) {
	t.Parallel()
	words := func(args ...string) []string {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = "../.."
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return strings.Fields(strings.ReplaceAll(string(out), "github.com/haobox/haobox", "."))
	}
	const files = `-f={{range .TestGoFiles}}{{$.ImportPath}}/{{.}} {{end}}` +
		`{{range .XTestGoFiles}}{{$.ImportPath}}/{{.}} {{end}}`
	if !slices.Contains(words("tools/select-tests", "concurrent"), "./internal/daemon/") {
		t.Error("the race detector does not get the daemons' loop")
	}
	earlier := words("go", "list", "-tags=", files, "./...")
	for _, kind := range []string{"integration", "system"} {
		all := words("go", "list", "-tags="+kind, files, "./...")
		added := slices.DeleteFunc(slices.Clone(all), func(file string) bool { return slices.Contains(earlier, file) })
		if len(added) == 0 || len(added)+len(earlier) != len(all) {
			t.Fatalf("the tag %s adds %d files to %d, and has %d", kind, len(added), len(earlier), len(all))
		}
		packages := words("tools/select-tests", "packages", kind)
		names := regexp.MustCompile(words("tools/select-tests", "names", kind)[0])
		for _, file := range added {
			pkg, _ := filepath.Split(file)
			for _, test := range words("sed", "-n", `s/^func \(\(Test\|Fuzz\)[^(]*\).*/\1/p`, file) {
				if !slices.Contains(packages, pkg) || !names.MatchString(test) {
					t.Errorf("no stage runs %s of %s", test, file)
				}
			}
		}
		earlier = all
	}
}
