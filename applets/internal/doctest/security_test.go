package doctest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// TestSecurity: each claim of the threat model has tests, and all of them exist.
func TestSecurity(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all tests, and says the same of them on any machine")
	var tests strings.Builder
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (name == "bin" || name == ".git") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, "_test.go") {
			return err
		}
		text, err := os.ReadFile(name)
		tests.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	const model, list = "docs/reference/security.md", "applets/internal/doctest/testdata/security-tests.md"
	pages := readPages(t, model, list)
	numberedRow := regexp.MustCompile(`(?m)^\| (\d+) \| (.*) \|$`)
	claims := numberedRow.FindAllStringSubmatch(pages[model], -1)
	rows := numberedRow.FindAllStringSubmatch(pages[list], -1)
	if len(claims) == 0 || len(claims) != len(rows) {
		t.Fatalf("%s has %d claims, and %s has the tests of %d", model, len(claims), list, len(rows))
	}
	for _, claim := range claims {
		if !strings.Contains(pages[list], "\n| "+claim[1]+" | ") {
			t.Errorf("%s has no row for claim %s", list, claim[1])
		}
	}
	for _, row := range rows {
		names := regexp.MustCompile("(lab )?`([^`]+)`").FindAllStringSubmatch(row[2], -1)
		if len(names) == 0 {
			t.Errorf("claim %s names no test", row[1])
		}
		for _, name := range names {
			_, noCase := os.Stat("tools/lab/cases/" + name[2])
			declared := strings.Contains(tests.String(), strings.TrimSuffix("\nfunc "+name[2]+"(", "*("))
			if name[1] == "" && !declared || name[1] != "" && noCase != nil {
				t.Errorf("claim %s refers to %s, which does not exist", row[1], name[0])
			}
		}
	}
}
