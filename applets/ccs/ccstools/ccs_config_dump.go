// This file is ccs_config_dump: it prints the configuration as the
// cluster manager has it after loading.

package ccstools

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Dump is the command.
var Dump = applet.Applet{
	Name: dumpName, Section: 8, Class: applet.Tool,
	Summary: dumpSummary,
	Run:     runDump,
}

const (
	dumpName    = "ccs_config_dump"
	dumpSummary = "print the loaded cluster configuration"
	// dumpExitError is the status of every failure, which the original does not
	// explain; ours says why on standard error.
	dumpExitError = 255
)

func runDump(ctx context.Context, env platform.Env, args []string) error {
	return runApp(ctx, env, args, dumpName+":", &cli.App{
		Name: dumpName, Usage: dumpSummary,
		Flags: []cli.Flag{
			boolean("running", "r", "print the running configuration instead of the file"),
			boolean("version", "V", "print the version"),
		},
		Action: func(c *cli.Context) error { return dump(c.Context, env, c.Bool("running")) },
	})
}

func dump(ctx context.Context, env platform.Env, running bool) error {
	file := config.File(env.Getenv)
	if running {
		file = config.RunningPath
	}
	doc, err := load(env, file, dumpName+": read the configuration")
	if err != nil {
		return exit.Errorf(dumpExitError, "%w", err)
	}
	host := localnode.DisplayName(ctx, env, config.Decode(doc))
	if _, err := env.Stdout.Write(config.Dump(config.Loaded(doc, host))); err != nil {
		return exit.Errorf(dumpExitError, "%s: write the output: %v", dumpName, err)
	}
	return nil
}
