package rhel6_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/rhel6"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// machine is a new node: it has httpd as a unit, and no scripts.
func machine() rhel6.Machine {
	return rhel6.Machine{
		Rules:    resource.Builtin(),
		HasAgent: func(agent string) bool { return agent != "fence_wti" },
		HasFile:  func(string) bool { return false },
		HasUnit:  func(unit string) bool { return unit == "httpd.service" },
	}
}

// TestNew: a file with everything that RHEL 6 had and we do not.
func TestNew(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/rhel6.conf")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := config.Parse("cluster.conf", text)
	if err != nil {
		t.Fatal(err)
	}
	r := rhel6.New(doc, machine())
	if r.Done() || string(doc.Bytes()) != string(text) {
		t.Error("nothing is left to a person, or the original was changed")
	}
	goldentest.Compare(t, "testdata/rhel6.txt", rhel6.Text(r.Rows))
	goldentest.Compare(t, "testdata/rhel6.corrected", string(r.Doc.Bytes()))
}

// TestNew_Corpus: whatever the file, the corrected one can be read, keeps every
// comment, needs no further correction, and is valid where nothing is left to do.
func TestNew_Corpus(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../*/testdata/*.conf")
	links, _ := filepath.Glob("../../config/corosyncconf/testdata/*.conf")
	corpus, _ := filepath.Glob("../../config/testdata/corpus/*.conf")
	files = slices.Concat(files, links, corpus)
	if err != nil || len(files) < 100 {
		t.Fatalf("only %d files: %v", len(files), err)
	}
	m := machine()
	m.HasFile = func(string) bool { return true }
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		doc, err := config.Parse(file, text)
		if err != nil {
			continue
		}
		r := rhel6.New(doc, m)
		again, err := config.Parse(file, r.Doc.Bytes())
		if err != nil {
			t.Errorf("the corrected file cannot be read: %v", err)
			continue
		}
		if had, has := strings.Count(string(text), "<!--"), strings.Count(string(r.Doc.Bytes()), "<!--"); had != has {
			t.Errorf("%s: %d comments became %d", file, had, has)
		}
		if report := config.Validate(again, config.Options{Rules: m.Rules}); r.Done() && !report.Valid() {
			t.Errorf("nothing is left to do, but the corrected file has faults: %v", report.Issues)
		}
		for _, row := range rhel6.New(again, m).Rows {
			if row.Corrected != "" {
				t.Errorf("%s: the corrected file is corrected again: %+v", file, row)
			}
		}
	}
}

// TestNew_WithoutGFS2: a volume group of one service moves to XFS; a shared one cannot.
func TestNew_WithoutGFS2(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/gfs2.conf")
	if err != nil {
		t.Fatal(err)
	}
	doc, err := config.Parse("cluster.conf", text)
	if err != nil {
		t.Fatal(err)
	}
	m := machine()
	m.WithoutGFS2 = true
	r := rhel6.New(doc, m)
	goldentest.Compare(t, "testdata/gfs2.txt", rhel6.Text(r.Rows)+string(r.Doc.Bytes()))
}
