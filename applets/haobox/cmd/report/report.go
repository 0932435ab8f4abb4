// Package report is the command line of "haobox cluster report". applets/haobox/cluster/report writes the archive.
package report

import (
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/cluster/report"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Command returns "haobox cluster report".
func Command(env platform.Env) *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "collect logs, configuration, status and history for a support case",
		UsageText: "haobox cluster report [-o FILE]",
		Description: "Writes one archive with information about this node, and what it knows about the others. " +
			"Passwords and other secrets are masked. This changes nothing, and takes up to two minutes.",
		Flags: []cli.Flag{&cli.StringFlag{
			Name: "o", Usage: "the `FILE` to write, which must not exist; - is standard output (default: " +
				"haobox-HOST-TIME.tar.gz)",
		}},
		Action: func(c *cli.Context) error {
			switch {
			case c.Args().Present():
				return cmdline.Misuse(c, errors.New("report takes no arguments"))
			case c.IsSet("o") && c.String("o") == "":
				return exit.Errorf(cmdline.ExitUsage, "haobox cluster report: -o needs the name of a file")
			case c.String("o") == "-" && c.Bool("json"): // The applet haobox adds --json to this command.
				return exit.Errorf(cmdline.ExitUsage,
					"haobox cluster report: -o - and --json both need standard output")
			}
			err := report.Write(c.Context, env, c.String("o"))
			if err != nil {
				return cmdline.Fail("haobox cluster report: %v", err)
			}
			return nil
		},
	}
}
