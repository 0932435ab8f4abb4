package haobox

import (
	"slices"
	"strings"
	"unicode"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/internal/cmdline"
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

// choices returns what may follow the words before: the value of an option, an option, an operand or a subcommand.
// current is the word that is being typed. The caller drops the choices that do not begin with it.
func (t tool) choices(app *cli.App, before []string, current string) (out []string) {
	root := &cli.Command{Flags: app.Flags, Subcommands: app.Commands}
	parent, command := root, root
	var args []string  // the operands of command so far
	pendingValue := "" // the placeholder of the option whose value comes next
	for _, word := range before {
		switch sub := findCommand(command.Subcommands, word); {
		case pendingValue != "": // word is that value.
			pendingValue = ""
		case strings.HasPrefix(word, "-"):
			pendingValue = placeholderOf(command.Flags, word)
		case command == root && word == "help": // It is followed by the same names as haobox itself.
			continue
		case sub != nil && args == nil:
			parent, command = command, sub
		default:
			args = append(args, word)
		}
	}
	switch {
	case pendingValue != "":
		return t.names(pendingValue)
	case strings.HasPrefix(current, "-"):
		return optionsOf(command)
	case len(command.Subcommands) == 0:
		return t.operandChoices(parent, command, args)
	case args != nil: // An unknown subcommand was typed.
		return nil
	}
	for _, c := range command.VisibleCommands() {
		out = append(out, c.Name+"\t"+c.Usage)
	}
	// The other programs in the binary, such as clustat, are subcommands too. They are offered only once a letter has
	// been typed, because they would bury the commands.
	if command == root && current != "" {
		for _, program := range t.Applets {
			out = append(out, program.Name+"\t"+program.Summary)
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

// operandChoices returns the choices for the operand that follows the given ones. The placeholders in the command's
// ArgsUsage say which kind it is. For "haobox plan", the first operand is an event, and planEvents has the rest.
func (t tool) operandChoices(parent, command *cli.Command, given []string) (out []string) {
	kinds := strings.ReplaceAll(command.ArgsUsage, " | ", "|") // Alternatives count as one placeholder.
	if parent.Name == "service" {                              // Its commands call the service NAME.
		kinds = strings.Replace(kinds, "NAME", "SERVICE", 1)
	}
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
	case command.Name == "add": // It takes a name that is not in cluster.conf yet.
		return nil
	case len(given) < len(places):
		return t.names(places[len(given)])
	case strings.Contains(kinds, "..."): // The last operand may be repeated.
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
	if placeholder == "DEVICE" {
		for _, d := range conf.FenceDevices {
			out = append(out, d.Name)
		}
	}
	if strings.Contains(placeholder, "NODE") {
		for _, n := range conf.Nodes {
			out = append(out, n.Name)
		}
	}
	// A tab or a newline in a name would break the format of the output.
	return slices.DeleteFunc(out, func(name string) bool { return strings.ContainsFunc(name, unicode.IsControl) })
}
