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

// TestSecurity: each line of the threat model names a test, and all that it names exist.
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
	page, unread := os.ReadFile("docs/explanation/security.md")
	rows := regexp.MustCompile(`(?m)^\| (\d+) \|.*\| (.*) \|$`).FindAllStringSubmatch(string(page), -1)
	if err != nil || len(rows) == 0 {
		t.Fatalf("%d lines: %v, %v", len(rows), err, unread)
	}
	for _, row := range rows {
		names := regexp.MustCompile("(lab )?`([^`]+)`").FindAllStringSubmatch(row[2], -1)
		if len(names) == 0 {
			t.Errorf("line %s names no test", row[1])
		}
		for _, name := range names {
			_, noCase := os.Stat("tools/lab/cases/" + name[2])
			declared := strings.Contains(tests.String(), strings.TrimSuffix("\nfunc "+name[2]+"(", "*("))
			if name[1] == "" && !declared || name[1] != "" && noCase != nil {
				t.Errorf("line %s refers to %s, which does not exist", row[1], name[0])
			}
		}
	}
}
