// This file is what the command of an optional feature gets from haobox, and how it joins the tree of commands.

package haobox

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Command is a command that a feature adds.
type Command struct {
	// After names the command of the core that it follows in the help, as "config explain". It gets the same noun and
	// the same heading.
	After string
	Needs Needs
	New   func(Session) *cli.Command
}

// Needs says where a command can run.
type Needs int

const (
	// NeedsNode is a command for root on a node.
	NeedsNode Needs = iota
	// NeedsFiles is one that needs root only for some of the files that it may be given.
	NeedsFiles
	// NeedsNothing is one that has nothing to do with a real cluster, so that HAOBOX_SERVER does not hinder it.
	NeedsNothing
)

// Session is the way of a feature's command to the user and to the cluster.
type Session struct {
	Env platform.Env
	// Applets is the table of applets, and Args the command line as it was typed.
	Applets []applet.Entry
	Args    []string
	conn    connection
}

// addCommands puts the commands of the features into the tree. Those that follow the same command keep their order.
func (t tool) addCommands(app *cli.App) {
	session := Session{Env: t.env, Applets: t.Applets, Args: t.args, conn: t.connection}
	for _, add := range slices.Backward(t.Commands) {
		words := strings.Fields(add.After)
		nouns, siblings := words[:len(words)-1], &app.Commands
		for _, noun := range nouns {
			siblings = &(*siblings)[indexOf(*siblings, noun)].Subcommands
		}
		before, command := indexOf(*siblings, words[len(nouns)]), add.New(session)
		command.Category = (*siblings)[before].Category
		*siblings = slices.Insert(*siblings, before+1, command)
		t.server.needs[strings.Join(append(nouns, command.Name), " ")] = add.Needs
	}
}

func indexOf(commands []*cli.Command, name string) int {
	return slices.IndexFunc(commands, func(c *cli.Command) bool { return c.Name == name })
}

// Result prints what a command has achieved: value with --json, else text.
func (s Session) Result(c *cli.Context, value any, text string) error {
	return s.conn.result(c, value, text)
}

// Progress tells the user what the command does now.
func (s Session) Progress(line string) { s.conn.progress(line) }

// ServiceResult returns a function that takes the two results of an operation on a service, and prints them.
func (s Session) ServiceResult(c *cli.Context) func(service.Result, error) error {
	return s.conn.serviceResult(c)
}

// Remote declares that a command only calls operations, so that it also works from another machine, with --server.
func (s Session) Remote(command *cli.Command) *cli.Command { return s.conn.remote(command) }

// WithDeclinedRun adds a --dry-run, which makes all checks and answers no to the first question.
func (s Session) WithDeclinedRun(command *cli.Command) *cli.Command {
	return s.conn.withDeclinedRun(command)
}

// Call carries out an operation. It prints the progress and asks the questions.
func Call[In, Out any](c *cli.Context, s Session, op rpc.Operation[In, Out], in In) (Out, error) {
	return call(c, s.conn, op, in)
}

// CallLong is Call for a long operation. Signals mean the same as for Attend.
func CallLong[In, Out any](c *cli.Context, s Session, op rpc.Operation[In, Out], in In) (Out, error) {
	return callLong(c, s.conn, op, in)
}

// Attend calls run, which starts a long operation. The first Ctrl-C asks that to stop; other signals end only run.
func Attend[Out any](
	c *cli.Context, s Session, run func(context.Context, rpc.Endpoint, rpc.Dialog) (Out, error),
) (Out, error) {
	return attend(c, s.conn, run)
}

// Usage returns the error of a wrong command line.
func Usage(c *cli.Context, format string, args ...any) error { return usage(c, format, args...) }

// Failed gives an error the name of the command, and an exit status.
func Failed(c *cli.Context, err error) error { return failed(c, err) }

// These make the options that mean the same for all commands.
var JSONFlag, YesFlag, DryRunFlag = jsonFlag, yesFlag, dryRunFlag

// These make and read the operand and the options of a command that acts on a service.
var (
	ServiceName, ServiceFlags, ServiceWait = serviceName, serviceFlags, serviceWait
	Waiting, ChangeOptions                 = waiting, changeOptions
)

// Action checks the number of a command's operands, and ChangeText shows a change of the configuration.
var Action, ChangeText = action, changeText

// AnyNumber is the limit of Action for a command that takes any number of operands.
const AnyNumber = anyNumber

// LinuxOnly returns a hidden command that only says that it needs Linux.
func LinuxOnly(name string) *cli.Command {
	return &cli.Command{Name: name, Hidden: true, Action: func(c *cli.Context) error {
		return cmdline.Fail("%s runs on Linux only", c.Command.HelpName)
	}}
}
