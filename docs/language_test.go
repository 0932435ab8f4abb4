package docs_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// A phrase is one that plain English does without.
type phrase struct{ text, instead string }

var phrases = []phrase{
	{text: "can not", instead: "cannot"},
	{text: "for ever", instead: "forever"},
	{text: "goes down hard", instead: "reboots at once"},
	{text: "any more", instead: "no longer"},
	{text: "anew", instead: "again"},
	{text: "passed over", instead: "ignored"},
	{text: "stands on", instead: "needs"},
	{text: "persons", instead: "administrators"},
	{text: "is no member", instead: "is not a member"},
	{text: "went on without", instead: "was cut off from"},
	{text: "nobody listens at", instead: "nothing is listening on"},
}

// oldLines are messages of the original programs. Scripts read them, so they stay.
var oldLines = []string{"can not be set together", "can not be longer than 8", "can not inherit", "can not start."}

func stilted(text string) (found []phrase) {
	text = strings.ReplaceAll(strings.ToLower(text), "there is no ", "") // good English
	for _, old := range oldLines {
		text = strings.ReplaceAll(text, old, "")
	}
	for _, p := range phrases {
		if strings.Contains(text, p.text) && regexp.MustCompile(`\b`+p.text+`\b`).MatchString(text) {
			found = append(found, p)
		}
	}
	return found
}

// TestLanguage looks for these phrases in documents, manual pages and the product's sources.
func TestLanguage(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all sources, and says the same of them on any machine")
	if got := stilted("It Can not wait for everyone; can not start."); !slices.Equal(got, phrases[:1]) {
		t.Fatalf("found %v in the example, want only %v", got, phrases[0])
	}
	check := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || strings.HasSuffix(name, "_test.go") ||
			!slices.Contains([]string{".go", ".md", ".5", ".8"}, filepath.Ext(name)) {
			return err
		}
		text, err := os.ReadFile(name)
		for _, p := range stilted(string(text)) {
			t.Errorf("%s: write %q instead of %q", name, p.instead, p.text)
		}
		return err
	}
	for _, root := range []string{"README.md", "CONTRIBUTING.md", "docs", "man", "applets", "internal", "platform"} {
		if err := filepath.WalkDir(root, check); err != nil {
			t.Error(err)
		}
	}
}
