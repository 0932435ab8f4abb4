package haobox

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

func (sc serviceCommands) serviceFreeze() *cli.Command {
	return &cli.Command{
		Name: "freeze", Usage: "leave a service as it is, so that you can work on it by hand", ArgsUsage: "NAME",
		Description: `Nobody checks, starts or stops it until "haobox service thaw". A role takes its copies along.`,
		Flags:       serviceFlags(""),
		Action:      sc.act(service.Freeze),
	}
}

func (sc serviceCommands) serviceThaw() *cli.Command {
	return &cli.Command{
		Name: "thaw", Usage: "look after a frozen service again", ArgsUsage: "NAME",
		Description: "All nodes first look for it. If you have moved or promoted it by hand, it stays there.",
		Flags:       serviceFlags(""),
		Action:      sc.act(service.Thaw),
	}
}

func (sc serviceCommands) serviceRefresh() *cli.Command {
	return &cli.Command{
		Name: "refresh", Usage: "look on all nodes where a service runs, or all of them", ArgsUsage: "[NAME]",
		Description: "The cluster takes over what it finds. " +
			"While the service is frozen or the cluster is disarmed,\n" +
			"that starts and stops nothing.",
		Flags: serviceFlags(""),
		Action: action(0, 1, func(c *cli.Context) error {
			if c.Args().Present() {
				return sc.serviceResult(c)(call(c, sc.connection, service.Refresh, serviceRequest(c)))
			}
			all, err := call(c, sc.connection, service.RefreshAll, waiting(c))
			var text strings.Builder
			for _, r := range all {
				fmt.Fprintln(&text, strings.TrimSuffix(r.Name+" is "+r.State+" on "+r.Node, " on ")+".")
			}
			return cmp.Or(sc.result(c, append([]service.Result{}, all...), text.String()), err)
		}),
	}
}
