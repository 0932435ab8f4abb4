//go:build linux

package applets_test

import (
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
	exit.Status(applets.Haobox().Run(t.Context(), env.Env, strings.Split("haobox "+words, " ")), env.Stderr)
	return env.Stdout.String() + env.Stderr.String()
}

func TestTree_StaysSmall(t *testing.T) {
	t.Parallel()
	help := typed(t, "help")
	commands := applets.Haobox().App().VisibleCommands()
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
	for _, c := range applets.Haobox().App().Commands {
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
	walk("", applets.Haobox().App().Commands)
}

func TestTree_Answers(t *testing.T) {
	t.Parallel()
	const remote = "--server https://luci.invalid "
	for words, want := range map[string]string{
		"aply":                                  "'config apply'?",
		"maintenance":                           "'cluster maintenance'?",
		"cluster status":                        "'haobox status'?",
		"node add":                              "'invite'?",
		"service add x --copies 2":              "copies",
		"service add x --check":                 "check",
		"apply x":                               "'config apply'?",
		remote + "config apply x":               "needs a token",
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
