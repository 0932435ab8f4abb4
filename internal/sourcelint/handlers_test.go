package sourcelint

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

var (
	declaredCall = regexp.MustCompile(
		`(?m)^(?:func (\w+)\(d Daemon\)|\t(\w+) += (?:Call|Query|Order|Signal|Stream)\b)`)
	boundCall = regexp.MustCompile(`\bapi\.(\w+)(?:\(\S*\))?\.Handle\(`)
)

// TestCalls_HaveHandlers finds a call that is declared, but that a daemon would answer with 404.
func TestCalls_HaveHandlers(t *testing.T) {
	t.Parallel()
	bound := map[string]bool{}
	for _, pattern := range []string{"internal/daemon/*.go", "applets/*/*host/*.go"} {
		files, _ := fs.Glob(tree, pattern) // The patterns are well-formed.
		for _, file := range files {
			text, err := fs.ReadFile(tree, file)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range boundCall.FindAllStringSubmatch(string(text), -1) {
				bound[m[1]] = bound[m[1]] || !strings.HasSuffix(file, "_test.go")
			}
		}
	}
	text, err := fs.ReadFile(tree, "internal/api/calls.go")
	declared := declaredCall.FindAllStringSubmatch(string(text), -1)
	if err != nil || len(declared) < len(bound) {
		t.Fatalf("found %d declarations for %d handlers: %v", len(declared), len(bound), err)
	}
	for _, m := range declared {
		if name := m[1] + m[2]; !bound[name] {
			t.Errorf("no daemon handles api.%s", name)
		}
	}
}
