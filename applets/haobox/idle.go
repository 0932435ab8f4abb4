package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/internal/cmdline"
)

// idle is "haobox node idle NODE": a person confirms that a member of the cluster
// without rgmanager runs no services.
func (mc maintenanceCommands) idle() *cli.Command {
	return &cli.Command{
		Name:      "idle",
		Usage:     "confirm that a node without rgmanager is not running any services",
		ArgsUsage: "NODE",
		Description: "While rgmanager is down on NODE, the cluster cannot tell which services are running there, " +
			"and does not start them elsewhere. This command confirms that none is. Check first: a service that is " +
			"still running will run twice, and may corrupt its data. Without --yes, " +
			`you must type the node name again. If the node is powered off, use "haobox fence confirm" instead.`,
		Flags:  []cli.Flag{yesFlag()},
		Action: mc.assumeIdle,
	}
}

func (mc maintenanceCommands) assumeIdle(c *cli.Context) error {
	if c.NArg() != 1 {
		return usage(c, "specify exactly one node")
	}
	// Unless Checked is set, the operation asks the person to type the name of the node.
	in := maintenance.IdleRequest{Node: c.Args().First(), Checked: c.Bool("yes")}
	out, err := call(c, mc.connection, maintenance.Idle, in)
	switch {
	case err != nil:
		return err
	case !out.Changed: // The cluster did not need the confirmation.
		return cmdline.Print(mc.env.Stdout, "No service is waiting for "+out.Node+".\n")
	}
	return cmdline.Print(mc.env.Stdout,
		"You confirmed that "+out.Node+" runs no services. The services that were waiting for it will now start.\n")
}
