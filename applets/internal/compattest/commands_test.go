//go:build linux

// This file collects the facts of the commands: names, links, subcommands, options, and what the agents accept.

package compattest

import (
	"encoding/xml"
	"slices"
	"testing"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/platformtest"
)

// notPromised are the demo and the simulators. Hidden subcommands are internal too, except for "haobox version".
var notPromised = []string{"haobox demo", "haobox config simulate", "phasim", "smapid"}

func promisedApplets() []applet.Entry {
	return slices.DeleteFunc(applets.All(), func(e applet.Entry) bool { return slices.Contains(notPromised, e.Name) })
}

func collectCommands(t *testing.T, f *facts) {
	for _, e := range promisedApplets() {
		for _, alias := range e.Aliases {
			f.add(e.Name, "is also called %s", alias)
		}
		for _, link := range e.Links {
			f.add(e.Name, "is installed as %s", link)
		}
		if e.Group == applet.FenceAgents && e.Name != "fence_domain" { // That one serves only the DLM.
			f.addFenceAgent(t, e)
		}
	}
	for _, rule := range resource.Builtin() {
		for _, action := range rule.Actions {
			f.add(rule.Agent, "has the action %s", action.Name)
		}
	}
	for _, c := range commands(t) {
		f.add(c.path, "exists")
		for _, alias := range c.Aliases {
			f.add(c.path, "is also called %s", alias)
		}
		for _, option := range c.Flags {
			f.addOption(c.path, option)
		}
	}
}

func (f *facts) addOption(command string, option cli.Flag) {
	names, claim := option.Names(), "takes a value"
	switch option := option.(type) {
	case *cli.BoolFlag:
		if option.Hidden && option.Name != "yes" { // All commands accept --yes, but few list it.
			return
		}
		claim = "takes no value"
	case *cmdline.FuncFlag:
		if option.Optional {
			claim = "may take a value"
		} else if option.Arg == "" {
			claim = "takes no value"
		}
	}
	f.add(command+" "+cmdline.Dashed(names[0]), "%s", claim)
	for _, name := range names[1:] {
		f.add(command+" "+cmdline.Dashed(names[0]), "is also called %s", cmdline.Dashed(name))
	}
}

// addFenceAgent notes the parameters and actions in an agent's metadata. cluster.conf and Pacemaker use these.
func (f *facts) addFenceAgent(t *testing.T, e applet.Entry) {
	t.Helper()
	var metadata struct {
		Parameters []struct {
			Name     string `xml:"name,attr"`
			Required bool   `xml:"required,attr"`
			Content  struct {
				Type    string `xml:"type,attr"`
				Default string `xml:"default,attr"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name string `xml:"name,attr"`
		} `xml:"actions>action"`
	}
	env := platformtest.NewEnv(t)
	if err := e.Run(t.Context(), env.Env, []string{e.Name, "-o", "metadata"}); err != nil {
		t.Fatalf("%s -o metadata: %v", e.Name, err)
	}
	if err := xml.Unmarshal([]byte(env.Stdout.String()), &metadata); err != nil {
		t.Fatalf("the metadata of %s: %v", e.Name, err)
	}
	var required []string
	for _, p := range metadata.Parameters {
		f.add(e.Name+" "+p.Name+"=", "is a parameter of the type %s", p.Content.Type)
		if p.Content.Default != "" {
			f.add(e.Name+" "+p.Name+"=", "defaults to %q", p.Content.Default)
		}
		if p.Required {
			required = append(required, p.Name)
		}
	}
	f.addRequired(e.Name, required)
	for _, action := range metadata.Actions {
		f.add(e.Name, "has the action %s", action.Name)
	}
}

// A command is an applet or a subcommand. Its path is what the user types, such as "haobox node list".
type command struct {
	path string
	*cli.Command
}

// commands returns all commands that are promised.
func commands(t *testing.T) (all []command) {
	t.Helper()
	var walk func(path string, c *cli.Command)
	walk = func(path string, c *cli.Command) {
		isInternal := c.Hidden && path != "haobox version"
		if isInternal || slices.Contains(notPromised, path) {
			return
		}
		all = append(all, command{path, c})
		for _, sub := range c.Subcommands {
			isAddedHelp := sub.Name == "help" && !c.HideHelpCommand
			if !isAddedHelp {
				walk(path+" "+sub.Name, sub)
			}
		}
	}
	for _, e := range promisedApplets() {
		names := []string{e.Name}
		if e.Name == "haobox-crm" { // Each of its names is a command with options of its own.
			names = e.Aliases
		}
		for _, name := range names {
			walk(name, declaration(t, e, name))
		}
	}
	return all
}

// declaration returns what an applet declares to the parser, including the options that its help leaves out.
func declaration(t *testing.T, e applet.Entry, name string) (c *cli.Command) {
	t.Helper()
	ctx := cmdline.Inspecting(t.Context(), func(app *cli.App) {
		c = &cli.Command{Flags: app.Flags, Subcommands: app.Commands, HideHelpCommand: true}
	})
	if err := e.Run(ctx, platformtest.NewEnv(t).Env, []string{name, "--help"}); err != nil || c == nil {
		t.Fatalf("%s --help does not reach cmdline.Run, so its options cannot be listed: %v", name, err)
	}
	return c
}
