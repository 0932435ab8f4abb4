package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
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
		Action: action(2, 2, func(c *cli.Context) error { // It takes exactly two operands.
			printResult := pc.serviceResult(c)
			request := service.RebuildRequest{
				Name: serviceName(c), Node: c.Args().Get(1), Waiting: waiting(c), DeleteOld: c.Bool("delete-old"),
			}
			return printResult(call(c, pc.connection, service.PostgresRebuild, request))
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
		Flags: serviceFlags(""), // The empty text leaves out --force.
		Action: action(2, 2, func(c *cli.Context) error { // It takes exactly two operands.
			printResult := pc.serviceResult(c)
			request := service.UpgradeRequest{Name: serviceName(c), Version: c.Args().Get(1), Waiting: waiting(c)}
			// Unlike call, callLong passes the first Ctrl-C on to the operation, and waits for its end.
			return printResult(callLong(c, pc.connection, service.PostgresUpgrade, request))
		}),
	}
}
