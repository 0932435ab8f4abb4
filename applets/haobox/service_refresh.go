package haobox

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
)

func (sc serviceCommands) serviceFreeze() *cli.Command {
	return &cli.Command{
		Name: "freeze", Usage: "stop managing a service, so that you can work on it by hand", ArgsUsage: "NAME",
		Description: `The cluster does not monitor, start or stop the service until you run "haobox service thaw". ` +
			"If it promotes a clone, the clone is frozen too.",
		Flags:  serviceFlags(""),
		Action: sc.act(service.Freeze),
	}
}

func (sc serviceCommands) serviceThaw() *cli.Command {
	return &cli.Command{
		Name: "thaw", Usage: "resume managing a frozen service", ArgsUsage: "NAME",
		Description: "All nodes first check where the service is running. If you moved or promoted it by hand, " +
			"it stays there.",
		Flags:  serviceFlags(""),
		Action: sc.act(service.Thaw),
	}
}

func (sc serviceCommands) serviceRefresh() *cli.Command {
	return &cli.Command{
		Name: "refresh", Usage: "probe all nodes to find out where services are running", ArgsUsage: "[NAME]",
		Description: "The cluster adopts the state that it finds. Without NAME, it probes all services. " +
			"Nothing is started or stopped while the service is frozen or the cluster is in maintenance mode.",
		Flags: serviceFlags(""),
		Action: action(0, 1, func(c *cli.Context) error {
			if c.Args().Present() {
				printResult := sc.serviceResult(c)
				return printResult(call(c, sc.connection, service.Refresh, serviceRequest(c)))
			}
			return sc.refreshAll(c)
		}),
	}
}

// refreshAll refreshes all services, and prints a line for each. If some fail, it still prints the others.
func (sc serviceCommands) refreshAll(c *cli.Context) error {
	refreshed, err := call(c, sc.connection, service.RefreshAll, waiting(c))
	var text strings.Builder
	for _, r := range refreshed {
		where := ""
		if r.Node != "" {
			where = " on " + r.Node
		}
		fmt.Fprintf(&text, "%s is %s%s.\n", r.Name, r.State, where)
	}
	if refreshed == nil {
		refreshed = []service.Result{} // With --json, that prints [] instead of null.
	}
	return cmp.Or(sc.result(c, refreshed, text.String()), err)
}
