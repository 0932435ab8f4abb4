package haobox

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/exit"
)

// alertCommands are the subcommands of "haobox alert".
type alertCommands struct{ connection }

// alert is "haobox alert".
func (ac alertCommands) alert() *cli.Command {
	return &cli.Command{Name: "alert", Usage: "set up and test alerts", Subcommands: []*cli.Command{ac.test()}}
}

// test is "haobox alert test".
func (ac alertCommands) test() *cli.Command {
	return &cli.Command{
		Name:      "test",
		Usage:     "send a test event from this node to the alerts in cluster.conf",
		ArgsUsage: "[NAME]",
		Action: func(c *cli.Context) error {
			if c.NArg() > 1 {
				return exit.Errorf(cmdline.ExitUsage, "haobox alert test: name one alert, or none for all")
			}
			all, err := call(c, ac.connection, operate.TestAlerts, operate.AlertTest{Name: c.Args().First()})
			for _, d := range all {
				if d.Error == "" {
					fmt.Fprintf(ac.env.Stdout, "%s: delivered\n", d.Alert)
				}
			}
			return eachLineFailed(c, err)
		},
	}
}
