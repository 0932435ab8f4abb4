package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

// postgresRebuild is "haobox postgres rebuild".
func (pc postgresCommands) postgresRebuild() *cli.Command {
	return &cli.Command{
		Name: "rebuild", Usage: "rebuild a standby from the primary's data", ArgsUsage: "SERVICE NODE",
		Description: "Asks for confirmation, and waits until the standby is streaming. By default, " +
			"its old data is kept.",
		Flags: []cli.Flag{
			serviceWait(service.RebuildWait, "the data transfer"),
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
		Name: "upgrade", Usage: "upgrade the database to a new major version", ArgsUsage: "SERVICE VERSION",
		Description: "Run this on the primary. After you confirm, it stops the database, runs pg_upgrade, " +
			"starts the new version, and rebuilds the standbys. The old data is kept, " +
			"and the old version is restarted if the upgrade fails.",
		Flags: serviceFlags(""),
		Action: action(2, 2, func(c *cli.Context) error {
			return pc.serviceResult(c)(callLong(c, pc.connection, service.PostgresUpgrade,
				service.UpgradeRequest{Name: serviceName(c), Version: c.Args().Get(1), Waiting: waiting(c)}))
		}),
	}
}
