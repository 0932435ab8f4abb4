// This file answers an unknown command with the one that was probably meant.

package haobox

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/suggest"
)

// otherWords maps what users of pcs, crmsh and other tools type to our words for it. Where a value has several
// words, the first that is a command at that level is suggested.
var otherWords = map[string]string{
	"resource": "service", "stonith": "fence", "setup": "init", "configure": "config", "create": "add",
	"add": "invite", "delete": "remove", "rm": "remove", "ls": "list", "status": "list", "relocate": "move",
	"migrate": "move", "enable": "start on", "cleanup": "start", "disable": "stop off", "update": "set roll",
	"ack": "confirm", "test": "check", "validate": "check", "verify": "check", "log": "history logs",
	"rollback": "undo", "unfreeze": "thaw", "manage": "thaw", "unmanage": "freeze", "upgrade": "roll",
}

// otherCommands maps words to whole commands, where the closest spelling would suggest nothing, or the opposite.
var otherCommands = map[string]string{
	"unstandby": "node standby NODE --off", "arm": "cluster maintenance off", "disarm": "cluster maintenance on",
	"test-alert": "alert test", "corosync-conf": "config corosync",
}

// similar returns the commands that word may stand for. It tries, in this order: our word for another tool's, a
// command of exactly that name at any depth or in others, and the name that is spelled most alike. Hidden commands are
// never suggested. others maps further words to their suggestions.
func similar(word string, commands []*cli.Command, others map[string][]string) []string {
	if command, ok := otherCommands[word]; ok {
		return []string{Name + " " + command}
	}
	names := visibleNames(commands)
	for ours := range strings.FieldsSeq(otherWords[word]) {
		if slices.Contains(names, ours) {
			return []string{ours}
		}
	}
	paths := map[string][]string{}
	collectPaths(paths, "", commands)
	for name, path := range others {
		if paths[name] == nil {
			paths[name] = path
		}
	}
	if paths[word] != nil {
		return paths[word]
	}
	// The names of this level come first, so they win a tie.
	best := suggest.Closest(word, slices.Concat(names, slices.Sorted(maps.Keys(paths))))
	if slices.Contains(names, best) {
		return []string{best}
	}
	return paths[best]
}

// collectPaths records the path of each visible command under its last word, such as "service move" under "move".
func collectPaths(paths map[string][]string, above string, commands []*cli.Command) {
	for _, c := range commands {
		if !c.Hidden {
			paths[c.Name] = append(paths[c.Name], above+c.Name)
			collectPaths(paths, above+c.Name+" ", c.Subcommands)
		}
	}
}

// didYouMean returns the end of a message that suggests choices, or "" if there are none.
func didYouMean(choices []string) string {
	if len(choices) == 0 {
		return ""
	}
	return "; did you mean '" + strings.Join(choices, "' or '") + "'?"
}

// unknownCommand is the error for "haobox WORD".
func (t tool) unknownCommand(c *cli.Context, word string) error {
	others := map[string][]string{"version": {"--version"}}
	for _, program := range t.Applets { // These are the applets: the other programs in this binary.
		others[program.Name] = []string{program.Name}
	}
	return usage(c, "unknown command or applet '%s'%s", word,
		cmp.Or(didYouMean(similar(word, c.App.Commands, others)), "; 'haobox help' lists them"))
}

// unknownSubcommand is the error for a word that is not a subcommand of group.
func unknownSubcommand(c *cli.Context, group *cli.Command, word string) error {
	others := map[string][]string{}
	for _, name := range visibleNames(c.App.Commands) {
		others[name] = []string{Name + " " + name}
	}
	return usage(c, "there is no '%s' command%s", word, cmp.Or(didYouMean(similar(word, group.Subcommands, others)),
		"; use one of: "+strings.Join(visibleNames(group.Subcommands), ", ")))
}

// refuseUnknownSubcommands makes a command with subcommands answer any other word with a suggestion.
func refuseUnknownSubcommands(group *cli.Command) {
	withoutArgs := group.Action
	if withoutArgs == nil {
		withoutArgs = showHelp
	}
	group.Action = func(c *cli.Context) error {
		if !c.Args().Present() {
			return withoutArgs(c)
		}
		return unknownSubcommand(c, group, c.Args().First())
	}
}
