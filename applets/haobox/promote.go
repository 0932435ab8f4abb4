package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/service"
)

// promote is "haobox service promote".
func (sc serviceCommands) promote() *cli.Command {
	return &cli.Command{
		Name: "promote", Usage: "name the primary of a service when no copy is known to have all data",
		ArgsUsage: "SERVICE NODE",
		Description: "SERVICE is the one with <promote>. You need this for the first primary, when the node with\n" +
			"the newest data is gone for good, and when the data and the cluster's record disagree.\n" +
			"It shows what each copy holds, and asks before data may be lost.\n" +
			`For a switchover, run "haobox service move".`,
		Flags: append(serviceFlags(""),
			&cli.BoolFlag{Name: "accept-loss", Usage: "promote it although it may lack acknowledged data"}),
		Action: action(2, 2, func(c *cli.Context) error {
			return sc.serviceResult(c)(call(c, sc.connection, service.Promote, service.Promotion{
				Request: serviceRequest(c), Node: c.Args().Get(1), AcceptLoss: c.Bool("accept-loss"),
			}))
		}),
	}
}
