package haobox

import "github.com/urfave/cli/v2"

// retireCommands remove or replace a node, and destroy the cluster.
type retireCommands struct{ connection }

// destroy is "haobox destroy": the end of a cluster.
func (rc retireCommands) destroy() *cli.Command {
	return &cli.Command{
		Name: "destroy", Usage: "stop all services and remove the cluster from all nodes",
		Description: "Asks first, and keeps a backup on this machine. The data of the services stays.\n" +
			"Afterwards each machine is ready for \"haobox init\", \"haobox join\" or \"haobox restore\".",
		Flags: []cli.Flag{
			jsonFlag(), yesFlag(), moveLimitFlag("how long to wait until a service has stopped"),
			&cli.BoolFlag{Name: "local", Usage: "only on this machine, such as one that was off when it was removed"},
		},
		Action: rc.destroyCluster,
	}
}

// retire is "haobox retire": a member's part in "node remove" and "destroy", and in the stops.
func (rc retireCommands) retire() *cli.Command {
	return &cli.Command{
		Name: "retire", Usage: "wipe this machine on the order of another member; fenced has this called",
		// It is no operand: "haobox retire 3" must not wipe the machine of somebody who means node 3.
		Flags: []cli.Flag{
			&cli.UintFlag{Name: "ordered-by", Usage: "the `ID` of that member"},
			&cli.BoolFlag{Name: "keep", Usage: "only stop the cluster, and remove nothing"},
		},
		Action: rc.obeyRetirement,
	}
}
