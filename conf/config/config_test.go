package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const rngFile = "../cluster.rng"

func TestRelaxNG_File(t *testing.T) {
	t.Parallel()
	got := RelaxNG(resource.Builtin())
	goldentest.Compare(t, rngFile, string(got))
}

// corpus returns the test files: their prefix says what is to be expected. ok
// has no issue, warn only warnings, err a contradiction but keeps the grammar,
// bad breaks the grammar, xml is not well-formed.
func corpus(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("testdata/corpus/*.conf")
	if err != nil || len(files) < 60 {
		t.Fatalf("%d files in the corpus, %v; there should be 60", len(files), err)
	}
	return files
}

func kindOf(file string) string {
	kind, _, _ := strings.Cut(filepath.Base(file), "-")
	return kind
}

// TestCorpus compares every finding of every file with the golden file, and
// its verdict with the file's name.
func TestCorpus(t *testing.T) {
	t.Parallel()
	var all strings.Builder
	rules := resource.Builtin()
	for _, file := range corpus(t) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Base(file)
		fmt.Fprintf(&all, "# %s\n", name)
		doc, err := xmldoc.Parse(name, text) // as ccs_config_validate, which names a wrong root element
		var syn *xmldoc.SyntaxError
		if kindOf(file) == "xml" {
			if !errors.As(err, &syn) {
				t.Errorf("%s: got %v, want a syntax error", name, err)
				continue
			}
			fmt.Fprintf(&all, "%v\n", err)
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		r := Validate(doc, Options{Rules: rules})
		for _, i := range r.Issues {
			line := i.Legacy()
			if i.Schema {
				line += " | " + i.Text
			}
			if strings.ContainsAny(line, "\n\r") || strings.Contains(line, "SECRETPW") ||
				strings.Contains(line, "HUSHHUSH") {
				t.Errorf("%s: not one line without secrets: %q", name, line)
			}
			all.WriteString(line + "\n")
		}
		got := "ok"
		switch {
		case slices.ContainsFunc(r.Issues, func(i Issue) bool { return i.Schema }):
			got = "bad"
		case !r.Valid():
			got = "err"
		case len(r.Issues) > 0:
			got = "warn"
		}
		if want := kindOf(file); got != want {
			t.Errorf("%s: the verdict is %q:\n%v", name, got, r.Issues)
		}
		if diff := cmp.Diff(string(text), string(doc.Bytes())); diff != "" {
			t.Errorf("%s: written differently (-want +got)\n%s", name, diff)
		}
	}
	goldentest.Compare(t, "testdata/corpus.golden", all.String())
}

// The manual pages name every element and attribute of the grammar but those
// of the resource types, which their agents document.
func TestManualPage_Complete(t *testing.T) {
	t.Parallel()
	var text []byte
	for _, name := range []string{"cluster.conf.5", "qdisk.5"} {
		page, err := os.ReadFile("../../man/" + name)
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, page...)
	}
	words := map[string]bool{}
	for _, w := range strings.FieldsFunc(string(text), func(r rune) bool {
		return !strings.ContainsRune("_-", r) && (r < '0' || r > 'z' || r > '9' && r < 'A' || r > 'Z' && r < 'a')
	}) {
		words[w] = true
	}
	g := newGrammar(resource.Builtin())
	for _, key := range g.order {
		d := g.defs[key]
		if strings.Contains(key, ":") {
			continue
		}
		if !words[d.name] {
			t.Errorf("element %s is missing", d.name)
		}
		for _, a := range d.attrs {
			if !words[a.name] {
				t.Errorf("attribute %s of %s is missing", a.name, d.name)
			}
		}
	}
}

// A finding is one line of some length, whatever the names in the file are.
func TestValidate_FindingsAreShortLines(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 1<<20) + "&#10;"
	text := `<cluster name="zc" config_version="1"><clusternodes><clusternode name="` + long +
		`" nodeid="1"/><clusternode name="` + long + `" nodeid="1"/></clusternodes>` +
		`<rm ` + strings.Repeat("y", 1<<20) + `="1"><service name="` + long + `" domain="` + long + `" depend="` +
		long + `"/></rm></cluster>`
	doc, err := Parse("f", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	issues := Validate(doc, Options{}).Issues
	if len(issues) < 8 {
		t.Errorf("%d findings: %v", len(issues), issues)
	}
	for _, i := range issues {
		if s := i.String(); len(s) > 4096 || strings.Contains(s, "\n") {
			t.Errorf("%d bytes: %.300q", len(s), s)
		}
	}
}
