package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/alerting"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
)

// metricsCommands are the subcommands of "haobox cluster metrics".
type metricsCommands struct{ connection }

func (mc metricsCommands) command() *cli.Command {
	return &cli.Command{Name: "metrics", Usage: "serve metrics for Prometheus", Subcommands: []*cli.Command{
		mc.enable(), {
			Name: "disable", Usage: "stop serving metrics, and close their port in firewalld",
			Flags: []cli.Flag{dryRunFlag(), jsonFlag()}, Action: action(0, 0, mc.disable),
		},
	}}
}

func (mc metricsCommands) enable() *cli.Command {
	var in alerting.MetricsSetup
	return &cli.Command{
		Name: "enable", Usage: "serve /metrics on every node, and open the port in firewalld",
		Description: "Example: haobox cluster metrics enable --allow 192.0.2.50\n\n" +
			"Nothing is restarted, and nodes that join later serve metrics too. There is no password and no TLS. " +
			"Run the command again to check the nodes, or to change one setting and keep the others.",
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "port", Usage: "listen on this TCP `PORT`", Destination: &in.Port,
				DefaultText: fmt.Sprint(config.DefaultMetricsPort)},
			&cmdline.FuncFlag{Name: "allow", Arg: "LIST",
				Usage: "answer only these IP addresses and networks, separated by commas (default: all)",
				Set:   cmdline.NeverFails(func(list string) { in.Allow = append(in.Allow, list) })},
			&cli.BoolFlag{Name: "no-firewall", Usage: "do not open the port; --no-firewall=false opens it again"},
			&cli.BoolFlag{Name: "force", Usage: "do not check the port on the nodes"},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(0, 0, func(c *cli.Context) error {
			in.ChangeOptions = changeOptions(c) // It reads --force, and sets in.Check for --dry-run.
			// Without the flag, Firewall stays nil, which keeps the current setting.
			if c.IsSet("no-firewall") {
				in.Firewall = new(!c.Bool("no-firewall"))
			}
			out, err := call(c, mc.connection, alerting.EnableMetrics, in)
			if err != nil {
				return err
			}
			text := reviewedText(c, out.Change)
			if !in.Check {
				text += "Add this to scrape_configs in prometheus.yml:\n  - job_name: haobox\n    static_configs:\n" +
					`      - targets: ["` + strings.Join(out.Targets, `", "`) + "\"]\n"
			}
			return mc.result(c, out, text)
		}),
	}
}

func (mc metricsCommands) disable(c *cli.Context) error {
	in := alerting.MetricsRemoval{ChangeOptions: changeOptions(c)}
	change, err := call(c, mc.connection, alerting.DisableMetrics, in)
	if err != nil {
		return err
	}
	return mc.result(c, change, reviewedText(c, change))
}
