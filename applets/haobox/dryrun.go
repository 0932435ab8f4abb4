// This file gives --dry-run to the commands that act on services and nodes. Those that change cluster.conf pass the
// option on to the cluster instead, with changeOptions.

package haobox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
)

// withDryRun adds --dry-run to a command, and returns the command. With that option, dry replaces its action.
func withDryRun(dry cli.ActionFunc, command *cli.Command) *cli.Command {
	act := command.Action
	command.Flags = append(slices.Clip(command.Flags), dryRunFlag())
	command.Action = func(c *cli.Context) error {
		if c.Bool("dry-run") {
			return dry(c)
		}
		return act(c)
	}
	return command
}

// forecast returns a dry run that prints what the cluster would do, as "haobox plan EVENT OPERANDS" does. It accepts
// between least and most operands.
func (cn connection) forecast(event string, least, most int) cli.ActionFunc {
	return action(least, most, func(c *cli.Context) error {
		return cn.printForecast(c, append([]string{event}, c.Args().Slice()...)...)
	})
}

// forecastAction is forecast for a command that acts on a service. It first makes the checks of that command.
func (cn connection) forecastAction(event string, most int) cli.ActionFunc {
	return action(1, most, func(c *cli.Context) error {
		in := service.Action{Name: serviceName(c), Verb: c.Command.Name, Node: c.Args().Get(1)}
		if _, err := call(c, cn, service.CheckAction, in); err != nil {
			return err
		}
		if in.Verb == "move" || in.Verb == "restart" {
			cn.progress("A dry run relies on the nodes' last readiness checks. The real command checks again.")
		}
		return cn.printForecast(c, append([]string{event}, c.Args().Slice()...)...)
	})
}

// printForecast prints what the cluster would do after an event. event has the name of the event, followed by its
// operands. It fails if the cluster would refuse the request.
func (cn connection) printForecast(c *cli.Context, event ...string) error {
	for _, option := range []string{"force", "off"} { // The forecast would ignore these options.
		if c.Bool(option) {
			return usage(c, "--dry-run cannot predict the effect of --%s", option)
		}
	}
	plan, err := call(c, cn, clusterops.GetPlan, api.PlanRequest{Event: strings.Join(event, " ")})
	if err != nil {
		return err
	}
	if err := cn.result(c, plan, plan.Text()); err != nil {
		return err
	}
	if plan.Failure() != "" {
		return fmt.Errorf("the request would fail: %s", plan.Failure())
	}
	// The promise says whether the cluster would survive the event, and a gap is a reason why it would not.
	losesQuorum := plan.Promise != nil && plan.Promise.Gap(whatif.OfQuorum) != nil
	if event[0] == "leave" && losesQuorum {
		return errors.New("the other nodes would have no quorum")
	}
	return nil
}

// forecastNodeStop is the dry run of "haobox node stop".
func (cn connection) forecastNodeStop(c *cli.Context) error {
	node := c.Args().First()
	if c.NArg() == 0 {
		if cn.server.cluster != nil { // With --server, this machine need not be a node of the cluster.
			return usage(c, "the node name is missing")
		}
		node = localnode.DisplayName(c.Context, cn.env, status.Conf(cn.env))
	}
	st, err := call(c, cn, clusterops.GetStatus, rpc.None{})
	if err != nil {
		return err
	}
	if err := lifecycle.CheckMovable(st, node); err != nil {
		return err
	}
	return cn.printForecast(c, "leave", node)
}

// forecastClusterStop is the dry run of "haobox cluster stop".
func (cn connection) forecastClusterStop(c *cli.Context) error {
	list, err := call(c, cn, clusterops.GetNodes, rpc.None{})
	if err != nil {
		return err
	}
	// Make the check of the real command. Without a status it is skipped, as a cluster may stop without rgmanager.
	if st, err := call(c, cn, clusterops.GetStatus, rpc.None{}); err == nil {
		if _, err := lifecycle.ServicesToStop(st); err != nil {
			return err
		}
	}
	var plan []string
	for _, n := range list.Nodes {
		switch {
		case n.State != "online":
			plan = append(plan, fmt.Sprintf("%s is not known to be online.", n.Name))
		case n.Services == nil: // Its services are unknown, which differs from an empty list.
			plan = append(plan, n.Name+" would stop, with any services that are running there.")
		case len(n.Services) == 0:
			plan = append(plan, n.Name+" would stop.")
		default:
			plan = append(plan, fmt.Sprintf("%s would stop, with %s.", n.Name, strings.Join(n.Services, ", ")))
		}
	}
	return cn.printDryRun(c, plan)
}

func (t terminal) printDryRun(c *cli.Context, plan []string) error {
	return t.result(c, map[string]any{"changed": false, "plan": plan},
		strings.Join(plan, "\n")+"\nThis was a dry run; nothing was changed.\n")
}

// declineKey marks the context of a command that answers no to each question, even with --yes.
type declineKey struct{}

// declinedError ends such a command.
type declinedError struct{ rpc.Question }

func (e declinedError) Error() string { return "declined: " + e.Text }

// withDeclinedRun adds a --dry-run that runs the real operation, but answers no to its first question. So the
// operation makes all its checks, and the command prints the plan that comes with the question.
//
// Use it only for an operation that always asks before it changes anything. Any other would really be carried out.
func (cn connection) withDeclinedRun(command *cli.Command) *cli.Command {
	act := command.Action
	return withDryRun(func(c *cli.Context) error {
		c.Context = context.WithValue(c.Context, declineKey{}, true)
		err := act(c)
		if declined, ok := errors.AsType[declinedError](err); ok {
			lines := strings.Split(declined.Text, "\n") // The last one is the question itself.
			return cn.printDryRun(c, slices.Concat(declined.Plan, lines[:len(lines)-1]))
		}
		return err
	}, command)
}
