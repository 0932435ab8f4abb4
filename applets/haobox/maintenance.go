package haobox

import (
	"cmp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/rpc"
)

// maintenanceCommands put a node on standby, and the cluster into maintenance mode and out of it.
//
// These operations can take effect and still return an error, for example if the decision could not be saved. So each
// command prints what was achieved before it returns the error. An error may list several failures, and eachLineFailed
// puts the name of the command in front of each.
type maintenanceCommands struct{ connection }

// standby is "haobox node standby NODE": a node is to run no services.
func (mc maintenanceCommands) standby() *cli.Command {
	const minArgs, maxArgs = 1, 1
	return withDryRun(mc.forecast("standby", minArgs, maxArgs), &cli.Command{
		Name:      "standby",
		Usage:     "move all services off a node, and keep them off",
		ArgsUsage: "NODE",
		Description: "Each service moves as soon as another node can run it. If none can, it stays where it is, " +
			`unless it has on_standby="stop". The node remains a cluster member, and keeps its vote. ` +
			"It stays on standby until you use --off, even after a reboot.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "off", Usage: "take the node off standby, so that it can run services again"},
			moveLimitFlag("how long to wait for the services to move"), yesFlag(), jsonFlag(),
		},
		Action: action(minArgs, maxArgs, mc.putOnStandby),
	})
}

func (mc maintenanceCommands) putOnStandby(c *cli.Context) error {
	in := maintenance.StandbyRequest{Node: c.Args().First(), Off: c.Bool("off"), Waiting: waiting(c)}
	out, err := call(c, mc.connection, maintenance.Standby, in)
	var printErr error
	switch {
	case out.Standby:
		printErr = mc.result(c, out, out.Node+" is on standby and runs no services.\n")
	case out.Node != "": // out is zero if the request has had no effect.
		printErr = mc.result(c, out, out.Node+" may run services again.\n")
	}
	return eachLineFailed(c, cmp.Or(err, printErr))
}

// maintenance is "haobox cluster maintenance".
func (mc maintenanceCommands) maintenance() *cli.Command {
	return &cli.Command{
		Name: "maintenance", Usage: "turn maintenance mode on or off; it suspends fencing and recovery",
		Subcommands: []*cli.Command{mc.turnOn(), mc.turnOff()},
	}
}

// defaultMaintenanceTime is how long maintenance mode lasts if nobody says. Our choice.
const defaultMaintenanceTime = time.Hour

// turnOn is "haobox cluster maintenance on": maintenance of the whole cluster.
func (mc maintenanceCommands) turnOn() *cli.Command {
	return &cli.Command{
		Name:  "on",
		Usage: "enter maintenance mode: suspend fencing and recovery in the whole cluster",
		Description: "Use this for work on switches, storage or z/VM. Services keep running, even without quorum, " +
			"but they are not monitored, started or stopped, and no node is fenced. The command first waits for " +
			"moves that are in progress.\n\nMaintenance mode ends when its time is up, " +
			`or with "haobox cluster maintenance off". Any node that is still missing then is fenced.`,
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "for", Value: defaultMaintenanceTime,
				Usage: "how long to stay in maintenance mode, up to a week (168h)"},
			&cli.StringFlag{Name: "reason", Usage: "a `TEXT` to show in the status and the logs"},
			moveLimitFlag("how long to wait for services that are moving"),
		},
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return usage(c, "'%s' is an unexpected argument; put the reason after --reason, in quotes",
					c.Args().First())
			}
			out, err := call(c, mc.connection, maintenance.TurnOn, maintenance.TurnOnRequest{
				Seconds: int(c.Duration("for") / time.Second), Reason: c.String("reason"), Waiting: waiting(c),
			})
			if out.Done {
				until := out.Until.In(cmdline.Zone(mc.env)).Format("2006-01-02 15:04:05 MST")
				printErr := cmdline.Print(mc.env.Stdout, "Maintenance mode is on until "+until+": no node is "+
					"fenced, and no service is monitored. End it with \"haobox cluster maintenance off\".\n")
				err = cmp.Or(err, printErr)
			}
			return eachLineFailed(c, err)
		},
	}
}

// turnOff is "haobox cluster maintenance off".
func (mc maintenanceCommands) turnOff() *cli.Command {
	const minArgs, maxArgs = 0, 0
	return withDryRun(mc.forecast("maintenance off", minArgs, maxArgs), &cli.Command{
		Name:  "off",
		Usage: "leave maintenance mode: resume fencing and recovery",
		Description: "All nodes first check what is running. Anything that you moved or promoted by hand stays " +
			"where it is.",
		Flags: []cli.Flag{jsonFlag()},
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox cluster maintenance off: '%s' is an unexpected argument",
					c.Args().First())
			}
			out, err := call(c, mc.connection, maintenance.TurnOff, rpc.None{})
			err = eachLineFailed(c, err)
			if !out.Done {
				return err
			}
			result := outcomeOf(err)
			result.Lines = []string{"Maintenance mode is off: fencing and service monitoring are active."}
			printErr := mc.result(c, result, result.Lines[0]+"\n")
			return cmp.Or(err, printErr)
		},
	})
}
