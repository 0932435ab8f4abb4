package haobox

import (
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/security/rekey"
	"github.com/haobox/haobox/applets/internal/cmdline"
)

// securityCommands manage the key of the cluster, its secrets, and the clients that it trusts.
type securityCommands struct{ connection }

// key is "haobox security key": a secret key for corosync on all nodes.
func (sc securityCommands) key() *cli.Command {
	return sc.remote(&cli.Command{
		Name:      "key",
		Usage:     "create or rotate the cluster key, without downtime",
		UsageText: "haobox security key [--force]",
		Description: "In a running cluster, all members receive corosync's new key over TLS, and switch to it " +
			"together. Before the first start, the key is created only on this node; copy it to the others.",
		Flags: []cli.Flag{&cli.BoolFlag{
			Name: "force", Usage: "continue without nodes that are down, or replace the key of a stopped cluster",
		}, jsonFlag()},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errors.New("key takes no arguments"))
			}
			change, err := callLong(c, sc.connection, rekey.Change, rekey.Request{Force: c.Bool("force")})
			if err != nil {
				return err
			}
			return sc.result(c, change, change.Report())
		},
	})
}
