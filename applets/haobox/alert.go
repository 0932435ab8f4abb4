package haobox

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/exit"
)

// testAlert is "haobox alert test".
func (mc maintenanceCommands) testAlert() *cli.Command {
	return &cli.Command{
		Name:      "test-alert",
		Usage:     "send a test event from this node to the alerts in cluster.conf",
		ArgsUsage: "[NAME]",
		Action: func(c *cli.Context) error {
			if c.NArg() > 1 {
				return exit.Errorf(cmdline.ExitUsage, "haobox alert test: name one alert, or none for all")
			}
			all, err := call(c, mc.connection, operate.TestAlerts, operate.AlertTest{Name: c.Args().First()})
			for _, d := range all {
				if d.Error == "" {
					fmt.Fprintf(mc.env.Stdout, "%s: delivered\n", d.Alert)
				}
			}
			return eachLineFailed(c, err)
		},
	}
}
