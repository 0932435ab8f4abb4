package haobox

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
)

// defaultMove is how long "standby" waits for the services to move. Our choice: a large
// database stops and starts in that time.
const defaultMove = 2 * time.Minute

// standby is "haobox standby NODE": a node is to run no services.
func (t tool) standby() *cli.Command {
	return &cli.Command{
		Name:      "standby",
		Usage:     "move all services away from a node, and give it none",
		ArgsUsage: "NODE",
		Description: "Services move as soon as another node can run them; " +
			"one that nobody else can run stays where it is. The node\n" +
			"remains a member of the cluster, with its vote. That lasts until --off, even if the node restarts.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "off", Usage: "the node may run services again"},
			&cli.DurationFlag{
				Name: "wait", Value: defaultMove, Usage: "how long to wait until the services have moved",
			},
		},
		Action: t.putOnStandby,
	}
}

func (t tool) rgmanagerStatus(c *cli.Context) (*api.Status, error) {
	st, err := t.daemons().Status(c.Context)
	if err != nil {
		return nil, callFailed(c, "ask rgmanager", err)
	}
	return st, nil
}

// namedNode asks rgmanager for the node that is the command's only argument.
func (t tool) namedNode(c *cli.Context) (*api.Node, error) {
	if c.NArg() != 1 {
		return nil, exit.Errorf(cmdline.ExitUsage, "haobox %s: the name of one node is needed", c.Command.Name)
	}
	st, err := t.rgmanagerStatus(c)
	if err != nil {
		return nil, err
	}
	n := st.Node(c.Args().First())
	if n == nil || n.QDisk {
		return nil, cmdline.Fail("haobox %s: '%s' is not a node of the cluster; clustat lists them",
			c.Command.Name, c.Args().First())
	}
	return n, nil
}

func (t tool) putOnStandby(c *cli.Context) error {
	n, err := t.namedNode(c)
	if err != nil {
		return err
	}
	on := !c.Bool("off")
	// Those that the plan leaves there are not waited for.
	var plan api.Plan
	if on && n.RGManager {
		plan, err = t.daemons().Plan(c.Context, "standby "+n.Name)
		if err != nil {
			return callFailed(c, "ask rgmanager what would move", err)
		}
	}
	a, err := t.daemons().Standby(c.Context, api.Standby{Node: n.ID, On: on})
	if err != nil {
		return callFailed(c, "tell rgmanager", err)
	}
	if a.Code != api.ResultOK {
		return cmdline.Fail("haobox standby: %s: %s", n.Name, a.Refusal())
	}
	if !on {
		err = cmdline.Print(t.env.Stdout, fmt.Sprintf("%s may run services again.\n", n.Name))
	} else {
		err = t.awaitStandby(c, n, plan)
	}
	return cmdline.FailAll([]error{err, unsaved(c, a)})
}

// unsaved returns the error for a decision that is in force, but not on disk; nil if it is.
func unsaved(c *cli.Context, a api.Answer) error {
	if a.Unsaved == "" {
		return nil
	}
	return cmdline.Fail("haobox %s: %s", c.Command.Name, a.Unsaved)
}

// awaitStandby waits for the planned moves and reports the services that remain on n.
func (t tool) awaitStandby(c *cli.Context, n *api.Node, plan api.Plan) error {
	runs := func(g api.Service) bool { return g.State == api.ServiceStarted && g.Owner != n.ID }
	moving := func(g api.Service) bool {
		return slices.ContainsFunc(plan.After, func(x api.Service) bool { return x.Name == g.Name }) && !runs(g) &&
			g.State != api.ServiceFailed && g.State != api.ServiceDisabled
	}
	if err := t.waitUntilMoved(c, moving); err != nil {
		return err
	}
	st, err := t.rgmanagerStatus(c)
	if err != nil {
		return err
	}
	var stay, late []string
	for _, g := range st.Services {
		switch name := strings.TrimPrefix(g.Name, "service:"); {
		case moving(g):
			late = append(late, name)
		case g.Owner == n.ID:
			stay = append(stay, name)
		}
	}
	switch {
	case len(late) > 0:
		return cmdline.Fail("haobox standby: %s is on standby, but %s did not move in %v; "+
			"\"haobox why %s\" tells more", n.Name, strings.Join(late, ", "), c.Duration("wait"), late[0])
	case len(stay) > 0:
		return cmdline.Fail("haobox standby: %s is on standby, but no other node can run %s: "+
			"it stays there until one can; \"haobox why %s\" tells more",
			n.Name, strings.Join(stay, ", "), stay[0])
	}
	return cmdline.Print(t.env.Stdout, fmt.Sprintf("%s is on standby and runs no services.\n", n.Name))
}

// movedEvery is how often the services are looked at.
const movedEvery = 500 * time.Millisecond

// waitUntilMoved waits until no service is moving, or --wait runs out.
func (t tool) waitUntilMoved(c *cli.Context, moving func(api.Service) bool) error {
	end := t.env.Clock.Now().Add(c.Duration("wait"))
	for {
		if st, err := t.rgmanagerStatus(c); err != nil || !slices.ContainsFunc(st.Services, moving) ||
			!t.env.Clock.Now().Before(end) {
			return err
		}
		if err := t.env.Clock.Sleep(c.Context, movedEvery); err != nil {
			return cmdline.Fail("haobox standby: interrupted while the services move: %v", err)
		}
	}
}

// defaultDisarm is how long "disarm" lasts if nobody says. Our choice.
const defaultDisarm = time.Hour

// disarm is "haobox disarm": maintenance of the whole cluster.
func (t tool) disarm() *cli.Command {
	return &cli.Command{
		Name:  "disarm",
		Usage: "suspend fencing and recovery, for maintenance of the whole cluster",
		Description: "For work on switches, storage or z/VM. Services run on as they are, also without quorum; " +
			"nobody checks, starts or\n" +
			"stops them, and no node is fenced. It ends by itself, or with \"haobox arm\". " +
			"What is still missing then is fenced.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "for", Value: defaultDisarm, Usage: "how long, at most a week (168h)"},
			&cli.StringFlag{Name: "reason", Usage: "why, for the logs and for who looks at the cluster"},
		},
		Action: func(c *cli.Context) error {
			length := c.Duration("for")
			in := api.Disarm{Seconds: int(length / time.Second), By: t.who()}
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
			until := t.env.Clock.Now().Add(length).Format("2006-01-02 15:04:05 MST")
			return t.setDisarmed(c, in,
				fmt.Sprintf("Disarmed until %s: no node is fenced, and no service is monitored. "+
					"\"haobox arm\" ends it.\n", until))
		},
	}
}

// arm is "haobox arm": the end of "disarm".
func (t tool) arm() *cli.Command {
	return &cli.Command{
		Name:  "arm",
		Usage: "end \"disarm\": fence and recover again",
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox arm: '%s' is an unexpected argument", c.Args().First())
			}
			return t.setDisarmed(c, api.Disarm{By: t.who()},
				"Armed: failed nodes are fenced, and services monitored.\n")
		},
	}
}

// setDisarmed tells fenced and rgmanager. It prints done if both have taken it, even if they
// could not save it.
func (t tool) setDisarmed(c *cli.Context, in api.Disarm, done string) error {
	prefix := "haobox " + c.Command.Name + ": "
	unsaved, err := t.daemons().Disarm(c.Context, in)
	if err != nil {
		return cmdline.Fail("%s%s", prefix, strings.ReplaceAll(err.Error(), "\n", "\n"+prefix))
	}
	errs := []error{cmdline.Print(t.env.Stdout, done)}
	for _, text := range unsaved {
		errs = append(errs, errors.New(prefix+text))
	}
	return cmdline.FailAll(errs)
}
