package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
)

// promote is "haobox service promote".
func (sc serviceCommands) promote() *cli.Command {
	const (
		noForceFlag              = ""
		minOperands, maxOperands = 2, 2
	)
	return &cli.Command{
		Name: "promote", Usage: "choose the primary when no instance is known to have all the data",
		ArgsUsage: "SERVICE NODE",
		Description: "SERVICE is the service that promotes a clone. You need this command to choose the first " +
			"primary, when the node with the newest data is permanently lost, or when the data and the cluster's " +
			"records disagree. It shows what data each instance has, and asks before any can be lost. " +
			`For a normal switchover, use "haobox service move".`,
		Flags: append(serviceFlags(noForceFlag),
			&cli.BoolFlag{Name: "accept-loss",
				Usage: "promote the instance even if it may be missing acknowledged writes"}),
		Action: action(minOperands, maxOperands, func(c *cli.Context) error {
			printResult := sc.serviceResult(c)
			promotion := service.Promotion{
				Request: serviceRequest(c), Node: c.Args().Get(1), AcceptLoss: c.Bool("accept-loss"),
			}
			return printResult(call(c, sc.connection, service.Promote, promotion))
		}),
	}
}
