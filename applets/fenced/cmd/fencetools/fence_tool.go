//go:build linux

// This file is fence_tool(8): join, leave and show the fence domain. "The original" is the fence_tool of RHEL 6. This
// one keeps its messages, which is why they speak of cman and of a lockfile.

package fencetools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/internal/layout"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// Tool is the command.
var Tool = applet.Applet{
	Name: "fence_tool", Section: 8, Class: applet.Tool,
	Summary: "join, leave and show the fence domain",
	Run:     runTool,
}

const (
	toolExitError = 1
	// toolPause is the time between two checks of a wait, and reportEvery is the number
	// of checks between two messages. Both are from fence_tool(8).
	toolPause   = time.Second
	reportEvery = 10
)

const toolHelp = `Usage:

fence_tool <ls|join|leave|dump> [options]

Commands:
{{range .VisibleCommands}}  {{printf "%-17s" .Name}}{{.Usage}}
{{end}}
Options:
{{options .Flags 2 10}}`

// toolCmd is one call.
type toolCmd struct {
	ctx          context.Context
	env          platform.Env
	name         string
	showAllNodes bool
	// The waits of -t, -q, -m and -w, in seconds; -1 means forever.
	connectWait, quorumWait, membersWait, resultWait int
}

func runTool(ctx context.Context, env platform.Env, args []string) error {
	t := &toolCmd{ctx: ctx, env: env, name: args[0]}
	flags := []cli.Flag{
		&cli.BoolFlag{Name: "n", Usage: "with ls: show all nodes", Destination: &t.showAllNodes},
		secondsFlag("t", "with join: how long to retry connecting (default: 0); -1 means forever", &t.connectWait),
		secondsFlag("q", "with join: how long to wait for quorum (default: 0)", &t.quorumWait),
		secondsFlag("m", "with join: how long to wait for all configured nodes (default: 0)", &t.membersWait),
		secondsFlag("w", "with join or leave: how long to wait for the result (default: 0)", &t.resultWait),
		cmdline.HelpFlag("-h", "show help"),
		cmdline.SuiteVersionFlag(t.name),
	}
	operations := map[string]func() error{}
	// As in the original, the last of several operations wins.
	run := func(c *cli.Context) error {
		operation := operations[c.Command.Name]
		for _, word := range c.Args().Slice() {
			operation = operations[word]
			if word == "wait" { // RHEL 5 had it.
				return t.die(`unknown option wait; use "fence_tool join -w SECS" instead`)
			}
			if operation == nil {
				return t.die("unknown option %s", word)
			}
		}
		if operation == nil {
			return t.die("no operation specified")
		}
		return operation()
	}
	command := func(name, usage string, operation func() error) *cli.Command {
		operations[name] = operation
		return &cli.Command{Name: name, Usage: usage, Action: run, HideHelpCommand: true}
	}
	return cmdline.Dialect{Shared: flags}.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: toolHelp, Flags: flags, Action: run,
		Commands: []*cli.Command{
			command("ls", "show the state of the fence domain", t.ls),
			command("join", "join the fence domain", t.join),
			command("leave", "leave the fence domain", t.leave),
			command("dump", "show fenced's log, including debug messages", t.dump),
		},
	}, args)
}

// secondsFlag is an option with a wait in seconds; -1 means forever.
func secondsFlag(name, usage string, seconds *int) cli.Flag {
	return &cmdline.FuncFlag{Name: name, Arg: "SECS", Usage: usage, Set: func(value string) (err error) {
		*seconds, err = strconv.Atoi(value)
		if err != nil || *seconds < -1 {
			return fmt.Errorf("-%s is '%s': it must be a number of seconds", name, value)
		}
		return nil
	}}
}

// die returns an error that begins with the command's name, and has the exit status toolExitError.
func (t *toolCmd) die(format string, args ...any) error {
	return exit.Errorf(toolExitError, "%s: %w", t.name, fmt.Errorf(format, args...))
}

// unreachable returns the error for a daemon that does not answer. It has the
// line of the original, and below that the reason.
func (t *toolCmd) unreachable(what string, err error) error {
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, cluster.ErrDenied) {
		return t.die("%s: permission denied; run the command as root", what)
	}
	return t.die("%s\n%s: %v", what, t.name, err)
}

// warn is a line on standard error while waiting.
func (t *toolCmd) warn(format string, args ...any) {
	fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, fmt.Sprintf(format, args...))
}

// pollUntil calls done once a second until it returns true, and reports whether it has. It gives up after the given
// seconds; -1 means never. Every ten seconds, it prints the text waiting.
func (t *toolCmd) pollUntil(seconds int, waiting string, done func() bool) bool {
	for n := 0; ; n++ {
		if done() {
			return true
		}
		timeIsUp := seconds >= 0 && n >= seconds
		if timeIsUp || t.env.Clock.Sleep(t.ctx, toolPause) != nil {
			return false
		}
		if (n+1)%reportEvery == 0 {
			t.warn("%s", waiting)
		}
		if n+1 == reportEvery {
			t.warn("%s", cluster.StatusAdvice)
		}
	}
}

func (t *toolCmd) client() api.Client { return api.NewClient(t.env.FS) }

func (t *toolCmd) domain() (api.FenceDomain, error) {
	return api.GetFenceDomain.Call(t.ctx, t.client())
}

// ls prints the domain. Where there is none, standard output stays empty.
func (t *toolCmd) ls() error {
	in, err := t.domain()
	if err != nil {
		return t.die("ls: %w", err)
	}
	if !in.Joined {
		return t.die("ls: %s", layout.NotJoined)
	}
	if hint := layout.FenceDomainHint(in); hint != "" {
		defer t.warn("%s", hint) // It follows the listing.
	}
	var b strings.Builder
	b.WriteString(layout.FenceDomain(in))
	if t.showAllNodes {
		b.WriteString("all nodes\n")
		for _, n := range in.Nodes {
			fmt.Fprintf(&b, "nodeid %d member %d victim %d last fence master %d how %s\n",
				n.ID, phrase.Bit(n.Member), phrase.Bit(n.Victim), n.LastMaster, n.LastHow)
		}
	}
	b.WriteByte('\n')
	_, err = io.WriteString(t.env.Stdout, b.String())
	return err
}

func (t *toolCmd) dump() error {
	text, err := api.GetDump(api.Fenced).Call(t.ctx, t.client())
	if err == nil {
		_, err = t.env.Stdout.Write(text)
	}
	if err != nil {
		return t.unreachable("dump: can't communicate with fenced", err)
	}
	return nil
}

// join waits for what was asked for, and joins.
func (t *toolCmd) join() error {
	var e cluster.Engine
	var err error
	connect := func() bool {
		// Only the embedded engine needs the configuration, so confErr matters only if the connection fails.
		conf, confErr := localnode.RunningConfig(t.env)
		if e, err = localnode.Observe(t.ctx, t.env, conf, corosync.Config{Limit: ondemand.CallLimit}); err != nil {
			err = errors.Join(err, confErr)
		}
		return err == nil
	}
	if !t.pollUntil(t.connectWait, "retrying cman connection", connect) {
		return t.unreachable("can't connect to cman", cluster.NewUnavailable(err))
	}
	defer e.Close()
	quorate := func() bool {
		st, err := e.Status(t.ctx)
		return err == nil && st.Quorate
	}
	if t.quorumWait != 0 && !t.pollUntil(t.quorumWait, "delaying for quorum", quorate) {
		t.warn("continuing without quorum")
	}
	complete := func() bool { return t.allNodesAreMembers(e) }
	if t.membersWait != 0 && !t.pollUntil(t.membersWait, "delaying for members", complete) {
		t.warn("continuing without all members")
	}
	err = api.JoinFenceDomain.Call(t.ctx, t.client())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return t.die("fenced not running, no lockfile")
	case errors.Is(err, syscall.ECONNREFUSED):
		return t.die("fenced not running, unlocked lockfile")
	case err != nil:
		return t.unreachable("join: can't communicate with fenced", err)
	}
	t.wait("join")
	return nil
}

// allNodesAreMembers reports whether every node of cluster.conf is known to be a member.
func (t *toolCmd) allNodesAreMembers(e cluster.Engine) bool {
	conf, err := localnode.RunningConfig(t.env)
	st, errStatus := e.Status(t.ctx)
	if err != nil || errStatus != nil {
		return false
	}
	for _, n := range conf.Nodes {
		if !slices.Contains(st.Members(), cluster.NodeID(n.ID)) {
			return false
		}
	}
	return true
}

// wait waits, as long as -w says, until the operation op ("join" or "leave") has taken effect. A timeout is only a
// warning, as in the original fence_tool(8).
func (t *toolCmd) wait(op string) {
	joined := op == "join"
	if t.resultWait == 0 {
		return
	}
	if !t.pollUntil(t.resultWait, "waiting for fenced to "+op+" the fence group.", func() bool {
		in, err := t.domain()
		return err == nil && in.Joined == joined
	}) {
		t.warn("%s not complete", op)
	}
}

// leave leaves the domain if nothing relies on it.
func (t *toolCmd) leave() error {
	dependents, err := ondemand.Dependents(t.env.FS)
	if err != nil {
		return t.unreachable("leave: cannot tell whether there are active systems", err)
	}
	for _, what := range dependents {
		t.warn("found %s", what)
	}
	if len(dependents) > 0 {
		return t.die("cannot leave due to active systems")
	}
	err = api.LeaveFenceDomain.Call(t.ctx, t.client())
	var refused *unixhttp.Error
	switch {
	case errors.As(err, &refused) && refused.Status == http.StatusConflict:
		t.warn("%v", refused)
		return t.die("cannot leave due to active systems")
	case err != nil:
		return t.unreachable("leave: can't communicate with fenced", err)
	}
	t.wait("leave")
	return nil
}
