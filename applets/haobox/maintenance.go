package haobox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/rgm"
	"github.com/haobox/haobox/internal/rgmctl"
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
		Description: "Services move as soon as another node can run them; one that nobody else can run stays where it is. The node\n" +
			"remains a member of the cluster, with its vote. That lasts until --off, even if the node restarts.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "off", Usage: "the node may run services again"},
			&cli.DurationFlag{Name: "wait", Value: defaultMove, Usage: "how long to wait until the services have moved"},
		},
		Action: t.putOnStandby,
	}
}

func (t tool) putOnStandby(c *cli.Context) error {
	if c.NArg() != 1 {
		return applet.Exitf(cmdline.ExitUsage, "haobox standby: the name of one node is needed")
	}
	client, err := rgmanagerClient(t.env)
	if err != nil {
		return cmdline.Fail("haobox standby: %v", err)
	}
	ctx := c.Context
	status := func() (st rgmctl.Status, err error) {
		if err = client.Do(ctx, "GET", "/v1/status", nil, &st); err != nil {
			err = cmdline.Fail("haobox standby: ask rgmanager: %v", err)
		}
		return st, err
	}
	st, err := status()
	if err != nil {
		return err
	}
	name, on := c.Args().First(), !c.Bool("off")
	n := st.Node(name)
	if n == nil || n.QDisk {
		return cmdline.Fail("haobox standby: '%s' is not a node of the cluster; clustat lists them", name)
	}
	// Those that the plan leaves there are not waited for.
	var plan rgmctl.Plan
	if on && n.RGManager {
		if err := client.Do(ctx, "POST", "/v1/plan", rgmctl.PlanRequest{Event: "standby " + n.Name}, &plan); err != nil {
			return cmdline.Fail("haobox standby: ask rgmanager what would move: %v", err)
		}
	}
	var a rgmctl.Answer
	if err := client.Do(ctx, "POST", "/v1/standby", rgmctl.Standby{Node: n.ID, On: on}, &a); err != nil {
		return cmdline.Fail("haobox standby: tell rgmanager: %v", err)
	}
	if a.Code != rgm.OK {
		return cmdline.Fail("haobox standby: %s: %s%s", n.Name, a.Text, olderRelease(a))
	}
	if !on {
		return cmdline.Print(t.env.Stdout, fmt.Sprintf("%s may run services again.\n", n.Name))
	}
	return t.awaitStandby(c, n, plan, status)
}

// awaitStandby waits for the planned moves and reports the services that remain on n.
func (t tool) awaitStandby(c *cli.Context, n *rgmctl.Node, plan rgmctl.Plan, status func() (rgmctl.Status, error)) error {
	runs := func(g rgmctl.Service) bool { return g.State == rgm.Started && g.Owner != n.ID }
	moving := func(g rgmctl.Service) bool {
		return slices.ContainsFunc(plan.After, func(x rgmctl.Service) bool { return x.Name == g.Name }) && !runs(g) && g.State != rgm.Failed && g.State != rgm.Disabled
	}
	if err := t.waitUntilMoved(c.Context, c.Duration("wait"), status, moving); err != nil {
		return err
	}
	st, err := status()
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
		return cmdline.Fail("haobox standby: %s is on standby, but %s did not move in %v; \"haobox why %s\" tells more", n.Name, strings.Join(late, ", "), c.Duration("wait"), late[0])
	case len(stay) > 0:
		return cmdline.Fail("haobox standby: %s is on standby, but no other node can run %s: it stays there until one can; \"haobox why %s\" tells more",
			n.Name, strings.Join(stay, ", "), stay[0])
	}
	return cmdline.Print(t.env.Stdout, fmt.Sprintf("%s is on standby and runs no services.\n", n.Name))
}

// olderRelease explains the answer to what older members do not know.
func olderRelease(a rgmctl.Answer) string {
	if a.Code == rgm.Invalid {
		return " (another node has an older release of haobox: update it first)"
	}
	return ""
}

// movedEvery is how often the services are looked at.
const movedEvery = 500 * time.Millisecond

// waitUntilMoved waits until no service moves any more, or the time is over.
func (t tool) waitUntilMoved(ctx context.Context, limit time.Duration, status func() (rgmctl.Status, error), moving func(rgmctl.Service) bool) error {
	end := t.env.Clock.Now().Add(limit)
	for {
		if st, err := status(); err != nil || !slices.ContainsFunc(st.Services, moving) || !t.env.Clock.Now().Before(end) {
			return err
		}
		if err := t.env.Clock.Sleep(ctx, movedEvery); err != nil {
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
		Description: "For work on switches, storage or z/VM. Services run on as they are, also without quorum; nobody checks, starts or\n" +
			"stops them, and no node is fenced. It ends by itself, or with \"haobox arm\". What is still missing then is fenced.",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "for", Value: defaultDisarm, Usage: "how long, at most a week (168h)"},
			&cli.StringFlag{Name: "reason", Usage: "why, for the logs and for who looks at the cluster"},
		},
		Action: func(c *cli.Context) error {
			length := c.Duration("for")
			in := rgmctl.Disarm{Seconds: int(length / time.Second), By: t.who()}
			if c.String("reason") != "" {
				in.By += ": " + c.String("reason")
			}
			err := in.Check()
			switch {
			case c.NArg() > 0:
				err = fmt.Errorf("'%s' is an unexpected argument; put the reason after --reason, in quotes", c.Args().First())
			case err == nil && in.Seconds < 1:
				err = errors.New("--for needs a second at least")
			}
			if err != nil {
				return applet.Exitf(cmdline.ExitUsage, "haobox disarm: %v", err)
			}
			if err := t.setDisarmed(c.Context, "disarm", in); err != nil {
				return err
			}
			until := t.env.Clock.Now().Add(length).Format("2006-01-02 15:04:05 MST")
			return cmdline.Print(t.env.Stdout, fmt.Sprintf("Disarmed until %s: no node is fenced, and no service is monitored. \"haobox arm\" ends it.\n", until))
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
				return applet.Exitf(cmdline.ExitUsage, "haobox arm: '%s' is an unexpected argument", c.Args().First())
			}
			if err := t.setDisarmed(c.Context, "arm", rgmctl.Disarm{By: t.who()}); err != nil {
				return err
			}
			return cmdline.Print(t.env.Stdout, "Armed: failed nodes are fenced, and services monitored.\n")
		},
	}
}

// setDisarmed tells fenced and rgmanager. Fencing is armed before services are
// recovered and disarmed after that, so that no service waits for a node that nobody
// fences.
func (t tool) setDisarmed(ctx context.Context, word string, in rgmctl.Disarm) error {
	rgmanager := func(in rgmctl.Disarm) error {
		client, err := rgmanagerClient(t.env)
		if err != nil {
			return cmdline.Fail("haobox %s: %v", word, err)
		}
		var a rgmctl.Answer
		if err := client.Do(ctx, "POST", "/v1/disarm", in, &a); err != nil {
			return cmdline.Fail("haobox %s: tell rgmanager: %v", word, err)
		}
		if a.Code != rgm.OK {
			return cmdline.Fail("haobox %s: rgmanager: %s%s", word, a.Text, olderRelease(a))
		}
		return nil
	}
	fenced := func() error {
		client, err := fencedClient(t.env)
		if err == nil {
			err = client.Do(ctx, "POST", "/v1/disarm", in, nil)
		}
		if err != nil {
			return cmdline.Fail("haobox %s: tell fenced: %v", word, err)
		}
		return nil
	}
	if in.Seconds == 0 {
		return cmdline.FailAll([]error{fenced(), rgmanager(in)})
	}
	if err := rgmanager(in); err != nil {
		return err
	}
	if err := fenced(); err != nil {
		return cmdline.FailAll([]error{err, rgmanager(rgmctl.Disarm{})})
	}
	return nil
}
