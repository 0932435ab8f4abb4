package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/alerting"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/argv"
)

// alertCommands are the subcommands of "haobox alert".
type alertCommands struct{ connection }

// alert is "haobox alert".
func (ac alertCommands) alert() *cli.Command {
	return &cli.Command{Name: "alert", Usage: "set up and test alerts", Subcommands: []*cli.Command{ac.add(), {
		Name: "list", Usage: "list the alerts", Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, ac.list),
	}, {
		Name: "remove", Usage: "remove an alert", ArgsUsage: "NAME",
		Flags: []cli.Flag{dryRunFlag(), jsonFlag()}, Action: action(1, 1, ac.remove),
	}, {
		Name: "test", Usage: "send a test event from every node to one alert, or to all", ArgsUsage: "[NAME]",
		Flags: []cli.Flag{jsonFlag()}, Action: action(0, 1, ac.test),
	}}}
}

func (ac alertCommands) add() *cli.Command {
	var in alerting.NewAlert
	addHeader := func(name string) { in.Headers = append(in.Headers, config.Arg{Name: name}) }
	return &cli.Command{
		Name: "add", Usage: "send events to a webhook or a program", ArgsUsage: "NAME",
		Description: "Examples:\n  haobox alert add chat --url https://chat.example.com/hooks/abc123\n" +
			"  haobox alert add mail --program /usr/local/sbin/mail-alert --events 'fence-*,quorum-lost'\n\n" +
			"Every node sends a test event first, and nothing changes unless all of them are delivered. " +
			"The URL, the proxy, the headers and the signing key are stored as secrets, outside cluster.conf.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "url", Destination: &in.URL,
				Usage: "post each event as JSON to this `URL`; - asks for it, which keeps it off the command line"},
			&cli.StringFlag{Name: "program", Destination: &in.Program,
				Usage: "run the program at this `PATH` as root, with the event as JSON on standard input"},
			&cmdline.FuncFlag{Name: "events", Arg: "LIST",
				Usage: "send only these events, such as node-lost,fence-*,service-*,problem-* (default: all)",
				Set:   cmdline.NeverFails(func(list string) { in.Events = append(in.Events, list) })},
			&cmdline.FuncFlag{Name: "header", Arg: "NAME", Usage: "send this HTTP header; you are asked for its value",
				Set: cmdline.NeverFails(addHeader)},
			&cli.BoolFlag{Name: "sign", Usage: "sign each request as in Standard Webhooks; you are asked for the key"},
			&cli.StringFlag{Name: "webhook-ca", Destination: &in.CA,
				Usage: "verify the webhook's server with the certificates in this `FILE`, which every node must have"},
			&cli.StringFlag{Name: "proxy", Destination: &in.Proxy,
				DefaultText: "as https_proxy, http_proxy and no_proxy say now",
				Usage:       "reach the webhook through the proxy at this `URL`, or none; - asks for it"},
			&cli.DurationFlag{Name: "timeout", Usage: "give each attempt this much `TIME`", DefaultText: "30s"},
			&cli.BoolFlag{Name: "force", Usage: "add the alert without testing it"},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(1, 1, func(c *cli.Context) error {
			in.Name, in.ChangeOptions = c.Args().First(), changeOptions(c)
			in.TimeoutSeconds = int(math.Ceil(c.Duration("timeout").Seconds()))
			if (in.URL == "") == (in.Program == "") {
				return usage(c, "use either --url or --program")
			}
			if err := ac.askSecrets(c, &in.AlertSpec); err != nil {
				return err
			}
			// With --server (server.cluster), this command runs on another computer, whose proxy is not that of the
			// nodes.
			if ac.server.cluster == nil {
				in.DefaultProxy = in.ProxyOfEnvironment(ac.env.FS)
			}
			out, err := call(c, ac.connection, alerting.AddAlert, in)
			if err != nil {
				return err
			}
			return ac.result(c, out, deliveredText(out.Deliveries)+reviewedText(c, out.Change))
		}),
	}
}

// askSecrets asks for the URL and the proxy if they are "-", and then for the values of the headers and the key. After
// the first failure it asks nothing more. Secrets that were given as arguments are hidden from ps.
func (ac alertCommands) askSecrets(c *cli.Context, s *alerting.AlertSpec) (fault error) {
	ask := func(what string) string {
		if fault != nil {
			return ""
		}
		value, err := ac.askSecret(c)(what)
		if err != nil || value == "" {
			fault = fmt.Errorf("read the %s: %w", what, cmp.Or(err, errors.New("it is empty")))
		}
		return value
	}
	if s.URL == "-" {
		s.URL = ask("webhook URL")
	} else if s.URL != "" {
		argv.Hide(s.URL)
	}
	if s.Proxy == "-" {
		s.Proxy = ask("proxy URL")
	} else if strings.Contains(s.Proxy, "@") { // Only then does it have a login.
		argv.Hide(s.Proxy)
	}
	for i, h := range s.Headers {
		if strings.ContainsAny(h.Name, ":= ") {
			return usage(c, "--header takes only the name of a header, and then asks for its value")
		}
		s.Headers[i].Value = ask("value of " + h.Name)
	}
	if c.Bool("sign") {
		s.Key = ask("signing key")
	}
	return fault
}

func deliveredText(all []alerting.Delivery) (text string) {
	for _, d := range all {
		if d.Error == "" {
			text += fmt.Sprintf("%s: delivered from %s\n", d.Alert, d.Node)
		}
	}
	return text
}

func (ac alertCommands) list(c *cli.Context) error {
	all, err := call(c, ac.connection, alerting.ListAlerts, rpc.None{})
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return ac.result(c, all, "The cluster has no alerts. Add one with \"haobox alert add\".\n")
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "ALERT\tSENDS TO\tEVENTS\tSECRETS")
	for _, a := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", a.Name, cmp.Or(a.Program, "webhook"),
			cmp.Or(strings.Join(a.Events, ","), "all"), cmp.Or(strings.Join(a.Secrets, ","), "-"))
	}
	_ = table.Flush() // It writes to memory.
	return ac.result(c, all, text.String())
}

func (ac alertCommands) remove(c *cli.Context) error {
	in := alerting.AlertRemoval{Name: c.Args().First(), ChangeOptions: changeOptions(c)}
	change, err := call(c, ac.connection, alerting.RemoveAlert, in)
	if err != nil {
		return err
	}
	if !in.Check { // Check is --dry-run.
		for _, note := range change.Notes {
			ac.progress(note)
		}
	}
	return ac.result(c, change, reviewedText(c, change))
}

// test prints the deliveries that have worked even if others have failed. The error lists those, one on each line.
func (ac alertCommands) test(c *cli.Context) error {
	in := alerting.AlertTest{Name: c.Args().First(), AllNodes: true}
	all, err := call(c, ac.connection, alerting.TestAlerts, in)
	if all == nil {
		return err
	}
	if err := ac.result(c, all, deliveredText(all)); err != nil {
		return err
	}
	return eachLineFailed(c, err)
}
