package doctest

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// messagePhrases are rejected in the product's messages, as well as phrases and prosePhrases. Comments and identifiers
// may have them.
var messagePhrases = []phrase{
	{text: "with copies", instead: "clone"},
	{text: "has copies", instead: "is a clone"},
	{text: "all copies", instead: "all instances"},
	{text: "its copy", instead: "its instance"},
	{text: "another copy", instead: "another instance"},
	{text: "the copy on", instead: "the instance on"},
	{text: "disarm", instead: "maintenance mode"},
	{text: "disarmed", instead: "in maintenance mode"},
	{text: "heir", instead: "successor"},
	{text: "folder", instead: "directory"},
	{text: "folders", instead: "directories"},
	{text: "blanks", instead: "spaces"},
	{text: "a person", instead: "an administrator"},
	{text: "under way", instead: "in progress"},
	{text: "left in order", instead: "left cleanly"},
	{text: "down in order", instead: "down cleanly"},
	{text: "broken off", instead: "interrupted"},
	{text: "goes on", instead: "continues"},
	{text: "go on", instead: "continue"},
	{text: "data are", instead: "data is"},
	{text: "exists already", instead: "already exists"},
	{text: "exclude each other", instead: "cannot be combined"},
	{text: "tells more", instead: "shows details"},
}

// identifiers matches what is not prose in a string: a single word, such as a key, and paths and struct tags.
var identifiers = regexp.MustCompile(`^\S*$|\S*/\S*|\w+:"[^"]*"`)

// notMessages are values that are saved or sent to other programs, and a field in the dump of a record.
var notMessages = []string{
	"in force", "the present data are aside", ", heir ",
	"rgmanager on the service's node has ended, or that node has failed; the cluster goes on",
}

// messages returns the strings of a Go source without identifiers, one per line. Concatenated literals are joined.
func messages(source []byte) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), source, nil, 0)
	var all strings.Builder
	var parts []string
	for {
		_, kind, literal := s.Scan()
		if kind == token.STRING {
			part, _ := strconv.Unquote(literal) // The compiler has checked it.
			parts = append(parts, part)
		} else if kind != token.ADD && parts != nil {
			if text := strings.Join(parts, ""); !slices.Contains(notMessages, text) {
				all.WriteString(identifiers.ReplaceAllString(text, "-") + "\n")
			}
			parts = nil
		}
		if kind == token.EOF {
			return all.String()
		}
	}
}

// TestLanguage_Messages keeps words of our own out of errors, log lines and help texts.
func TestLanguage_Messages(t *testing.T) {
	atTop(t)
	testskip.IfForeign(t, "reads all sources, and says the same of them on any machine")
	banned := slices.Concat(phrases, prosePhrases, messagePhrases)
	const example = `f("heir", "POST /v1/disarm", folder, "it is under " +
		"way") // It goes on.`
	if got := stilted(messages([]byte(example)), banned); len(got) != 1 || got[0].text != "under way" {
		t.Fatalf(`found %v in the example, want only "under way"`, got)
	}
	check := func(name string, _ fs.DirEntry, err error) error {
		forTests := strings.HasSuffix(name, "_test.go") || strings.HasSuffix(filepath.Dir(name), "test")
		if err != nil || forTests || filepath.Ext(name) != ".go" {
			return err
		}
		source, err := os.ReadFile(name)
		for _, p := range stilted(messages(source), banned) {
			t.Errorf("%s: write %q instead of %q in messages", name, p.instead, p.text)
		}
		return err
	}
	for _, root := range []string{"applets", "internal", "platform"} {
		if err := filepath.WalkDir(root, check); err != nil {
			t.Error(err)
		}
	}
}
