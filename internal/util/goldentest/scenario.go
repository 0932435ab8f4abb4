package goldentest

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Scenarios plays the files testdata/scenarios/*.txt, in parallel: what happens to a
// small cluster, one line each. What play returns is what the cluster did, and is in
// the golden file beside.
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

// Lines calls do with the words of each line of a scenario, and writes the line to
// out before. Comments begin with "#" and are only written.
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
