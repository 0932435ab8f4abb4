package doctest

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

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
