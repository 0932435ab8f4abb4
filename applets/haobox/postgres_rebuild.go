package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

// postgresRebuild is "haobox postgres rebuild".
func (pc postgresCommands) postgresRebuild() *cli.Command {
	return &cli.Command{
		Name: "rebuild", Usage: "replace the data of a standby with the primary's", ArgsUsage: "SERVICE NODE",
		Description: "It asks first, and returns when the standby streams. By default, its old data are kept.",
		Flags: []cli.Flag{
			serviceWait(service.RebuildWait, "the copy"),
			&cli.BoolFlag{Name: "delete-old", Usage: "delete the old data first, if the disk has no room for both"},
			yesFlag(), jsonFlag(),
		},
		Action: action(2, 2, func(c *cli.Context) error {
			return pc.serviceResult(c)(call(c, pc.connection, service.PostgresRebuild,
				service.RebuildRequest{Name: serviceName(c), Node: c.Args().Get(1), Waiting: waiting(c),
					DeleteOld: c.Bool("delete-old")}))
		}),
	}
}

// postgresUpgrade is "haobox postgres upgrade".
func (pc postgresCommands) postgresUpgrade() *cli.Command {
	return &cli.Command{
		Name: "upgrade", Usage: "take the database to a new major version", ArgsUsage: "SERVICE VERSION",
		Description: "Run it on the primary. It asks, stops the database, copies it with pg_upgrade, starts\n" +
			"the new version, and rebuilds the standbys. The old data are kept, and run again if the upgrade fails.",
		Flags: serviceFlags(""),
		Action: action(2, 2, func(c *cli.Context) error {
			return pc.serviceResult(c)(callLong(c, pc.connection, service.PostgresUpgrade,
				service.UpgradeRequest{Name: serviceName(c), Version: c.Args().Get(1), Waiting: waiting(c)}))
		}),
	}
}
