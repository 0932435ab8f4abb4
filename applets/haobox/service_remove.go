package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
)

// serviceRemove is "haobox service remove".
func (sc serviceCommands) serviceRemove() *cli.Command {
	return &cli.Command{
		Name: "remove", Usage: "stop a service, and remove it from the cluster", ArgsUsage: "NAME",
		Description: "Its data stays on disk, and any node can start its units again. If the service promotes a " +
			"clone, the clone is removed too.\n\nWith --data-to, the application goes on without the cluster, and " +
			"without the service's addresses. The node's older files are kept, and the shared disks stay as they are.",
		Flags: append(serviceFlags("remove the service even if it cannot be stopped"), dryRunFlag(),
			&cli.StringFlag{Name: "data-to",
				Usage: "copy its data to the own disk of this `NODE`, and run its units only there"}),
		Action: action(1, 1, func(c *cli.Context) error {
			if c.IsSet("data-to") && c.String("data-to") == "" { // It may be a script's variable that is not set.
				return usage(c, "--data-to needs the name of a node")
			}
			return sc.serviceResult(c)(call(c, sc.connection, service.Remove, service.Removal{
				Name: serviceName(c), DataTo: c.String("data-to"),
				ChangeOptions: changeOptions(c), Waiting: waiting(c),
			}))
		}),
	}
}
