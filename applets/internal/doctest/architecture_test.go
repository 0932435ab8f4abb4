package doctest

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TestArchitecture checks that each step of the paths through the code names a function of the file that it links to.
func TestArchitecture(t *testing.T) {
	atTop(t)
	page, err := os.ReadFile("docs/design.md")
	if err != nil {
		t.Fatal(err)
	}
	steps := regexp.MustCompile("\\[`(\\w+)`\\]\\((\\S+\\.go)\\)").FindAllStringSubmatch(string(page), -1)
	if len(steps) == 0 {
		t.Fatal("the page names no function")
	}
	for _, step := range steps {
		name, file := step[1], step[2]
		source, err := os.ReadFile(filepath.Join("docs", file))
		if !regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + name + `\(`).Match(source) {
			t.Errorf("%s has no function %s: %v", file, name, err)
		}
	}
}
