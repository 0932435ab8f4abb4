// This file checks the documents as a user gets them, and all that points to them.

package packaging_test

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// texts maps the names of files to their text.
type texts map[string]string

// readAll reads the files in a folder of tree that keep accepts.
func readAll(t *testing.T, tree fs.FS, folder string, keep func(name string) bool) texts {
	t.Helper()
	all := texts{}
	err := fs.WalkDir(tree, folder, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "testdata":
			return fs.SkipDir
		case entry.IsDir() || !keep(name):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		all[name] = string(text)
		return err
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("found %d files in %s: %v", len(all), folder, err)
	}
	return all
}

// installed returns what the packages have in /usr/share/doc/haobox.
func installed(t *testing.T) texts {
	t.Helper()
	testskip.IfForeign(t, "reads the sources")
	dir := t.TempDir()
	if out, err := exec.CommandContext(t.Context(), "../tools/install-docs", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return readAll(t, os.DirFS(dir), ".", func(string) bool { return true })
}

// shipped returns the other texts that users see: the manual pages, the system files, and the program's strings.
func shipped(t *testing.T) texts {
	t.Helper()
	all := texts{}
	for _, folder := range []string{"applets", "internal", "platform", "conf", "man", "packaging"} {
		hasData := slices.Contains([]string{"conf", "man", "packaging"}, folder)
		for name, text := range readAll(t, os.DirFS(".."), folder, func(name string) bool {
			if path.Ext(name) == ".go" {
				return !strings.HasSuffix(name, "_test.go")
			}
			return hasData && path.Ext(name) != ".md" && !strings.Contains(name, "/testdata/")
		}) {
			if path.Ext(name) == ".go" {
				text = stringLiterals(text)
			}
			all[name] = text
		}
	}
	return all
}

// stringLiterals returns those of a Go file, one a line.
func stringLiterals(source string) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	var all strings.Builder
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		if kind == token.STRING {
			all.WriteString(text + "\n")
		}
	}
	return all.String()
}

func TestDocuments_Links(t *testing.T) {
	t.Parallel()
	documents, links := installed(t), 0
	link := regexp.MustCompile(`\]\(([^)#:]+)[#)]`)
	for name, text := range documents {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(text, -1) {
			links++
			if _, ok := documents[path.Join(path.Dir(name), m[1])]; !ok {
				t.Errorf("%s: the link to %s is dead once it is installed", name, m[1])
			}
		}
	}
	if links == 0 {
		t.Error("the installed pages have lost their links")
	}
}

// TestDocuments_Pointers: a message, a manual page or a unit names a document by the path that it is installed at.
func TestDocuments_Pointers(t *testing.T) {
	t.Parallel()
	documents := installed(t)
	installedPath := regexp.MustCompile(`(?:/usr/share/doc/haobox|/opt/haobox/doc)/([\w./-]*\w)`)
	check := func(name, text string) {
		for _, m := range installedPath.FindAllStringSubmatch(text, -1) {
			if _, ok := documents[m[1]]; !ok && !slices.Contains([]string{"examples", "guides", "reference"}, m[1]) {
				t.Errorf("%s names %s, which is not installed", name, m[0])
			}
		}
	}
	for name, text := range documents {
		check(name, text)
	}
	anyPage := regexp.MustCompile(`[\w./-]+\.md\b`)
	for name, text := range shipped(t) {
		check(name, text)
		for _, page := range anyPage.FindAllString(installedPath.ReplaceAllString(text, ""), -1) {
			t.Errorf("%s names %s; users have it below /usr/share/doc/haobox, if at all", name, page)
		}
	}
}

// cited are the real domains that our texts name as a source, a namespace or a download.
var cited = []string{
	"github.com", "golang.org", "w3.org", "relaxng.org", "apache.org", "coreos.com", "standardwebhooks.com",
	"www.ibm.com", "access.redhat.com", "bugzilla.redhat.com", "cloud.debian.org", "postgresql.org", "pgregory.net",
	// phasim prints the names of IBM's paper, and connects to nothing.
	"ausprv.stglabs.ibm.com",
}

// TestExamples_Hosts: whoever copies an example must not send a password to a stranger's machine.
func TestExamples_Hosts(t *testing.T) {
	t.Parallel()
	host := regexp.MustCompile(`(?m)\b((?:[a-z0-9-]+\.)+(?:com|net|org|edu|gov|io|de|eu|uk))(?:[^\w.-]|\.?$|\.\s)`)
	allowed := append([]string{"example.com", "example.net", "example.org"}, cited...)
	for _, group := range []texts{installed(t), shipped(t)} {
		for name, text := range group {
			for _, m := range host.FindAllStringSubmatch(text, -1) {
				if !slices.ContainsFunc(allowed, func(d string) bool { return strings.HasSuffix("."+m[1], "."+d) }) {
					t.Errorf("%s names the host %s; use example.org, or list a source in cited", name, m[1])
				}
			}
		}
	}
}

// TestUpgradeSteps: the installed pages have each command that a release has removed in one row with its successor.
func TestUpgradeSteps(t *testing.T) {
	t.Parallel()
	documents := installed(t)
	rows := regexp.MustCompile(`(?m)^\|.*`).FindAllString(documents["CHANGELOG.md"]+documents["guides/install.md"], -1)
	removed, err := os.ReadFile("testdata/removed-commands.tsv")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(removed)) {
		old, successor, _ := strings.Cut(strings.TrimSpace(line), "\t")
		if !slices.ContainsFunc(rows, func(row string) bool {
			return strings.Contains(row, "`"+old+"`") && strings.Contains(row, "`"+successor+"`")
		}) {
			t.Errorf("no upgrade step says that %q is now %q", old, successor)
		}
	}
}
