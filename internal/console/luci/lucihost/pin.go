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

// Pin checks the certificate of each node, and stores its Fingerprint in nodes. Call it before the password of ricci
// is read, or whoever answers at a node's address would get that password. If any fingerprints are given, the
// certificate must have one of them. Otherwise Pin asks on the terminal. A script cannot be asked, because its input
// has nothing but the password, so it only gets a warning.
func Pin(
	ctx context.Context, server *luci.Server, given client.Fingerprints, prompter *prompt.Prompter, nodes []luci.Node,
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
		_, fingerprint, err := c.Greet(ctx)
		if err == nil {
			err = given.Confirm(ctx, env, prompter, n.Name, fingerprint)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		nodes[i].Fingerprint = fingerprint
	}
	return nil
}
