package goldentest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Scenarios runs a parallel subtest for each file testdata/scenarios/NAME.txt. Such a file says what happens to a
// small cluster, one event in each line. play gets its text and returns what the cluster did, which must match
// NAME.golden.
func Scenarios(t *testing.T, play func(t *testing.T, text string) string) {
	t.Helper()
	files, err := filepath.Glob("testdata/scenarios/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(file, ".txt")
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			Compare(t, name+".golden", play(t, string(text)))
		})
	}
}

// Lines echoes each line of a scenario to out, and then calls do with its words. A line that begins with "#" is a
// comment, and is only echoed.
func Lines(text string, out io.Writer, do func(words []string)) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		if line[0] == '#' {
			fmt.Fprintln(out, line)
			continue
		}
		fmt.Fprintln(out, ">", line)
		do(strings.Fields(line))
	}
}
