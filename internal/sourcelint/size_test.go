package sourcelint

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

// maxAgentLines is the most that a maintainer of the z/VM fence agent may have to read.
const maxAgentLines = 15000

// TestDeps_FenceAgentSize counts our own lines in the agent's package and in all that it imports.
func TestDeps_FenceAgentSize(t *testing.T) {
	t.Parallel()
	total, lines := 0, map[string]int{}
	for path, p := range list(t, "linux", "s390x", "./applets/fence_zvm") {
		if !ours(path) {
			continue
		}
		for _, name := range p.GoFiles {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			lines[path] += bytes.Count(text, []byte("\n"))
		}
		total += lines[path]
	}
	if total == 0 || total >= maxAgentLines {
		t.Errorf("the fence agent has %d lines with its imports, want under %d; what knows fenced or cluster.conf "+
			"belongs in applets/fence_zvm/driver: %v", total, maxAgentLines, lines)
	}
	t.Logf("%d lines", total)
}
