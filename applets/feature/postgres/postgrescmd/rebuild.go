package postgrescmd

import (
	"github.com/urfave/cli/v2"

	pgservice "github.com/haobox/haobox/applets/feature/postgres/service"
	"github.com/haobox/haobox/applets/haobox"
)

// postgresRebuild is "haobox postgres rebuild".
func (pc postgresCommands) postgresRebuild() *cli.Command {
	return &cli.Command{
		Name: "rebuild", Usage: "rebuild a standby from the primary's data", ArgsUsage: "SERVICE NODE",
		Description: "Asks for confirmation, and waits until the standby is streaming. By default, " +
			"its old data is kept.",
		Flags: []cli.Flag{
			haobox.ServiceWait(pgservice.RebuildWait, "the data transfer"),
			&cli.BoolFlag{Name: "delete-old", Usage: "delete the old data first, if the disk has no room for both"},
			haobox.YesFlag(), haobox.JSONFlag(),
		},
		Action: haobox.Action(2, 2, func(c *cli.Context) error { // It takes exactly two operands.
			printResult := pc.ServiceResult(c)
			request := pgservice.RebuildRequest{
				Name: haobox.ServiceName(c), Node: c.Args().Get(1), Waiting: haobox.Waiting(c),
				DeleteOld: c.Bool("delete-old"),
			}
			return printResult(haobox.Call(c, pc.Session, pgservice.PostgresRebuild, request))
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
		Flags: haobox.ServiceFlags(""), // The empty text leaves out --force.
		Action: haobox.Action(2, 2, func(c *cli.Context) error { // It takes exactly two operands.
			printResult := pc.ServiceResult(c)
			request := pgservice.UpgradeRequest{
				Name: haobox.ServiceName(c), Version: c.Args().Get(1), Waiting: haobox.Waiting(c),
			}
			// Unlike Call, CallLong passes the first Ctrl-C on to the operation, and waits for its end.
			return printResult(haobox.CallLong(c, pc.Session, pgservice.PostgresUpgrade, request))
		}),
	}
}
