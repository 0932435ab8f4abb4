package haobox

import (
	"path"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

// postgresRestore is "haobox postgres restore".
func (pc postgresCommands) postgresRestore() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "put the database back to an earlier state, from a backup", ArgsUsage: "SERVICE",
		Description: "It recovers the backup on this node, beside the running database. Then it shows what is\n" +
			"lost, asks, and makes the recovered data the primary. The present data are kept.\n" +
			"After a failure, run it again.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the `TARGET`: a time, an LSN, the name of a restore point, or latest"},
			&cli.StringFlag{Name: "command", DefaultText: "clone_command",
				Usage: "a `COMMAND` that restores a backup from before %t to the folder %p"},
			&cli.StringFlag{Name: "from", Usage: "a `FOLDER` to which you have restored the backup"},
			&cli.Uint64Flag{Name: "timeline", DefaultText: "that of the present data",
				Usage: "the `NUMBER` of the timeline that has the target"},
		}, serviceFlags("")...),
		Action: pc.withOperator(1, 1, func(c *cli.Context, o service.Operator) error {
			q := service.RestoreRequest{
				To: c.String("to"), Timeline: c.Uint64("timeline"), Command: c.String("command"),
			}
			switch {
			case pc.server.cluster != nil:
				return usage(c, "a restore works only on a node")
			case q.To == "":
				return usage(c, "--to needs a time, an LSN, the name of a restore point, or latest")
			case c.IsSet("from") && c.IsSet("command"):
				return usage(c, "give either --from or --command")
			case c.IsSet("from") && !path.IsAbs(c.String("from")):
				return usage(c, "--from needs a folder that begins with /")
			case c.IsSet("from"):
				q.Folder = path.Clean(c.String("from"))
			}
			return pc.serviceResult(c)(o.RestorePostgres(c.Context, pc.env, c.Args().First(), q))
		}),
	}
}
