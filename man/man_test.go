package man_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTitles: the title of each page has the name and the section of its file.
func TestTitles(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob("*.[1-8]")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		section := filepath.Ext(page)
		want := ".Dt " + strings.ToUpper(strings.TrimSuffix(page, section)) + " " + section[1:]
		if !strings.Contains(string(text), "\n"+want+"\n") {
			t.Errorf("%s has no line %q", page, want)
		}
	}
}
