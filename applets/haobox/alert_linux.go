package haobox

import (
	"errors"
	"fmt"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/util/exit"
)

// testAlert is "haobox test-alert".
func (hc hostCommands) testAlert() *cli.Command {
	return &cli.Command{
		Name:      "test-alert",
		Usage:     "send a test event from this node to the alerts in cluster.conf",
		ArgsUsage: "[NAME]",
		Action: func(c *cli.Context) error {
			if c.NArg() > 1 {
				return exit.Errorf(cmdline.ExitUsage, "haobox test-alert: name one alert, or none for all")
			}
			file, name := localnode.File(hc.env), c.Args().First()
			conf, err := localnode.ReadConfig(hc.env, file, localnode.Valid)
			if err != nil {
				return cmdline.Fail("haobox test-alert: %v", err)
			}
			all := conf.Alerts()
			if len(all) == 0 {
				return cmdline.Fail("haobox test-alert: %s has no alerts; see 'alert' in cluster.conf(5)", file)
			}
			all = slices.DeleteFunc(all, func(a config.Alert) bool { return name != "" && a.Name != name })
			if len(all) == 0 {
				return cmdline.Fail("haobox test-alert: %s has no alert '%s'", file, name)
			}
			host := localnode.DisplayName(c.Context, hc.env, conf)
			e := daemon.StampAlert(hc.env, conf,
				alert.Notification{Kind: "test", Node: host, Text: "this is a test from " + host})
			var failed error
			for _, to := range all {
				if err := daemon.SendAlert(c.Context, hc.env, to, e); err != nil {
					failed = errors.Join(failed, fmt.Errorf("haobox test-alert: %s: %w", to.Name, err))
					continue
				}
				fmt.Fprintf(hc.env.Stdout, "%s: delivered\n", to.Name)
			}
			if failed != nil {
				return cmdline.Fail("%v", failed)
			}
			return nil
		},
	}
}
