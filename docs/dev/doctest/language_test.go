package doctest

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

// prosePhrases have a standard term in the trade. They are rejected only in the prose of documents and manual pages,
// so that a page can still quote a message or name an identifier that contains one.
var prosePhrases = []phrase{
	{text: "mend", instead: "fix"},
	{text: "mends", instead: "fixes"},
	{text: "mended", instead: "fixed"},
	{text: "in force", instead: "active"},
	{text: "take back", instead: "roll back"},
	{text: "takes back", instead: "rolls back"},
	{text: "is taken back", instead: "is rolled back"},
	{text: "end the trust", instead: "revoke the trust"},
	{text: "is no node", instead: "is not a node"},
}

var (
	// markdownQuotes matches code blocks, code spans, link targets and quotations.
	markdownQuotes = regexp.MustCompile("(?ms)^```.*?^```|^    [^\n]*|`[^`]*`|\\]\\([^)]*\\)|\"[^\"\n]*\"")
	// mdocQuotes matches displays, and the macros for literal or quoted text.
	mdocQuotes = regexp.MustCompile(`(?ms)^\.Bd .*?^\.Ed$|^\.(Dl|Dq|Li|Ql|Qq) [^\n]*`)
)

// prose returns the text of a document or manual page as one line, with a dash in place of all that it quotes.
// It returns nothing for Go sources, and for decision records, which keep the words of their time.
func prose(name, text string) string {
	if filepath.Ext(name) == ".go" || strings.HasPrefix(name, "docs/dev/adr/") {
		return ""
	}
	quotes := mdocQuotes
	if filepath.Ext(name) == ".md" {
		quotes = markdownQuotes
	}
	return strings.Join(strings.Fields(quotes.ReplaceAllString(text, " - ")), " ")
}

// oldLines are messages of the original programs. Scripts read them, so they stay.
var oldLines = []string{"can not be set together", "can not be longer than 8", "can not inherit", "can not start."}

// goodEnglish removes what contains a rejected phrase, and is right all the same.
var goodEnglish = strings.NewReplacer("there is no ", "", " on standby", "")

func stilted(text string, list []phrase) (found []phrase) {
	text = goodEnglish.Replace(strings.ToLower(text))
	for _, old := range oldLines {
		text = strings.ReplaceAll(text, old, "")
	}
	for _, p := range list {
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
	if got := stilted("It Can not wait for everyone; can not start.", phrases); !slices.Equal(got, phrases[:1]) {
		t.Fatalf("found %v in the example, want only %v", got, phrases[0])
	}
	check := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || strings.HasSuffix(name, "_test.go") ||
			!slices.Contains([]string{".go", ".md", ".5", ".8"}, filepath.Ext(name)) {
			return err
		}
		text, err := os.ReadFile(name)
		found := stilted(string(text), phrases)
		for _, p := range append(found, stilted(prose(name, string(text)), prosePhrases)...) {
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

// TestLanguage_Prose checks that a phrase is found in prose, even across lines, but not in quoted output.
func TestLanguage_Prose(t *testing.T) {
	for _, c := range []struct {
		name, text string
		want       int
	}{
		{"wrapped.md", "The file is in\nforce.\n", 1},
		{"after-code.md", "    output\n\n```\noutput\n```\nMend `it`.\n", 1},
		{"quoted.md", "    in force\n\n```\nin force\n```\n`in force`, \"in force\", [a link](#mend-it)\n", 0},
		{"after-code.8", ".Bd -literal\noutput\n.Ed\n.Ql it\nis in force.\n", 1},
		{"quoted.8", ".Bd -literal\nin force\n.Ed\n.Ql in force\n", 0},
		{"source.go", "// It is in force.\n", 0},
		{"docs/dev/adr/record.md", "It is in force.\n", 0},
	} {
		if got := stilted(prose(c.name, c.text), prosePhrases); len(got) != c.want {
			t.Errorf("%s: found %v, want %d phrases", c.name, got, c.want)
		}
	}
}
