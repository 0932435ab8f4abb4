//go:build linux

// This file is ccs_sync(8): it sends a cluster.conf to the other nodes.

package ccstools

import (
	"cmp"
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Sync is the command.
var Sync = applet.Applet{
	Name: "ccs_sync", Section: 8, Class: applet.Tool,
	Summary: "send the cluster.conf of this node to the others",
	Run:     runSync,
}

const syncHelp = `Usage:

ccs_sync [options] [host ...]

Send a cluster.conf to hosts, or to all nodes that it names. Running members need
neither ricci nor a password. The cluster uses it after "cman_tool version -r".

{{options .Flags 2 10}}`

// syncCmd is one call.
type syncCmd struct {
	configapply.SendOptions
	env                platform.Env
	certs              string
	port               int // 0 without -p
	fingerprints       client.Fingerprints
	increment, verbose bool
}

func runSync(ctx context.Context, env platform.Env, args []string) error {
	t := syncCmd{env: env, fingerprints: client.Fingerprints{}}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: syncHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "f", Usage: "`FILE` the file to send (default: /etc/cluster/cluster.conf)",
				Destination: &t.File},
			&cli.BoolFlag{Name: "i", Usage: "increment config_version before sending", Destination: &t.increment},
			&cli.BoolFlag{Name: "w", Usage: "send nothing if the file has warnings", Destination: &t.Strict},
			&cli.StringFlag{
				Name:        "c",
				Usage:       "`DIR` the directory with cacert.pem and privkey.pem (default: /var/lib/ricci/certs)",
				Destination: &t.certs,
			},
			cmdline.PortFlag("ricci's port (default: 11111)", func(port uint16) { t.port = int(port) }),
			cmdline.FingerprintFlag("accept this ricci certificate, and do not prompt for any", t.fingerprints.Add),
			&cli.BoolFlag{Name: "v", Usage: "list the nodes that received the file", Destination: &t.verbose},
			cmdline.HelpFlag("-h", "show help"),
			cmdline.SuiteVersionFlag(args[0]),
		},
		Action: func(c *cli.Context) error {
			t.Hosts = c.Args().Slice()
			err := t.send(ctx)
			if err != nil {
				return exit.Errorf(1, "%s: %w", args[0], err)
			}
			return nil
		},
	}, args)
}

func (t *syncCmd) send(ctx context.Context) error {
	if t.increment {
		err := configapply.RaiseVersion(ctx, t.env, cmp.Or(t.File, config.File(t.env.Getenv)))
		if err != nil {
			return err
		}
	}
	t.Transport = client.NodeTransport(t.env, t.certs, t.port, t.fingerprints)
	t.Warn = func(line string) { fmt.Fprintln(t.env.Stderr, "ccs_sync:", line) }
	sent, err := assemble.ConfigApply(t.env).Send(ctx, t.SendOptions)
	if t.verbose { // Some hosts may have received the file despite an error.
		for _, host := range sent.Hosts {
			fmt.Fprintf(t.env.Stdout, "Sent version %s to %s\n", sent.Version, host)
		}
	}
	return err
}
