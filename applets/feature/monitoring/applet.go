//go:build linux

package monitoring

import (
	"context"
	"encoding/json"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/feature/monitoring/snmp"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Feature gives the cluster's status and alerts to snmpd.
var Feature = feature.Feature{Applets: []applet.Entry{{
	Applet: &applet.Applet{Name: "haobox-snmp", Section: 8, Class: applet.Daemon, Summary: summary, Run: run},
	Group:  applet.Daemons, Aliases: []string{trapName}, Links: []string{"sbin/haobox-snmp", "sbin/" + trapName},
}}}

const summary = "provide the cluster's status and alerts to snmpd"

// trapName is a second name of the applet. Called by that name, it sends one alert as a trap, and exits. An option
// could not select that, because the program of an alert gets no arguments.
const trapName = "haobox-snmptrap"

func run(ctx context.Context, env platform.Env, args []string) error {
	var socket string
	return cmdline.Run(ctx, env, &cli.App{
		Usage: summary, OnUsageError: cmdline.UsageError, HideHelpCommand: true,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "socket", Value: snmp.Socket, Usage: "`PATH` of snmpd's agentXSocket",
				Destination: &socket},
		},
		Action: cmdline.RefuseOperands(func(*cli.Context) error {
			if args[0] == trapName {
				return trap(ctx, env, socket)
			}
			snmp.Serve(ctx, env, socket)
			return nil
		}),
	}, args)
}

// trap reads one alert as JSON from standard input, and hands it to snmpd.
func trap(ctx context.Context, env platform.Env, socket string) error {
	var n alert.Notification
	if err := json.NewDecoder(sizelimit.Alert.Reader(env.Stdin)).Decode(&n); err != nil {
		return cmdline.Fail(`%s: read an alert from standard input: %v; "haobox alert test" sends one`, trapName, err)
	}
	if err := snmp.Trap(ctx, env, socket, n); err != nil {
		return cmdline.Fail("%s: %v", trapName, err)
	}
	return nil
}
