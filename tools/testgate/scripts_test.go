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

// TestSelectTests checks that each system test that the go command knows is selected.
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
	plain := words("go", "list", "-tags=", files, "./...")
	system := slices.DeleteFunc(words("go", "list", "-tags=system", files, "./..."),
		func(file string) bool { return slices.Contains(plain, file) })
	if len(system) == 0 {
		t.Fatal("the go command knows no system test")
	}
	if !slices.Contains(words("tools/select-tests", "concurrent"), "./internal/daemon/") {
		t.Error("the race detector does not get the daemons' loop")
	}
	packages := words("tools/select-tests", "system")
	names := regexp.MustCompile(words("tools/select-tests", "names")[0])
	for _, file := range system {
		pkg, _ := filepath.Split(file)
		for _, test := range words("sed", "-n", `s/^func \(Test[^(]*\).*/\1/p`, file) {
			if !slices.Contains(packages, pkg) || !names.MatchString(test) {
				t.Errorf("no stage runs %s of %s", test, file)
			}
		}
	}
}
