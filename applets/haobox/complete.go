package haobox

import (
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/monitor/status"
)

// completeCommand is what the completion of bash, zsh and fish calls: "haobox complete WORD... CURRENT". The words
// are not parsed as options.
const completeCommand = "complete"

// planEvents are the events of "haobox plan", with their operands.
var planEvents = map[string]string{
	"kill": "NODE", "leave": "NODE", "fail": "SERVICE", "enable": "SERVICE NODE", "disable": "SERVICE",
	"stop": "SERVICE", "restart": "SERVICE", "relocate": "SERVICE NODE", "migrate": "SERVICE NODE",
	"cut": "NODE", "standby": "NODE", "maintenance": "", "start": "SERVICE NODE", "move": "SERVICE NODE",
}

// complete prints what may stand in the place of the last word, one a line, with a description after a tab. It prints
// nothing where the name of a file or a free text is wanted. It reads cluster.conf, and asks no daemon.
func (t tool) complete(app *cli.App, words []string) error {
	if len(words) == 0 {
		words = []string{""}
	}
	var b strings.Builder
	current := words[len(words)-1]
	for _, choice := range t.choices(app, words[:len(words)-1], current) {
		if strings.HasPrefix(choice, current) {
			b.WriteString(choice + "\n")
		}
	}
	return cmdline.Print(t.env.Stdout, b.String())
}

// choices returns what may follow the words before. current only tells whether an option is wanted.
func (t tool) choices(app *cli.App, before []string, current string) (out []string) {
	root := &cli.Command{Flags: app.Flags, Subcommands: app.Commands}
	command := root
	var given []string
	open := "" // the placeholder of the option whose value comes next
	for _, word := range before {
		switch sub := findCommand(command.Subcommands, word); {
		case open != "":
			open = ""
		case strings.HasPrefix(word, "-"):
			open = placeholderOf(command.Flags, word)
		case command == root && word == "help":
			continue
		case sub != nil && given == nil:
			command = sub
		default:
			given = append(given, word)
		}
	}
	switch {
	case open != "":
		return t.names(open)
	case strings.HasPrefix(current, "-"):
		return optionsOf(command)
	case len(command.Subcommands) == 0:
		return t.operandChoices(command, given)
	case given != nil:
		return nil
	}
	for _, c := range command.VisibleCommands() {
		out = append(out, c.Name+"\t"+c.Usage)
	}
	for _, e := range t.all {
		if command == root && current != "" { // they would bury the commands
			out = append(out, e.Name+"\t"+e.Summary)
		}
	}
	return out
}

// placeholderOf returns the placeholder of the value that must follow an option such as "--node", or "".
func placeholderOf(flags []cli.Flag, option string) (placeholder string) {
	name := strings.TrimLeft(option, "-")
	for _, f := range flags {
		if slices.Contains(f.Names(), name) {
			placeholder, _ = cmdline.DescribeFlag(f)
		}
	}
	return placeholder
}

func optionsOf(command *cli.Command) (out []string) {
	for _, f := range command.VisibleFlags() {
		_, usage := cmdline.DescribeFlag(f)
		out = append(out, cmdline.Dashed(f.Names()[0])+"\t"+usage)
	}
	return out
}

// operandChoices returns the next operand's choices. The command's ArgsUsage says which kind it is.
func (t tool) operandChoices(command *cli.Command, given []string) (out []string) {
	kinds := strings.ReplaceAll(command.ArgsUsage, " | ", "|")
	if command.Name == "plan" && given == nil {
		for event := range planEvents {
			out = append(out, event)
		}
		slices.Sort(out)
		return out
	}
	if command.Name == "plan" && slices.Equal(given, []string{"maintenance"}) {
		return []string{"off"}
	}
	if command.Name == "plan" {
		kinds, given = planEvents[given[0]], given[1:]
	}
	places := strings.Fields(kinds)
	switch {
	case command.Name == "add": // the name is a new one
		return nil
	case len(given) < len(places):
		return t.names(places[len(given)])
	case strings.Contains(kinds, "..."):
		return t.names(places[len(places)-1])
	}
	return nil
}

// names returns the names in cluster.conf that fit a placeholder, such as NODE or [SERVICE...].
func (t tool) names(placeholder string) (out []string) {
	conf := status.Conf(t.env)
	if conf == nil {
		return nil
	}
	if strings.Contains(placeholder, "SERVICE") {
		for _, n := range conf.Outline().Tree {
			out = append(out, n.Resource.Name())
		}
	}
	for _, d := range conf.FenceDevices {
		if placeholder == "DEVICE" {
			out = append(out, d.Name)
		}
	}
	for _, n := range conf.Nodes {
		if strings.Contains(placeholder, "NODE") {
			out = append(out, n.Name)
		}
	}
	return slices.DeleteFunc(out, func(name string) bool { return strings.ContainsFunc(name, unicode.IsControl) })
}
