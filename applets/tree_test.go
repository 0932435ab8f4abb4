//go:build linux

package applets_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/platformtest"
)

// typed returns all that "haobox WORDS" prints.
func typed(t *testing.T, words string) string {
	t.Helper()
	env := platformtest.NewEnv(t)
	exit.Status(haobox.Run(t.Context(), env.Env, applets.All(), strings.Split("haobox "+words, " ")), env.Stderr)
	return env.Stdout.String() + env.Stderr.String()
}

func TestTree_StaysSmall(t *testing.T) {
	t.Parallel()
	help := typed(t, "help")
	commands := haobox.App(nil).VisibleCommands()
	if lines := strings.Count(help, "\n"); len(commands) > 20 || lines > 65 {
		t.Errorf("there are %d commands, and the help has %d lines", len(commands), lines)
	}
	for _, c := range commands {
		if !strings.Contains(help, "\n   "+c.Name+"  ") {
			t.Errorf("the help lacks the command %s", c.Name)
		}
	}
	_, list, _ := strings.Cut(help, "APPLETS:")
	list, _, _ = strings.Cut(list, "\n\n")
	for _, e := range applets.All() {
		if e.Name != haobox.Name && !slices.Contains(strings.Fields(list), e.Name) {
			t.Errorf("the help lacks the applet %s: give it a group", e.Name)
		}
	}
}

func TestTree_OptionsHaveOneName(t *testing.T) {
	t.Parallel()
	comparesFiles := []string{"config import", "config corosync"} // Their --check is not a dry run.
	otherName := regexp.MustCompile(`^(check|preview|simulate|noop|pretend|copies)$`)
	var walk func(path string, c *cli.Command)
	walk = func(path string, c *cli.Command) {
		for _, f := range c.VisibleFlags() {
			if slices.ContainsFunc(f.Names(), otherName.MatchString) && !slices.Contains(comparesFiles, path) {
				t.Errorf("%s has the option %v: call it --dry-run or --clone", path, f.Names())
			}
		}
		for _, sub := range c.Subcommands {
			walk(path+" "+sub.Name, sub)
		}
	}
	for _, c := range haobox.App(nil).Commands {
		walk(c.Name, c)
	}
}

func TestTree_AllCommandsAcceptYes(t *testing.T) {
	t.Parallel()
	var walk func(path string, commands []*cli.Command)
	walk = func(path string, commands []*cli.Command) {
		for _, c := range commands {
			if len(c.Subcommands) > 0 {
				walk(path+c.Name+" ", c.Subcommands)
			} else if got := typed(t, path+c.Name+" --yes -y --help"); !strings.Contains(got, "USAGE:") {
				t.Errorf("haobox %s%s: %s", path, c.Name, got)
			}
		}
	}
	walk("", haobox.App(nil).Commands)
}

func TestTree_OldSpellingsWork(t *testing.T) {
	t.Parallel()
	for _, row := range haobox.OldSpellings() {
		if !haobox.IsCommand(strings.Fields(row[0])...) || !strings.Contains(typed(t, row[1]+" -h"), "USAGE:") {
			t.Errorf("%q leads to no command", row)
		}
		for _, form := range []string{"* --help", "help *", "complete * -", "--cluster stop * --json"} {
			old, now := strings.Replace(form, "*", row[0], 1), strings.Replace(form, "*", row[1], 1)
			if got, want := typed(t, old), typed(t, now); got != want || got == "" {
				t.Errorf("%s prints\n%s\nbut %s prints\n%s", old, got, now, want)
			}
		}
	}
}

func TestTree_Answers(t *testing.T) {
	t.Parallel()
	const remote = "--server https://luci.invalid "
	for words, want := range map[string]string{
		"aply":                                  "'config apply'?",
		"disram":                                "'cluster maintenance on'?",
		"maintenance":                           "'cluster maintenance'?",
		"cluster arm":                           "'maintenance off'?",
		"cluster status":                        "'haobox status'?",
		"quorum qdisk":                          "'disk'?",
		"node add":                              "'invite'?",
		"service add x --copies 2 --check -h":   "USAGE:",
		remote + "apply x":                      "needs a token",
		remote + "node attribute list":          "needs a token",
		remote + "node uninstall --dry-run":     "run it on a node",
		remote + "node unfence":                 "run it on a node",
		remote + "config import":                "run it on a node",
		remote + "fence history":                "run it on a node",
		remote + "config simulate /no-such.xml": "no-such.xml",
	} {
		if got := typed(t, words); !strings.Contains(got, want) {
			t.Errorf("haobox %s does not say %q: %s", words, want, got)
		}
	}
}

// TestTree_TextsUseListedSpellings reads the messages, the guides and the manual.
func TestTree_TextsUseListedSpellings(t *testing.T) {
	t.Parallel()
	var old []string
	for _, row := range haobox.OldSpellings() {
		old = append(old, row[0])
	}
	unlisted := regexp.MustCompile(`haobox (?:Cm )?((` + strings.Join(old, "|") + `)[^\w-]|` +
		"(service|node|fence|drill|roll|quorum|postgres|cluster|config (apply|undo))[^`\"\n]* --(check|copies)\\b)")
	exempt := []string{
		"docs/adr", "docs/faults.md", "docs/update.md", // history, and commands for an older release
		"applets/applets.go",
		// These have texts that are hashed, or that mark a record.
		"internal/cluster/localnode/secret.go", "internal/cluster/trust/truststore/records.go",
		"internal/admin/node/sharedstorage/relay.go", "internal/admin/config/pacemaker/adopt/adopt.go",
	}
	check := func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "/testdata/") ||
			slices.Contains(exempt, path) || slices.Contains(exempt, filepath.Dir(path)) {
			return err
		}
		text, err := os.ReadFile(path)
		for _, found := range unlisted.FindAll(text, -1) {
			t.Errorf("%s has the old spelling %q", path, found)
		}
		return err
	}
	for _, top := range []string{"README.md", "docs", "man", "conf", "applets", "internal", "platform"} {
		if err := filepath.WalkDir(top, check); err != nil {
			t.Fatal(err)
		}
	}
}
