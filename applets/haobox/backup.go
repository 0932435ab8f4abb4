package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/cluster/backup"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/platform/proc"
)

// backupCommands are "haobox cluster backup" and "haobox cluster restore".
type backupCommands struct{ connection }

// backup is "haobox cluster backup [FILE]".
func (bc backupCommands) backup() *cli.Command {
	return &cli.Command{
		Name: "backup", ArgsUsage: "[FILE]", Usage: "save the configuration, the key and the secrets in one file",
		Description: "The backup also records what is disabled, frozen or on standby. " +
			"It does not include application data. FILE may be a directory, and defaults to the current one. " +
			"The command asks for a passphrase, and encrypts the file with it.",
		Flags: []cli.Flag{
			passphraseFlag(), jsonFlag(),
			&cli.BoolFlag{Name: "no-encryption", Usage: "write a plain archive, which gives root on all nodes"},
		},
		HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			const least, most = 0, 1
			err := operands(c, least, most)
			if err != nil {
				return err
			}
			s, err := backup.Save(bc.env, c.Args().First(), bc.protection(c))
			if err != nil {
				return failed(c, err)
			}
			advice := "Keep it and its passphrase away from the nodes."
			if c.Bool("no-encryption") {
				advice = "It includes secrets. Keep it in a safe place, away from the nodes."
			}
			return bc.result(c, s, fmt.Sprintf("%s contains version %d of cluster %s:\n  %s\n%s\n",
				s.File, s.Version, s.Cluster, strings.Join(s.Files, "\n  "), advice))
		},
	}
}

func passphraseFlag() cli.Flag {
	return &cli.StringFlag{Name: "passphrase-file", Usage: "read the backup's passphrase from `FILE`"}
}

// protection returns where the passphrase of a backup comes from.
func (bc backupCommands) protection(c *cli.Context) passphrase.Source {
	return passphrase.Source{
		File: c.String("passphrase-file"), FS: bc.env.FS, None: c.Bool("no-encryption"),
		Ask: bc.askWith(c, bc.prompter.Verbatim), Typed: proc.IsTerminal(bc.env.Stdin),
	}
}
