package doctest

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// eachLine calls visit with "FILE:LINE" and the text of each line, in the project's files whose names match pattern.
// It leaves out what git and the builds keep in the tree.
func eachLine(t *testing.T, pattern string, visit func(place, line string)) {
	t.Helper()
	err := filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		isHidden := path != "." && path != ".ci" && strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (isHidden || path == "bin" || path == "dist") {
			return fs.SkipDir
		}
		matches, err := filepath.Match(pattern, entry.Name())
		if !matches || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		for i, line := range strings.Split(string(text), "\n") {
			visit(path+":"+strconv.Itoa(i+1), line)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

var (
	sourcePath = regexp.MustCompile(`(?:^|[^\w/.-])(?:\.\.?/)*((?:internal|applets|conf|platform|tools)/[\w/.*-]*)`)
	goName     = regexp.MustCompile(`\.[A-Z].*`)
)

// sourcePaths returns the paths into the sources that a line names, as patterns for filepath.Glob.
// The placeholder NAME stands for any name, and a Go name after a package is cut off.
func sourcePaths(line string) (paths []string) {
	for _, match := range sourcePath.FindAllStringSubmatch(line, -1) {
		path := goName.ReplaceAllString(strings.ReplaceAll(match[1], "NAME", "*"), "")
		paths = append(paths, strings.TrimRight(path, "./"))
	}
	return paths
}

// TestPaths: each file or folder of the sources that a document names exists. The change log may name former ones.
func TestPaths(t *testing.T) {
	atTop(t)
	got := sourcePaths("`internal/a.B`, [c](../tools/c.md), /usr/tools/d, ./platform/... and applets/NAME/.")
	want := []string{"internal/a", "tools/c.md", "platform", "applets/*"}
	if !slices.Equal(got, want) {
		t.Fatalf("found %q in the example, want %q", got, want)
	}
	eachLine(t, "*.md", func(place, line string) {
		if strings.HasPrefix(place, "CHANGELOG.md:") {
			return
		}
		for _, path := range sourcePaths(line) {
			files, err := filepath.Glob(path)
			if err != nil || len(files) == 0 {
				t.Errorf("%s: there is no %s", place, path)
			}
		}
	})
}
