//go:build linux

// This file is ccs_sync(8): it sends a cluster.conf to the other nodes.

package ccstools

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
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

  -f FILE   the file (/etc/cluster/cluster.conf)
  -i        add one to its config_version before
  -w        send nothing if the file has warnings
  -c DIR    the folder of cacert.pem and privkey.pem (/var/lib/ricci/certs)
  -p PORT   ricci's port (11111)
  --fingerprint [HOST=]SHA256  accept this certificate of a ricci, and ask about none
  -v        say which nodes have it
  -h        this text
  -V        version
`

func runSync(ctx context.Context, env platform.Env, args []string) error {
	settings, hosts, err := getopt.Parse(append(cmdline.Options("f:iwc:p:vhV"), client.FingerprintOption), args[1:])
	if err != nil {
		return cmdline.GetoptFault(args[0], err)
	}
	o, fingerprints := rollout.SendOptions{Hosts: hosts}, client.Fingerprints{}
	var increment, verbose bool
	var certs string
	var port int
	for _, s := range settings {
		if done, err := cmdline.Said(env.Stdout, args[0], syncHelp, s); done {
			return err
		}
		switch s.Name {
		case "f":
			o.File = s.Value
		case "i":
			increment = true
		case "w":
			o.Strict = true
		case "c":
			certs = s.Value
		case "p":
			n, err := strconv.ParseUint(s.Value, 10, 16)
			if err != nil || n == 0 {
				return exit.Errorf(1, "%s: -p is %q: it must be a port, 1 to 65535", args[0], s.Value)
			}
			port = int(n)
		case "fingerprint":
			if err := fingerprints.Add(s.Value); err != nil {
				return exit.Errorf(1, "%s: %w", args[0], err)
			}
		case "v":
			verbose = true
		}
	}
	if increment {
		if err := rollout.RaiseVersion(ctx, env, cmp.Or(o.File, config.File(env.Getenv))); err != nil {
			return exit.Errorf(1, "%s: %w", args[0], err)
		}
	}
	o.Transport = client.NodeTransport(env, certs, port, fingerprints)
	sent, err := assemble.Rollout(env).Send(ctx, o)
	if verbose {
		for _, host := range sent.Hosts {
			fmt.Fprintf(env.Stdout, "Sent version %s to %s\n", sent.Version, host)
		}
	}
	if err != nil {
		return exit.Errorf(1, "%s: %w", args[0], err)
	}
	return nil
}
