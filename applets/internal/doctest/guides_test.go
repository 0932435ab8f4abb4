package doctest

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/applet"
)

// readPages returns the text of each file that matches one of the patterns, by its name.
func readPages(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range patterns {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			pages[name] = string(text)
		}
	}
	return pages
}

// section returns the text of a page from a heading of the second level to the next.
func section(t *testing.T, page, heading string) string {
	t.Helper()
	_, rest, found := strings.Cut(readPages(t, page)[page], "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	text, _, _ := strings.Cut(rest, "\n## ")
	return text
}

// guides are the pages for users, as patterns for readPages.
var guides = []string{"docs/guides/*.md", "docs/reference/*.md"}

// typedCommand matches the arguments of a haobox command in a code span, or at the start of a line in a code block.
var typedCommand = regexp.MustCompile("(?m)`haobox\\s+([^`|]+)|^ {4,}(?:\\w*[#$] )?(?:bin/)?haobox (\\S[^#|;\n]*)")

// commandFault says which of the arguments of haobox is not a present command or one of its options, or returns "".
func commandFault(app *cli.App, arguments string) string {
	words := strings.Fields(regexp.MustCompile(`'[^']*'|"[^"]*"| -- (?s:.*)`).ReplaceAllString(arguments, " X"))
	command := &cli.Command{Name: app.Name, Subcommands: app.Commands}
	for len(words) > 0 && len(command.Subcommands) > 0 && regexp.MustCompile(`^[a-z]`).MatchString(words[0]) {
		next := command.Command(words[0])
		if next == nil {
			return fmt.Sprintf("%s has no command %s", command.Name, words[0])
		}
		command, words = next, words[1:]
	}
	flags := slices.Concat(command.Flags, app.Flags)
	for _, word := range words {
		option, isOption := strings.CutPrefix(strings.Split(word, "=")[0], "--")
		if isOption && !slices.ContainsFunc(flags, func(f cli.Flag) bool { return f.Names()[0] == option }) {
			return fmt.Sprintf("%s has no option --%s", command.Name, option)
		}
	}
	return ""
}

// TestGuides_CommandsExist checks that the guides use the present spellings of commands and options.
func TestGuides_CommandsExist(t *testing.T) {
	atTop(t)
	all := applets.All()
	app, checked := applets.Haobox().App(), 0
	for _, wrong := range []string{"disarm", "service melt shop", "roll --restart -- true"} {
		if commandFault(app, wrong) == "" {
			t.Errorf("found no fault in %q", wrong)
		}
	}
	pages := readPages(t, slices.Concat(guides, []string{"README.md", "docs/*.md"})...)
	for name, text := range pages {
		for _, match := range typedCommand.FindAllStringSubmatch(text, -1) {
			arguments := match[1] + match[2]
			first, _, _ := strings.Cut(arguments, " ")
			if slices.ContainsFunc(all, func(e applet.Entry) bool { return e.Name == first }) {
				continue
			}
			checked++
			if fault := commandFault(app, arguments); fault != "" {
				t.Errorf("%s: haobox %s: %s", name, arguments, fault)
			}
		}
	}
	if checked < 300 {
		t.Errorf("found only %d commands", checked)
	}
}

// TestLinks_Sections checks that a link to a section of a document leads to a heading.
func TestLinks_Sections(t *testing.T) {
	atTop(t)
	heading, punctuation := regexp.MustCompile(`(?m)^#+ (.*)`), regexp.MustCompile(`[^\w -]`)
	link := regexp.MustCompile(`\]\(([\w./-]+\.md)?#([^)]+)\)`)
	pages, sections := readPages(t, "*.md", "*/*.md", "docs/*/*.md"), map[string]bool{}
	for name, text := range pages {
		for _, match := range heading.FindAllStringSubmatch(text, -1) {
			words := punctuation.ReplaceAllString(strings.ToLower(match[1]), "")
			sections[name+"#"+strings.ReplaceAll(words, " ", "-")] = true
		}
	}
	for name, text := range pages {
		for _, match := range link.FindAllStringSubmatch(text, -1) {
			target := filepath.Join(filepath.Dir(name), cmp.Or(match[1], filepath.Base(name))) + "#" + match[2]
			if !sections[target] {
				t.Errorf("%s: there is no section %s", name, target)
			}
		}
	}
}

// TestGuides_RecipesHaveCases checks that the lab types every recipe.
func TestGuides_RecipesHaveCases(t *testing.T) {
	atTop(t)
	const page = "docs/guides/recipes.md"
	recipes := section(t, page, "Applications on a shared disk")
	var want []string
	for _, heading := range regexp.MustCompile(`(?m)^### (\w+)`).FindAllStringSubmatch(recipes, -1) {
		want = append(want, "tools/lab/cases/recipe-"+strings.ToLower(heading[1]))
	}
	slices.Sort(want)
	if got := slices.Sorted(maps.Keys(readPages(t, "tools/lab/cases/recipe-*"))); !slices.Equal(got, want) {
		t.Errorf("the lab has %q, but %s needs %q", got, page, want)
	}
}
