//go:build linux

// This file is fence_domain. dlm_controld 4 normally fences failed nodes by itself. If fence_domain is its "fence_all"
// agent, it leaves that to fenced: the agent gets a node ID, and only waits until fenced knows that the node is off.

package fencetools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/internal/agentline"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Domain is the command.
var Domain = applet.Applet{
	Name: "fence_domain", Section: 8, Class: applet.Agent,
	Summary: "wait until fenced has fenced a node, for dlm_controld",
	Run:     runDomain,
}

const domainExitFailed = 1

const (
	// defaultLimit bounds the wait: our choice. dlm_controld has no limit of its own
	// and tries again.
	defaultLimit = time.Hour
)

const domainHelp = `Usage:

fence_domain NODEID
fence_domain <input

Wait until the fence daemons of the cluster know that a node is off. The input
is that of a fence agent, lines of name=value: node=NODEID, and timeout=SECONDS
(3600) after which it fails. It never powers a node off or on.

{{options .Flags 2 5}}`

// domainRequest is what is asked.
type domainRequest struct {
	node uint64
	// action is that of the fence agent protocol. "on" succeeds at once, and any other waits until the node is off.
	action string
	limit  time.Duration
}

func runDomain(ctx context.Context, env platform.Env, args []string) error {
	// An unknown option is taken for an operand, so it is reported as a bad node ID.
	return cmdline.Dialect{FaultsAreOperands: true}.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: domainHelp,
		Flags:                 []cli.Flag{cmdline.HelpFlag("-h", "show help")},
		Action:                func(c *cli.Context) error { return awaitFencing(ctx, env, c.Args().Slice()) },
	}, args)
}

func awaitFencing(ctx context.Context, env platform.Env, operands []string) error {
	if len(operands) == 0 {
		agentline.AnnounceInput(env, "fence_domain") // A person at a terminal is told why it waits.
	}
	r, err := parseDomain(env.Stdin, operands)
	if err == nil && r.action != "on" { // "on" is unfencing, which only fenced does
		err = ondemand.AwaitOff(ctx, env, cluster.NodeID(r.node), r.limit)
	}
	if err != nil {
		return exit.Errorf(domainExitFailed, "fence_domain: %w", err)
	}
	return nil
}

// parseDomain reads the node ID from args, or else the lines of name=value from in. It ignores the names that it does
// not know, because dlm_controld may pass more arguments.
func parseDomain(in io.Reader, args []string) (domainRequest, error) {
	r := domainRequest{limit: defaultLimit}
	if len(args) > 1 {
		return r, fmt.Errorf("got %d arguments, but expected one node id", len(args))
	}
	input := sizelimit.AgentInput.Reader(in)
	if len(args) == 1 {
		input = strings.NewReader("node=" + args[0])
	}
	lines := sizelimit.AgentInput.Lines(input)
	for lines.Scan() {
		name, value, _ := strings.Cut(strings.TrimSpace(lines.Text()), "=")
		n, err := strconv.ParseUint(value, 10, 32) // Only node and timeout must be numbers.
		switch name {
		case "node":
			if err != nil || n == 0 {
				return r, fmt.Errorf("node=%q is not a node id", value)
			}
			r.node = n
		case "timeout":
			if err != nil || n == 0 {
				return r, fmt.Errorf("timeout=%q is not a number of seconds", value)
			}
			r.limit = time.Duration(n) * time.Second
		case "action":
			r.action = value
		}
	}
	if err := lines.Err(); err != nil {
		return r, err
	}
	if r.node == 0 {
		return r, errors.New("no node: node=NODEID is missing")
	}
	return r, nil
}
