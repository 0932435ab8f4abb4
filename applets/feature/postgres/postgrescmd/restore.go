package postgrescmd

import (
	"github.com/urfave/cli/v2"

	pgservice "github.com/haobox/haobox/applets/feature/postgres/service"
	"github.com/haobox/haobox/applets/haobox"
)

// postgresRestore is "haobox postgres restore".
func (pc postgresCommands) postgresRestore() *cli.Command {
	return &cli.Command{
		Name: "restore", Usage: "restore the database from a backup (point-in-time recovery)", ArgsUsage: "SERVICE",
		Description: "Recovers the backup on this node while the database keeps running, and shows what would be " +
			"lost. After you confirm, the recovered data becomes the primary. The current data is kept. " +
			`If the restore is interrupted, continue it with "haobox cluster operation resume".`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "to",
				Usage: "the recovery `TARGET`: a time, an LSN, the name of a restore point, or latest"},
			&cli.StringFlag{Name: "command", DefaultText: "clone_command",
				Usage: "a `COMMAND` that restores a backup from before %t to the directory %p"},
			&cli.StringFlag{Name: "from", Usage: "a `DIR` into which you have already restored the backup"},
			&cli.Uint64Flag{Name: "timeline", DefaultText: "the current timeline",
				Usage: "the `NUMBER` of the timeline that contains the target"},
		}, haobox.ServiceFlags("")...), // "" leaves out --force.
		Action: haobox.Action(1, 1, func(c *cli.Context) error {
			// The operation checks the path, but it would take an empty one for an absent --from.
			if c.IsSet("from") && c.String("from") == "" {
				return haobox.Usage(c, "--from needs an absolute path")
			}
			printResult := pc.ServiceResult(c)
			return printResult(haobox.CallLong(c, pc.Session, pgservice.PostgresRestore, pgservice.RestoreRequest{
				Name: haobox.ServiceName(c), To: c.String("to"), Timeline: c.Uint64("timeline"),
				Folder: c.String("from"), Command: c.String("command"), Waiting: haobox.Waiting(c),
			}))
		}),
	}
}
