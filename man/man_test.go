// Package man_test keeps the manual pages equal to what the binary says about itself.
// "make man" rewrites their generated parts, and README.md.
package man_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

var prebuilt = flag.String("binary", "", "ask this haobox instead of building one")

var (
	generatedPart = regexp.MustCompile(`(?ms)^(\.\\" BEGIN ([^:\n]+):.*?\n).*?^(\.\\" END\n)`)
	note          = regexp.MustCompile(`(?ms)^\.\\" note on (.*?)\n.*?^\.\\" end of note\n`)
)

// TestPages checks that each applet has a page, and that its generated parts are complete and up to date.
func TestPages(t *testing.T) {
	t.Parallel()
	b := binary(*prebuilt)
	if b == "" {
		b = binary(cmdtest.Build(t))
	}
	for row := range strings.Lines(b.output(t, "haobox", "--list-full")) {
		fields := strings.Split(row, "\t")
		name, file, aliases, links := fields[0], fields[0]+"."+fields[2], fields[3], fields[4]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := b.describe(t, name)
			needed := append(strings.Split(aliases, ","), "BEGIN synopsis:")
			if strings.HasPrefix(links, "share/cluster/") {
				needed = append(needed, "BEGIN parameters:")
			} else {
				needed = append(needed, "BEGIN options:")
			}
			if name == "haobox" {
				needed = append(needed, "BEGIN index:")
				page := b.checkPage(t, file, subject{applet: name, command: c}, needed)
				checkMentions(t, page+b.checkCommandPages(t, c))
				return
			}
			if len(c.subcommands) > 0 {
				needed = append(needed, "BEGIN commands:")
			}
			checkMentions(t, b.checkPage(t, file, subject{applet: name, command: c}, needed))
		})
	}
}

// A subject is what a page describes: an applet, or the command of an applet that is at path.
type subject struct {
	applet          string
	path            []string
	command, parent *command
}

// checkCommandPages checks the page of each command of haobox, such as haobox-service(8), and returns their text.
func (b binary) checkCommandPages(t *testing.T, haobox *command) (text string) {
	t.Helper()
	for _, c := range haobox.subcommands {
		if !c.hasPage() {
			continue
		}
		needed := []string{"BEGIN name:", "BEGIN synopsis:", "BEGIN description:"}
		if len(c.subcommands) > 0 {
			needed = append(needed, "BEGIN commands:")
		}
		text += b.checkPage(t, "haobox-"+c.head+".8", subject{"haobox", []string{c.head}, c, haobox}, needed)
	}
	return text
}

// checkPage checks that a page has the needed texts and that its generated parts are up to date, and returns it.
func (b binary) checkPage(t *testing.T, file string, s subject, needed []string) string {
	t.Helper()
	page := read(t, file)
	for _, text := range needed {
		if !strings.Contains(page, text) {
			t.Errorf("%s lacks %q", file, text)
		}
	}
	page = generatedPart.ReplaceAllStringFunc(page, func(old string) string { return b.regenerate(t, s, old) })
	goldentest.Compare(t, file, page)
	return page
}

// regenerate returns a generated part of a page. It keeps the notes of the old one.
func (b binary) regenerate(t *testing.T, s subject, old string) string {
	t.Helper()
	w := writer{notes: map[string]string{}}
	for _, m := range note.FindAllStringSubmatch(old, -1) {
		w.notes[m[1]] += m[0]
	}
	m := generatedPart.FindStringSubmatch(old)
	kind, unlisted, _ := strings.Cut(m[2], " of ")
	c := s.command
	if unlisted != "" {
		c = b.describe(t, s.applet, unlisted)
	}
	switch kind {
	case "name":
		w.name(s.applet, c)
	case "synopsis":
		w.synopsis(c)
	case "description":
		w.command(s.path, c, s.parent, nil)
	case "options":
		w.options(nil, c.options)
	case "index":
		w.index(s.applet, c)
	case "commands":
		w.commands(s.path, c)
	case "parameters":
		w.parameters(b.parameters(t, s.applet))
	}
	if w.Len() == 0 {
		t.Errorf("the help has no %s", m[2])
	}
	for key := range w.notes {
		t.Errorf("there is a note on %q, which the help does not list: rename or remove the note", key)
		w.note(key) // -update must not lose it
	}
	return m[1] + w.String() + m[3]
}

// checkMentions checks that the long options in the prose of a page exist. Write those of other commands with Ql.
func checkMentions(t *testing.T, page string) {
	t.Helper()
	option := regexp.MustCompile(`\bFl -[-\w]+`)
	generated := note.ReplaceAllString(strings.Join(generatedPart.FindAllString(page, -1), ""), "")
	known := append(option.FindAllString(generated, -1), "Fl -help", "Fl -json")
	for _, mention := range option.FindAllString(page, -1) {
		if !slices.Contains(known, mention) {
			t.Errorf("the prose has %q, which the help does not list", mention)
		}
	}
}

// TestReferences checks that the pages refer only to those pages of haobox that exist.
func TestReferences(t *testing.T) {
	reference, all := regexp.MustCompile(`\bXr (haobox\S*) (\d)`), pages(t)
	for _, page := range all {
		for _, m := range reference.FindAllStringSubmatch(read(t, page), -1) {
			if !slices.Contains(all, m[1]+"."+m[2]) {
				t.Errorf("%s refers to %s(%s), which does not exist", page, m[1], m[2])
			}
		}
	}
}

// TestTitles checks that the title of each page has the name and the section of its file.
func TestTitles(t *testing.T) {
	for _, page := range pages(t) {
		section := filepath.Ext(page)
		want := ".Dt " + strings.ToUpper(strings.TrimSuffix(page, section)) + " " + section[1:]
		if !strings.Contains(read(t, page), "\n"+want+"\n") {
			t.Errorf("%s has no line %q", page, want)
		}
	}
}

const differencesHead = `# Differences from the originals

The applets keep the names, options, exit statuses and output of the programs that they replace. This page lists where
they differ on purpose. See also [all manual pages](../docs/reference/commands.md), and
[what haobox leaves out](../docs/reference/limits.md).

<!-- "make man" copies this from the sections DIFFERENCES FROM THE ORIGINAL. Edit those. -->
`

// TestDifferences checks that README.md has the differences of all pages, and that the project's README links to it.
func TestDifferences(t *testing.T) {
	section := regexp.MustCompile(`(?s)\n\.Sh DIFFERENCES FROM THE ORIGINAL\n(.*?)\n\.Sh `)
	var index strings.Builder
	for _, page := range pages(t) {
		if m := section.FindStringSubmatch(read(t, page)); m != nil {
			name := strings.TrimSuffix(page, filepath.Ext(page))
			fmt.Fprintf(&index, "\n## [%s](%s)\n\n%s\n", name, page, markdown(t, m[1]))
		}
	}
	goldentest.Compare(t, "README.md", differencesHead+index.String())
	if !strings.Contains(read(t, "../README.md"), "(man/README.md)") {
		t.Error("the project's README does not link to man/README.md")
	}
}

// markdown converts the few macros that a list of differences may use.
func markdown(t *testing.T, mdoc string) string {
	t.Helper()
	for _, rule := range [][2]string{
		{`(?m)^\.Ql (.*?)(?: ([.,;:]))?$`, "`$1`$2"},
		{`(?m)^\.Xr (\S+) (\d) ?(.?)$`, "[$1($2)]($1.$2)$3"},
		{`\n?\.Bl -bullet`, "\r"}, {`\n\.It\n`, "\r- "}, {`\n\.El|\\&`, ""},
	} {
		mdoc = regexp.MustCompile(rule[0]).ReplaceAllString(mdoc, rule[1])
	}
	if macro := regexp.MustCompile(`(?m)(^|\r- )\..*`).FindString(mdoc); macro != "" {
		t.Errorf("%q: a list of differences can use only Bl -bullet, It, El, Ql and Xr", macro)
	}
	return strings.TrimSpace(strings.NewReplacer("\n", " ", "\r", "\n").Replace(mdoc))
}

func pages(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob("*.[1-8]")
	if err != nil || len(names) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	return names
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
