package pacemakercmd

import (
	"cmp"
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature/pacemaker"
	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
)

// export is "haobox config export". It prints a cluster.conf in the format of Pacemaker or of dlm_controld.
func export(s haobox.Session) *cli.Command {
	return &cli.Command{
		Name:      "export",
		Usage:     "convert a cluster.conf for Pacemaker, or its fencing for dlm_controld",
		ArgsUsage: "[FILE]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "to", Usage: "the output `FORMAT`: " + strings.Join(pacemaker.Formats(), ", ")},
			&cli.BoolFlag{Name: "secrets", Usage: "include the passwords, instead of variables for them"},
			&cli.BoolFlag{Name: "only-fencing", Usage: "export only the fencing, without the services"},
		},
		Action: func(c *cli.Context) error {
			if c.String("to") == "" { // The text of ErrFormat lists the formats.
				return exit.Errorf(cmdline.ExitUsage, "haobox config export: --to is missing: %w", pacemaker.ErrFormat)
			}
			if c.NArg() > 1 {
				return exit.Errorf(cmdline.ExitUsage,
					"haobox config export: unexpected argument '%s'; see 'haobox config export --help'",
					c.Args().Get(1))
			}
			conf, err := config.Load(s.Env.FS, cmp.Or(c.Args().First(), config.File(s.Env.Getenv)))
			if err != nil {
				return cmdline.Fail("haobox config export: %v", err)
			}
			text, err := pacemaker.Export(conf, c.String("to"), pacemaker.Options{
				Secrets:     c.Bool("secrets"),
				OnlyFencing: c.Bool("only-fencing"),
				// These two read the metadata of the agents that are installed here. A switch is an option that a
				// fence agent must not get with a false value.
				OCF: localnode.OCF(c.Context, s.Env),
				Switches: func(agent string) config.FenceSwitches {
					return fenceexec.Switches(c.Context, s.Env, agent, fenceexec.MetadataLimit)
				},
			})
			switch {
			case errors.Is(err, pacemaker.ErrFormat):
				return exit.Errorf(cmdline.ExitUsage, "haobox config export: %w", err)
			case err != nil:
				return cmdline.Fail("haobox config export: %v", err)
			}
			return cmdline.Print(s.Env.Stdout, text)
		},
	}
}
