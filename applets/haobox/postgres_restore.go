package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

// postgresRestore is "haobox postgres restore".
func (pc postgresCommands) postgresRestore() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "put the database back to an earlier state, from a backup", ArgsUsage: "SERVICE",
		Description: "It recovers the backup on this node, beside the running database. Then it shows what is\n" +
			"lost, asks, and makes the recovered data the primary. The present data are kept.\n" +
			`If it stops halfway, "haobox cluster operation resume" continues it.`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the `TARGET`: a time, an LSN, the name of a restore point, or latest"},
			&cli.StringFlag{Name: "command", DefaultText: "clone_command",
				Usage: "a `COMMAND` that restores a backup from before %t to the folder %p"},
			&cli.StringFlag{Name: "from", Usage: "a `FOLDER` to which you have restored the backup"},
			&cli.Uint64Flag{Name: "timeline", DefaultText: "that of the present data",
				Usage: "the `NUMBER` of the timeline that has the target"},
		}, serviceFlags("")...),
		Action: action(1, 1, func(c *cli.Context) error {
			if c.IsSet("from") && c.String("from") == "" {
				return usage(c, "--from needs a folder that begins with /")
			}
			return pc.serviceResult(c)(callLong(c, pc.connection, service.PostgresRestore, service.RestoreRequest{
				Name: serviceName(c), To: c.String("to"), Timeline: c.Uint64("timeline"), Folder: c.String("from"),
				Command: c.String("command"), Waiting: waiting(c),
			}))
		}),
	}
}
