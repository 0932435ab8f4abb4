//go:build linux

// Package haoboxcrm has the commands of Pacemaker that OCF agents call. They answer from rgmanager, in the forms
// that Pacemaker 2.1.5 was seen to print, and refuse all that agents do not need.
package haoboxcrm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

// Name is the applet's own, and that of its manual page. The commands are its aliases, so that no file of ours has
// the name of one of Pacemaker's.
const Name = "haobox-crm"

// Applet is this program's entry in the table of applets.
var Applet = applet.Applet{
	Name: Name, Section: 8, Class: applet.Agent,
	Summary: "emulate the Pacemaker commands that OCF agents call",
	Run:     run,
}

// These are Pacemaker's exit statuses.
const (
	exitUsage        = 64
	exitNoAttribute  = 78
	exitDisconnected = 102
	exitNoSuchObject = 105
)

const (
	// callLimit is for one call to rgmanager. Our choice: a write waits while corosync forms a new ring.
	callLimit = 2 * time.Minute
	// logLimit is for the line that a refusal leaves in rgmanager's log. Our choice.
	logLimit = time.Second
)

// command is one run of a command.
type command struct {
	name      string
	env       platform.Env
	rgmanager api.Client
}

// run serves one of Pacemaker's commands. args[0] is either that command, or Name with the command after it.
func run(ctx context.Context, env platform.Env, args []string) error {
	if args[0] == Name {
		if len(args) == 1 || !slices.Contains(ocf.PacemakerCommands(), args[1]) {
			return explain(ctx, env, args)
		}
		args = args[1:]
	}
	t := command{name: args[0], env: env, rgmanager: api.NewClient(env.FS).WithLimit(callLimit)}
	// The map has an entry for each of ocf.PacemakerCommands, which are the only aliases of the applet.
	app := map[string]func() *cli.App{
		"crm_attribute": t.crmAttribute, "crm_master": t.crmMaster, "attrd_updater": t.attrdUpdater,
		"crm_node": t.crmNode, "crm_resource": t.crmResource, "crm_mon": t.crmMon, "cibadmin": t.cibadmin,
		"pacemakerd": t.pacemakerd,
	}[t.name]()
	app.Flags = append(app.Flags, cmdline.VersionFlag("print the emulated Pacemaker version",
		"Pacemaker "+ocf.PacemakerVersion+" (stand-in of haobox)", "version", "$")) // Pacemaker's short option is -$.
	app.HideHelpCommand = true
	app.OnUsageError = func(_ *cli.Context, err error, _ bool) error {
		if fault := (*getopt.SyntaxError)(nil); errors.As(err, &fault) {
			return t.refuse(ctx, "%s", cmdline.GlibcWording(fault))
		}
		return t.refuse(ctx, "%v", err)
	}
	action := app.Action
	app.Action = func(c *cli.Context) error {
		maxOperands := 0
		if c.IsSet("promotion") { // The resource of --promotion may follow as an operand.
			maxOperands = 1
		}
		if c.NArg() > maxOperands {
			return t.refuse(ctx, "unexpected argument %q", c.Args().Get(c.NArg()-1))
		}
		return action(c)
	}
	return cmdline.Run(ctx, env, app, args)
}

// explain runs if no known command is named. It prints the help, or an error that lists the commands.
func explain(ctx context.Context, env platform.Env, args []string) error {
	commands := strings.Join(ocf.PacemakerCommands(), " | ")
	return cmdline.Run(ctx, env, &cli.App{
		Usage: "answer OCF agents in place of Pacemaker", ArgsUsage: commands, HideHelpCommand: true,
		Action: func(*cli.Context) error {
			return exit.Errorf(exitUsage, "%s: specify a command: %s", Name, commands)
		},
	}, args)
}

// refuse returns the error for a command line that we do not serve. Agents often discard what a command prints, so
// rgmanager's log gets it too.
func (t command) refuse(ctx context.Context, format string, args ...any) error {
	text := fmt.Sprintf("%s: %s; haobox supports only the part of this command that haobox-crm(8) describes", t.name,
		fmt.Sprintf(format, args...))
	t.log(ctx, text)
	return exit.Errorf(exitUsage, "%s", text)
}

// log writes a warning into rgmanager's log, if an agent is the caller.
func (t command) log(ctx context.Context, text string) {
	if resource := t.env.Getenv("OCF_RESOURCE_INSTANCE"); resource != "" {
		line := api.LogLine{Severity: platform.Severity(platform.LevelWarning), Text: "[ocf:" + resource + "] " + text}
		// Standard error has it in any case.
		_ = api.WriteLog(api.RGManager).Call(ctx, t.rgmanager.WithLimit(logLimit), line)
	}
}

func (t command) unreachable(err error) error {
	return exit.Errorf(exitDisconnected, "%s: ask rgmanager: %w", t.name, err)
}

func (t command) printf(format string, args ...any) error {
	return cmdline.Print(t.env.Stdout, fmt.Sprintf(format, args...))
}

// status returns the cluster without its quorum disk, which is no node for Pacemaker.
func (t command) status(ctx context.Context) (*api.Status, error) {
	s, err := api.GetStatus.Call(ctx, t.rgmanager)
	if err != nil {
		return nil, t.unreachable(err)
	}
	s.Nodes = slices.DeleteFunc(s.Nodes, func(n api.Node) bool { return n.QDisk })
	return s, nil
}

// node returns the name that cluster.conf has for a node. "" and the host name of this machine mean this node. Some
// agents change the case of names.
func (t command) node(ctx context.Context, name string) (string, error) {
	s, err := t.status(ctx)
	if err != nil {
		return "", err
	}
	for _, n := range s.Nodes {
		if strings.EqualFold(n.Name, name) {
			return n.Name, nil
		}
	}
	if host, _ := t.env.Hostname(); name == "" || strings.EqualFold(host, name) {
		return s.NodeName(s.Local), nil
	}
	return "", exit.Errorf(exitNoSuchObject, "%s: the cluster has no node %s", t.name, name)
}

func switchFlag(usage string, names ...string) cli.Flag {
	return &cli.BoolFlag{Name: names[0], Aliases: names[1:], Usage: usage, DisableDefaultText: true}
}

func valueFlag(usage string, names ...string) cli.Flag {
	return &cli.StringFlag{Name: names[0], Aliases: names[1:], Usage: usage}
}

// pacemakerd only has --version. The agents' library asks it before it trusts "crm_node -n".
func (t command) pacemakerd() *cli.App {
	return &cli.App{
		Usage:  "print a version for OCF agents",
		Action: func(c *cli.Context) error { return t.refuse(c.Context, "--version is required") },
	}
}
