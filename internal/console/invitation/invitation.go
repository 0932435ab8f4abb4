// Package invitation lets a new node join a cluster once, without a password. A node of the cluster calls Invite,
// and a person takes the token to the new machine, which calls Join. ricci keeps the invitations and answers
// them. See docs/adr/0070.
package invitation

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/identity"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/platform"
)

// Invite invites a node that is in cluster.conf already. from is the address or name from which the node will
// come: "" means its own addresses, and "any" means anywhere. host is the name under which it finds this node.
func Invite(
	ctx context.Context, env platform.Env, node, from string, valid time.Duration,
) (i ricci.Invitation, host string, err error) {
	conf, err := config.Load(env.FS, config.File(env.Getenv))
	if err != nil {
		return i, "", err
	}
	if conf.Node(node) == nil {
		return i, "", fmt.Errorf(`node %s is not in cluster %s: add it with "ccs_tool addnode" `+
			`and activate that with "cman_tool version -r"`, node, conf.Name)
	}
	host, err = env.Hostname()
	if err != nil {
		return i, "", fmt.Errorf("ask for the host name: %w", err)
	}
	guest := server.Guest{Node: conf.Node(node).Name, By: cmp.Or(env.Getenv("SUDO_USER"), identity.Account())}
	if from != "any" {
		names := []string{from}
		if from == "" {
			names = conf.Node(node).Names()
		}
		guest.From = server.Addresses(ctx, env.Runner, names...)
		if len(guest.From) == 0 {
			return i, "", fmt.Errorf("found no address of %s: add it to /etc/hosts, or give --from", names[0])
		}
	}
	i, err = server.Invite(env, conf, guest, valid)
	return i, cmp.Or(conf.LocalNode(host), host), err
}
