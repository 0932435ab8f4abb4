//go:build linux

// This file lets a lock manager that fences by itself (dlm_controld 4)
// leave that to fenced: it is called for a node id, as an agent of
// "fence_all", and ends when the fence domain knows that the node is off.

package fencetools

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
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
	// maxInput bounds standard input: our choice.
	maxInput = 64 << 10
)

const domainHelp = `Usage:

fence_domain NODEID
fence_domain <input

Wait until the fence daemons of the cluster know that a node is off. The input
is that of a fence agent, lines of name=value: node=NODEID, and timeout=SECONDS
(3600) after which it fails. Nothing is switched off or on by it.

  -h   this text
`

// domainRequest is what is asked.
type domainRequest struct {
	node   uint64
	action string
	limit  time.Duration
}

func runDomain(ctx context.Context, env platform.Env, args []string) error {
	if len(args) > 1 && (args[1] == "-h" || args[1] == "--help") {
		_, err := io.WriteString(env.Stdout, domainHelp)
		return err
	}
	r, err := parseDomain(env.Stdin, args[1:])
	if err == nil && r.action != "on" { // "on" is unfencing, which only fenced does
		err = waitDomain(ctx, env, r)
	}
	if err != nil {
		return exit.Errorf(domainExitFailed, "fence_domain: %w", err)
	}
	return nil
}

// parseDomain reads the command line, or standard input without one.
func parseDomain(in io.Reader, args []string) (domainRequest, error) {
	r := domainRequest{limit: defaultLimit}
	lines := bufio.NewScanner(io.LimitReader(in, maxInput))
	if len(args) > 0 {
		if len(args) > 1 {
			return r, fmt.Errorf("%d arguments, want a node id", len(args))
		}
		lines = bufio.NewScanner(strings.NewReader("node=" + args[0]))
	}
	for lines.Scan() {
		name, value, _ := strings.Cut(strings.TrimSpace(lines.Text()), "=")
		n, err := strconv.ParseUint(value, 10, 32)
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

// errSafe ends the stream.
var errSafe = errors.New("off")

// waitDomain follows the node's state. It is off when fenced says so, or when it has
// been off since the wait began and is back already. A node that is a member at
// the beginning has failed for others only: fenced will see it, too.
func waitDomain(ctx context.Context, env platform.Env, r domainRequest) error {
	ctx, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	first := true
	var off uint64
	err := daemon.Client(env, "fenced").Lines(ctx, "/v1/events", func(line []byte) error {
		var n api.FenceNode
		if err := json.Unmarshal(line, &n); err != nil {
			return fmt.Errorf("read fenced's answer: %w", err)
		}
		if uint64(n.ID) != r.node || n.Ring == 0 {
			return nil
		}
		if first {
			first, off = false, n.Off
		}
		switch {
		case n.State == api.NodeOff, n.Off > off:
			return errSafe
		case n.State == api.NodeLeft:
			return errors.New("it left the fence domain before it failed: nobody fences it")
		}
		return nil
	})
	switch {
	case errors.Is(err, errSafe):
		return nil
	case err == nil:
		err = errors.New("fenced ended")
	case ctx.Err() != nil:
		err = fmt.Errorf("it is not known to be off after %v", r.limit)
	}
	return fmt.Errorf("wait for the fencing of node %d: %w", r.node, err)
}
