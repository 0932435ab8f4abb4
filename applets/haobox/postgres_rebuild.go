package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/api"
)

// postgresRebuild is "haobox postgres rebuild".
func (pc postgresCommands) postgresRebuild() *cli.Command {
	return &cli.Command{
		Name: "rebuild", Usage: "replace the data of a standby with the primary's", ArgsUsage: "SERVICE NODE",
		Description: "It asks first, and returns when the standby streams. Its old data are kept, whatever they are.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "wait", Value: service.RebuildWait, Usage: "how long the copy may take"},
			yesFlag(), jsonFlag(),
		},
		Action: pc.withOperator(2, 2, func(c *cli.Context, o service.Operator) error {
			if pc.server.cluster != nil {
				return usage(c, "a rebuild works only on a node")
			}
			return pc.serviceResult(c)(o.RebuildPostgres(c.Context, api.NewClient(pc.env.FS), c.Args().First(),
				c.Args().Get(1)))
		}),
	}
}

// postgresUpgrade is "haobox postgres upgrade".
func (pc postgresCommands) postgresUpgrade() *cli.Command {
	return &cli.Command{
		Name: "upgrade", Usage: "take the database to a new major version", ArgsUsage: "SERVICE VERSION",
		Description: "Run it on the primary. It asks, stops the database, runs Debian's pg_upgradecluster, starts\n" +
			"the new version, and rebuilds the standbys. The old data are kept, and run again if the upgrade fails.",
		Flags: serviceFlags(""),
		Action: pc.withOperator(2, 2, func(c *cli.Context, o service.Operator) error {
			if pc.server.cluster != nil {
				return usage(c, "an upgrade works only on the node that runs the primary")
			}
			return pc.serviceResult(c)(o.UpgradePostgres(c.Context, pc.env, c.Args().First(), c.Args().Get(1)))
		}),
	}
}
