package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/maintenance"
)

// idle is "haobox node idle NODE": a person confirms that a member of the cluster
// without rgmanager runs no services.
func (mc maintenanceCommands) idle() *cli.Command {
	return &cli.Command{
		Name:      "idle",
		Usage:     "confirm that a node without rgmanager runs no services",
		ArgsUsage: "NODE",
		Description: "Services that may run on NODE, because its rgmanager is not there to say so, " +
			"are not started elsewhere. This\n" +
			"confirms that none of them runs there. If one does, it will run twice and may destroy its data. " +
			"Check first.\n" +
			"Without -y the name of the node has to be typed again. If it is off: haobox fence confirm.",
		Flags:  []cli.Flag{yesFlag()},
		Action: mc.assumeIdle,
	}
}

func (mc maintenanceCommands) assumeIdle(c *cli.Context) error {
	if c.NArg() != 1 {
		return usage(c, "the name of one node is needed")
	}
	in := maintenance.IdleRequest{Node: c.Args().First(), Checked: c.Bool("yes")}
	out, err := call(c, mc.connection, maintenance.Idle, in)
	switch {
	case err != nil:
		return err
	case !out.Changed:
		return cmdline.Print(mc.env.Stdout, "Nothing waits for "+out.Node+".\n")
	}
	return cmdline.Print(mc.env.Stdout,
		out.Node+" runs no services, as you confirmed. Services that waited for it are started.\n")
}
