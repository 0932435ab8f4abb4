package doctest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// TestSources: each row of docs/dev/sources.md names tests that exist, or says why it has none.
func TestSources(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all sources, and says the same of them on any machine")
	known := map[string]bool{}
	eachLine(t, "*_test.go", func(_, line string) {
		if rest, ok := strings.CutPrefix(line, "func "); ok {
			name, _, _ := strings.Cut(rest, "(")
			known[name] = strings.HasPrefix(name, "Test")
		}
	})
	for _, pattern := range []string{"testdata/*.txtar", "testdata/*/*.txtar", "tools/*lab/cases/*"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			known[filepath.Base(file)] = true
		}
	}
	page, err := os.ReadFile("docs/dev/sources.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| ((?:manual|paper)[^|]*) \|.*\| ([^|]*) \|$`).FindAllSubmatch(page, -1)
	if len(rows) == 0 {
		t.Fatal("docs/dev/sources.md has no rows")
	}
	quoted := regexp.MustCompile("`([^`]+)`")
	for _, row := range rows {
		section, cell := string(row[1]), string(row[2])
		names := quoted.FindAllStringSubmatch(cell, -1)
		if len(names) == 0 && !strings.HasPrefix(cell, "none: ") {
			t.Errorf("%s names no test, and does not say why", section)
		}
		for _, name := range names {
			if !known[name[1]] {
				t.Errorf("%s: there is no test, script or case %s", section, name[1])
			}
		}
	}
}

// TestLinks: a link from one document to another leads to a file.
func TestLinks(t *testing.T) {
	atTop(t)
	link := regexp.MustCompile(`\]\(([\w./-]+)[#)]`)
	eachLine(t, "*.md", func(place, line string) {
		for _, match := range link.FindAllStringSubmatch(line, -1) {
			if _, err := os.Stat(filepath.Join(filepath.Dir(place), match[1])); err != nil {
				t.Errorf("%s: the link to %s leads nowhere", place, match[1])
			}
		}
	})
}
