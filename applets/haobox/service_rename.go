package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
)

// serviceRename is "haobox service rename".
func (sc serviceCommands) serviceRename() *cli.Command {
	return &cli.Command{
		Name: "rename", Usage: "give a service another name, without stopping it", ArgsUsage: "NAME NEW-NAME",
		Description: "The service keeps its health check, its history and its availability, and stays stopped or " +
			"frozen if it is. Other services that refer to it follow. Your own scripts and dashboards do not.",
		Flags: append(serviceFlags(""), dryRunFlag()),
		Action: action(2, 2, func(c *cli.Context) error {
			in := service.Renaming{
				Name: serviceName(c), NewName: c.Args().Get(1), ChangeOptions: changeOptions(c), Waiting: waiting(c),
			}
			return sc.serviceResult(c)(call(c, sc.connection, service.Rename, in))
		}),
	}
}
