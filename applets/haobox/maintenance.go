package haobox

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/admin/nodeapi"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/rpc"
)

// maintenanceCommands put a node on standby, and the cluster into maintenance mode and out of it.
type maintenanceCommands struct{ connection }

// standby is "haobox node standby NODE": a node is to run no services. Scripts may leave out "node".
func (mc maintenanceCommands) standby() *cli.Command {
	return &cli.Command{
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
		Action: mc.putOnStandby,
	}
}

// namedNode asks rgmanager for the node that is the command's only argument.
func (mc maintenanceCommands) namedNode(c *cli.Context) (*api.Node, error) {
	if c.NArg() != 1 {
		return nil, exit.Errorf(cmdline.ExitUsage, "haobox %s: the name of one node is needed", c.Command.Name)
	}
	n, err := maintenance.FindNode(c.Context, mc.env, c.Args().First())
	if err != nil {
		return nil, cmdline.Fail("haobox %s: %v", c.Command.Name, err)
	}
	return n, nil
}

func (mc maintenanceCommands) putOnStandby(c *cli.Context) error {
	cluster, _, err := mc.clusterOfNode(c, 1, 1)
	if err != nil {
		return err
	}
	node, on := c.Args().First(), !c.Bool("off")
	done := " may run services again.\n"
	if on {
		done = " is on standby and runs no services.\n"
		err = mc.confirmStandby(c, cluster, node)
	}
	if err != nil {
		return err
	}
	var unsaved string
	if mc.server.cluster != nil {
		unsaved, err = mc.server.cluster.Standby(c.Context, node, on, waitOption(c, cluster))
	} else {
		in := maintenance.StandbyRequest{Node: node, Off: !on}
		in.WaitSeconds = new(waitOption(c, cluster).Seconds())
		asked := rpc.Dialog{Answers: rpc.Answers{Yes: true}}
		_, err = maintenance.Standby.Run(c.Context, nodeapi.Local{Node: mc.local()}, in, asked)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", c.Command.HelpName, err)
	} else {
		err = mc.result(c, map[string]any{"node": node, "standby": on}, node+done)
	}
	if unsaved != "" {
		err = errors.Join(err, errors.New(c.Command.HelpName+": "+unsaved))
	}
	return cmdline.FailAll([]error{err})
}

// confirmStandby asks if services on other nodes are interrupted. A node without rgmanager has none to hand over.
func (mc maintenanceCommands) confirmStandby(c *cli.Context, cluster operate.Cluster, node string) error {
	st, err := cluster.Status(c.Context)
	if err != nil || !st.Quorate || st.Node(node) == nil || !st.Node(node).RGManager {
		return nil // The request says what is wrong.
	}
	ask := func(text string, plan ...string) error { return mc.ask(c, rpc.Question{Text: text, Plan: plan}) }
	return service.Operator{Cluster: cluster, Progress: mc.progress, Confirm: ask}.
		ConfirmOthers(c.Context, "standby", node)
}

// defaultDisarm is how long "disarm" lasts if nobody says. Our choice.
const defaultDisarm = time.Hour

// disarm is "haobox disarm": maintenance of the whole cluster.
func (mc maintenanceCommands) disarm() *cli.Command {
	return &cli.Command{
		Name:  "disarm",
		Usage: "suspend fencing and recovery, for maintenance of the whole cluster",
		Description: "For work on switches, storage or z/VM. Services keep running as they are, even " +
			"without quorum. Nothing\n" +
			"checks, starts or stops them, and no node is fenced. It ends by itself, or with \"haobox arm\". " +
			"What is still missing then is fenced.\n" +
			"A move that is under way is finished, and the command waits for that.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "for", Value: defaultDisarm, Usage: "how long, at most a week (168h)"},
			&cli.StringFlag{Name: "reason", Usage: "why, for the logs and for who looks at the cluster"},
			moveLimitFlag("how long to wait for services that are moving"),
		},
		Action: func(c *cli.Context) error {
			length := c.Duration("for")
			in := api.Disarm{Seconds: int(length / time.Second), By: mc.requester()}
			if c.String("reason") != "" {
				in.By += ": " + c.String("reason")
			}
			err := in.Check()
			switch {
			case c.NArg() > 0:
				err = fmt.Errorf("'%s' is an unexpected argument; put the reason after --reason, in quotes",
					c.Args().First())
			case err == nil && in.Seconds < 1:
				err = errors.New("--for needs a second at least")
			}
			if err != nil {
				return exit.Errorf(cmdline.ExitUsage, "haobox disarm: %v", err)
			}
			until := mc.env.Clock.Now().Add(length).Format("2006-01-02 15:04:05 MST")
			return mc.setDisarmed(c, in,
				fmt.Sprintf("Disarmed until %s: no node is fenced, and no service is monitored. "+
					"\"haobox arm\" ends it.\n", until))
		},
	}
}

// arm is "haobox arm": the end of "disarm".
func (mc maintenanceCommands) arm() *cli.Command {
	return &cli.Command{
		Name:  "arm",
		Usage: "end \"disarm\": fence and recover again",
		Description: "All nodes first look what runs, and what was moved or promoted by hand stays there.\n" +
			"\"haobox plan arm\" says what will happen.",
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox arm: '%s' is an unexpected argument", c.Args().First())
			}
			return mc.setDisarmed(c, api.Disarm{By: mc.requester()},
				"Armed: failed nodes are fenced, and services monitored.\n")
		},
	}
}

// setDisarmed tells fenced and rgmanager. It prints done if both have taken it, even if they
// could not save it.
func (mc maintenanceCommands) setDisarmed(c *cli.Context, in api.Disarm, done string) error {
	prefix := "haobox " + c.Command.Name + ": "
	cluster, err := mc.cluster(c)
	if err != nil {
		return err
	}
	unsaved, err := cluster.Disarm(c.Context, in)
	if err != nil {
		return cmdline.Fail("%s%s", prefix, strings.ReplaceAll(err.Error(), "\n", "\n"+prefix))
	}
	operator := service.Operator{Cluster: cluster, Clock: mc.env.Clock, Progress: mc.progress}
	var left error
	if in.Seconds > 0 {
		operator.Wait = c.Duration("wait")
		left = operator.AwaitMoves(c.Context)
	} else {
		left = operator.Undecided(c.Context)
	}
	errs := []error{cmdline.Print(mc.env.Stdout, done)}
	if left != nil {
		errs = append(errs, errors.New(prefix+strings.ReplaceAll(left.Error(), "\n", "\n"+prefix)))
	}
	for _, text := range unsaved {
		errs = append(errs, errors.New(prefix+text))
	}
	return cmdline.FailAll(errs)
}
