package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/backup"
)

// backupCommands are "haobox cluster backup" and "haobox cluster restore".
type backupCommands struct{ connection }

// backup is "haobox cluster backup [FILE]".
func (bc backupCommands) backup() *cli.Command {
	return &cli.Command{
		Name: "backup", ArgsUsage: "[FILE]", Usage: "save the configuration, the key and the secrets in one file",
		Description: "Also saves what is disabled, frozen or on standby, but not the data of services.\n" +
			"FILE may be a folder. Without it, the backup is made in the current one.",
		Flags: []cli.Flag{jsonFlag()}, HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			err := operands(c, 0, 1)
			if err != nil {
				return err
			}
			s, err := backup.Save(bc.env, c.Args().First())
			if err != nil {
				return failed(c, err)
			}
			return bc.result(c, s, fmt.Sprintf("%s has version %d of cluster %s:\n  %s\n"+
				"It has secrets. Keep it in a safe place, away from the nodes.\n",
				s.File, s.Version, s.Cluster, strings.Join(s.Files, "\n  ")))
		},
	}
}
