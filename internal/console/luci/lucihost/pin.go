//go:build linux

package lucihost

import (
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/haobox/haobox/internal/console/luci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform/proc"
)

// Pin fills in each node's Fingerprint before the password is read: from given, or by asking on a terminal.
// Otherwise whoever answers at a node's address would get the password. A script cannot be asked, because its input
// has nothing but the password, so it only gets a warning.
func Pin(
	ctx context.Context, server *luci.Server, given client.Fingerprints, q *prompt.Prompter, nodes []luci.Node,
) error {
	env := server.Env
	if len(given) == 0 && !proc.IsTerminal(env.Stdin) {
		fmt.Fprintln(env.Stderr,
			"luci: warning: the password goes to whoever answers at these addresses; give --fingerprint for each node")
		return nil
	}
	for i, n := range nodes {
		c := &client.Client{Address: net.JoinHostPort(n.Host, strconv.Itoa(n.Port)), Certificate: server.Certificate,
			Dial: server.Dial, Clock: env.Clock}
		_, print, err := c.Greet(ctx)
		if err == nil {
			err = given.Confirm(ctx, env, q, n.Name, print)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		nodes[i].Fingerprint = print
	}
	return nil
}
