package docs_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestADR: each decision has a number of its own, in its name and its heading.
func TestADR(t *testing.T) {
	atTop(t)
	files, err := filepath.Glob("docs/adr/[0-9]*.md")
	if err != nil || len(files) == 0 {
		t.Fatalf("no decisions: %v", err)
	}
	seen := map[int]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var named, headed int
		if _, err := fmt.Sscanf(filepath.Base(file), "%d-", &named); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		if _, err := fmt.Sscanf(string(text), "# %d.", &headed); err != nil || headed != named {
			t.Errorf("%s has the heading of %d", file, headed)
		}
		if other := seen[named]; other != "" {
			t.Errorf("%s and %s have one number", file, other)
		}
		seen[named] = file
	}
}
