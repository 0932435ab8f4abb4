//go:build linux

// Package cmantool is cman_tool: it brings this node into the cluster and out
// of it, shows the cluster and changes its votes. Output and errors are those
// of cman 3.2 where scripts read them; corosync 3 does the work.
package cmantool

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// Applet registers cman_tool as a command of the haobox binary.
var Applet = applet.Applet{
	Name: "cman_tool", Section: 8, Class: applet.Tool,
	Summary: "join, leave and show the cluster",
	Run:     Run,
}

// Exit statuses of cman_tool(8).
const (
	exitError   = 1
	exitTimeout = 2
)

// maxList is the largest number of nodes (-n), and of fields (-F), on one command line.
const maxList = 10

// tool is one invocation of cman_tool, with its parsed command line.
type tool struct {
	ctx  context.Context
	env  platform.Env
	name string // argv[0]

	command       string
	remove, force bool
	check         bool
	names         []string          // -n
	format        []string          // -F
	set           map[string]string // the last value of each option, by its letter
	numbers       map[string]int    // the same for the options that are numbers
	fingerprints  client.Fingerprints
}

// Run runs the command line args.
func Run(ctx context.Context, env platform.Env, args []string) error {
	t := &tool{ctx: ctx, env: env, name: args[0], set: map[string]string{}, numbers: map[string]int{}}
	t.fingerprints = client.Fingerprints{}
	flags := t.flags()
	return cmdline.Dialect{Shared: flags}.Run(ctx, env,
		&cli.App{CustomAppHelpTemplate: help, Flags: flags, Commands: commands(t.run), Action: t.run}, args)
}

// run checks the command line as a whole, and runs its command.
func (t *tool) run(c *cli.Context) error {
	err := t.readOperands(c)
	if err == nil {
		err = t.checkOptions()
	}
	if err != nil {
		return err
	}
	if t.needsCorosync() && !localnode.OnCorosync(t.env) {
		return t.die("%s is for corosync; the nodes of the embedded engine (%s) join and leave with their daemons",
			t.command, localnode.EngineVariable)
	}
	switch t.command {
	case "join":
		return t.join()
	case "prepare":
		return t.prepare()
	case "retry":
		return t.retry()
	case "leave":
		return t.leave()
	case "status", "nodes":
		return t.show()
	case "wait":
		return t.wait()
	case "version":
		return t.version()
	case "step":
		return t.step()
	case "services":
		return t.services()
	case "debug":
		return t.debug()
	}
	return t.admin() // The remaining commands are kill, expected and votes.
}

// needsCorosync reports whether the command works only with corosync, and not with the embedded cluster engine.
func (t *tool) needsCorosync() bool {
	switch t.command {
	case "join", "prepare", "retry", "leave", "debug":
		return true
	}
	return t.command == "version" && t.has("r") // -r activates a new configuration.
}

func (t *tool) has(option string) bool { _, set := t.set[option]; return set }

// die returns an error that begins with the name of the command, and has the exit status 1.
func (t *tool) die(format string, args ...any) error {
	return exit.Errorf(exitError, "%s: %w", t.name, fmt.Errorf(format, args...))
}

// open connects to the cluster engine. t.fail words an error as cman_tool does, and returns nil for nil.
func (t *tool) open() (cluster.Engine, error) {
	e, err := localnode.Connect(t.ctx, t.env)
	return e, t.fail(err)
}

// errnoText returns the text that the original cman_tool printed for an error. That was the text of an errno.
func errnoText(err error) string {
	switch {
	case errors.Is(err, cluster.ErrNotMember):
		return "Node is not yet a cluster member"
	case errors.Is(err, cluster.ErrRefused):
		return "Invalid argument"
	case errors.Is(err, corosync.ErrBusy):
		return "Device or resource busy"
	case errors.Is(err, cluster.ErrLost), errors.Is(err, cluster.ErrNotRunning):
		return "Cluster software not started"
	}
	return err.Error()
}

// status asks for the state of the cluster.
func (t *tool) status() (cluster.Status, error) {
	s, err := localnode.Status(t.ctx, t.env)
	return s, t.fail(err)
}

// show runs the commands "status" and "nodes".
func (t *tool) show() error {
	s, err := t.status()
	if err != nil {
		return err
	}
	var out string
	if t.command == "nodes" {
		out = nodesText(s,
			nodesOptions{Addresses: t.has("a"), Names: t.names, Format: t.format, Zone: cmdline.Zone(t.env)})
	} else {
		cfg, _ := localnode.ReadConfig(t.env, config.RunningPath, localnode.Running) // status works without it.
		out = statusText(s, cfg)
	}
	if _, err := io.WriteString(t.env.Stdout, out); err != nil {
		return t.die("write the output: %v", err)
	}
	if t.command == "status" && !s.Quorate {
		t.warn("this node has no quorum; " + cluster.StatusAdvice)
	}
	return nil
}
