package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/cluster/backup"
)

// backupCommands are "haobox cluster backup" and "haobox cluster restore".
type backupCommands struct{ connection }

// backup is "haobox cluster backup [FILE]".
func (bc backupCommands) backup() *cli.Command {
	return &cli.Command{
		Name: "backup", ArgsUsage: "[FILE]", Usage: "save the configuration, the key and the secrets in one file",
		Description: "The backup also records what is disabled, frozen or on standby. " +
			"It does not include application data. FILE may be a directory, and defaults to the current one.",
		Flags: []cli.Flag{jsonFlag()}, HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			const least, most = 0, 1
			err := operands(c, least, most)
			if err != nil {
				return err
			}
			s, err := backup.Save(bc.env, c.Args().First())
			if err != nil {
				return failed(c, err)
			}
			return bc.result(c, s, fmt.Sprintf("%s contains version %d of cluster %s:\n  %s\nIt includes secrets. "+
				"Keep it in a safe place, away from the nodes.\n",
				s.File, s.Version, s.Cluster, strings.Join(s.Files, "\n  ")))
		},
	}
}
