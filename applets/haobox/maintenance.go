package haobox

import (
	"cmp"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/rpc"
)

// maintenanceCommands put a node on standby, and the cluster into maintenance mode and out of it.
type maintenanceCommands struct{ connection }

// standby is "haobox node standby NODE": a node is to run no services.
func (mc maintenanceCommands) standby() *cli.Command {
	return withDryRun(mc.forecast("standby", 1, 1), &cli.Command{
		Name:      "standby",
		Usage:     "move all services away from a node, and give it none",
		ArgsUsage: "NODE",
		Description: "Services move as soon as another node can run them; " +
			"one that nobody else can run stays where it is, unless it\n" +
			"has on_standby=\"stop\". The node remains a member of the cluster, with its vote.\n" +
			"That lasts until --off, even if the node restarts.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "off", Usage: "the node may run services again"},
			moveLimitFlag("how long to wait until the services have moved"), yesFlag(), jsonFlag(),
		},
		Action: action(1, 1, mc.putOnStandby),
	})
}

func (mc maintenanceCommands) putOnStandby(c *cli.Context) error {
	in := maintenance.StandbyRequest{Node: c.Args().First(), Off: c.Bool("off"), Waiting: waiting(c)}
	out, err := call(c, mc.connection, maintenance.Standby, in)
	switch {
	case out.Standby:
		err = cmp.Or(err, mc.result(c, out, out.Node+" is on standby and runs no services.\n"))
	case out.Node != "":
		err = cmp.Or(err, mc.result(c, out, out.Node+" may run services again.\n"))
	}
	return eachLineFailed(c, err)
}

// maintenance is "haobox cluster maintenance".
func (mc maintenanceCommands) maintenance() *cli.Command {
	return &cli.Command{
		Name: "maintenance", Usage: "turn maintenance mode on or off; it suspends fencing and recovery",
		Subcommands: []*cli.Command{mc.disarm(), mc.arm()},
	}
}

// defaultDisarm is how long maintenance mode lasts if nobody says. Our choice.
const defaultDisarm = time.Hour

// disarm is "haobox cluster maintenance on": maintenance of the whole cluster.
func (mc maintenanceCommands) disarm() *cli.Command {
	return &cli.Command{
		Name:  "on",
		Usage: "suspend fencing and recovery, for maintenance of the whole cluster",
		Description: "For work on switches, storage or z/VM. Services keep running as they are, even " +
			"without quorum. Nothing\n" +
			"checks, starts or stops them, and no node is fenced. It ends by itself, or with \"haobox cluster maintenance off\". " +
			"What is still missing then is fenced.\n" +
			"A move that is under way is finished, and the command waits for that.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "for", Value: defaultDisarm, Usage: "how long, at most a week (168h)"},
			&cli.StringFlag{Name: "reason", Usage: "why, for the logs and for who looks at the cluster"},
			moveLimitFlag("how long to wait for services that are moving"),
		},
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return usage(c, "'%s' is an unexpected argument; put the reason after --reason, in quotes",
					c.Args().First())
			}
			out, err := call(c, mc.connection, maintenance.Disarm, maintenance.DisarmRequest{
				Seconds: int(c.Duration("for") / time.Second), Reason: c.String("reason"), Waiting: waiting(c),
			})
			if out.Done {
				until := out.Until.In(cmdline.Zone(mc.env)).Format("2006-01-02 15:04:05 MST")
				err = cmp.Or(err, cmdline.Print(mc.env.Stdout, "Disarmed until "+until+
					": no node is fenced, and no service is monitored. \"haobox cluster maintenance off\" ends it.\n"))
			}
			return eachLineFailed(c, err)
		},
	}
}

// arm is "haobox cluster maintenance off".
func (mc maintenanceCommands) arm() *cli.Command {
	return withDryRun(mc.forecast("maintenance off", 0, 0), &cli.Command{
		Name:  "off",
		Usage: "end \"disarm\": fence and recover again",
		Description: "All nodes first look what runs, and what was moved or promoted by hand stays there.\n" +
			"\"haobox plan maintenance off\" says what will happen.",
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox cluster maintenance off: '%s' is an unexpected argument", c.Args().First())
			}
			out, err := call(c, mc.connection, maintenance.Arm, rpc.None{})
			if out.Done {
				const text = "Armed: failed nodes are fenced, and services monitored.\n"
				err = cmp.Or(err, cmdline.Print(mc.env.Stdout, text))
			}
			return eachLineFailed(c, err)
		},
	})
}
