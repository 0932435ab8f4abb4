//go:build linux

// Package ricci is the command line of ricci(8), the node agent that the web console luci and the tool ccs talk to.
// ricci has two processes: the unprivileged listener, and with --worker the one that runs as root. Both are
// implemented in applets/ricci/server. The other options show or change which clients this node trusts, and
// exit.
package ricci

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ricci/riccihost"
	"github.com/haobox/haobox/applets/ricci/server"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: "ricci", Section: 8, Class: applet.Daemon,
	Summary: "node agent: let luci and ccs configure, start and stop this node",
	Run:     run,
}

const help = `Usage:

ricci [options]
ricci --worker [options]
ricci --fingerprint
ricci --unlock FINGERPRINT
ricci --list-clients | --revoke FINGERPRINT

{{options .Flags 2 10}}`

func run(ctx context.Context, env platform.Env, args []string) error {
	var o riccihost.Options
	action := func(c *cli.Context) error {
		o.Foreground = c.Bool("f") || c.Bool("d")
		switch {
		case c.Bool("fingerprint"):
			return failed(args[0], fingerprint(env))
		case c.Bool("list-clients"):
			return failed(args[0], clients(env))
		case c.IsSet("revoke"):
			return failed(args[0], revoke(env, c.String("revoke")))
		case c.IsSet("unlock"):
			return failed(args[0], server.Unlock(env.FS, c.String("unlock")))
		case c.Bool("worker"):
			o.ConfigApply = assemble.ConfigApply(env)
			o.ConfigApply.Worker = nil // This process is the worker, so it must not pass changes on to itself.
			return riccihost.RunWorker(ctx, env, args, o)
		}
		return riccihost.RunListener(ctx, env, args, o)
	}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: help,
		Flags: append(flags(&o), cmdline.HelpFlag("-h", "show help"),
			cmdline.SuiteVersionFlag(args[0])),
		Action: cmdline.RefuseOperands(action),
	}, args)
}

func flags(o *riccihost.Options) []cli.Flag {
	return []cli.Flag{
		cmdline.PortFlag("listen on this port (default: 11111)", func(port uint16) { o.Port = uint32(port) }),
		&cli.StringFlag{Name: "listen", Usage: "`ADDRESS` listen on this address only", Destination: &o.Address},
		&cli.StringFlag{
			Name: "u", Usage: "`USER` if started by root, run as this user or user ID (default: ricci)",
			Value: server.User, Destination: &o.User,
		},
		&cli.BoolFlag{
			Name: "c", Usage: "show the node and cluster names to unauthenticated clients", Destination: &o.Announce,
		},
		&cli.BoolFlag{Name: "f", Usage: "stay in the foreground, log to standard error"},
		&cli.BoolFlag{Name: "d", Usage: "the same as -f"},
		&cli.BoolFlag{Name: "F", Aliases: []string{"s", "x"}, Usage: "ignored; accepted for compatibility"},
		&cli.StringFlag{
			Name: "unlock", Usage: "`FINGERPRINT` let this new client log in while password guessing locks others out",
		},
		&cli.BoolFlag{Name: "worker", Usage: "run as the privileged worker"},
		&cli.BoolFlag{
			Name: "fingerprint", Usage: "print the SHA-256 fingerprint of this node's certificate",
		},
		&cli.BoolFlag{Name: "list-clients", Usage: "list the certificates of trusted clients"},
		&cli.StringFlag{Name: "revoke",
			Usage: "`FINGERPRINT` on this node, revoke the client whose fingerprint starts with this"},
	}
}

// trusted returns the clients and authorities of this node. It passes List no cluster.conf, which leaves out the
// cluster key and the invitations.
func trusted(env platform.Env) ([]trust.Trust, error) {
	all, err := (&truststore.Clients{FS: env.FS}).List(nil, env.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("list the trusted clients: %w", err)
	}
	return all, nil
}

// clients is --list-clients.
func clients(env platform.Env) error {
	all, err := trusted(env)
	for _, t := range all {
		from := cmp.Or(strings.Join(t.From, ","), "an unknown address")
		fmt.Fprintf(env.Stdout, "%s %s %q from %s, by %s, term: %s\n",
			t.ID, t.Since.Format(time.DateOnly), t.Who(), from, t.By, t.Term())
	}
	return err
}

// revoke is --revoke. fingerprint may be the beginning of one.
func revoke(env platform.Env, fingerprint string) error {
	all, err := trusted(env)
	if err != nil {
		return err
	}
	var ids []string
	for _, t := range all {
		ids = append(ids, t.ID)
	}
	id, err := truststore.Select(ids, fingerprint)
	if err != nil {
		return fmt.Errorf("--revoke: %w", err)
	}
	if id == "" {
		return fmt.Errorf("no trusted client has the fingerprint %s...: --list-clients shows them", fingerprint)
	}
	return (&truststore.Clients{FS: env.FS}).Revoke(nil, env.Clock.Now(), trust.Revocation{ID: id})
}

// fingerprint is --fingerprint.
func fingerprint(env platform.Env) error {
	sum, err := identity.NodeFingerprint(env.FS)
	if err == nil {
		_, err = fmt.Fprintln(env.Stdout, sum)
	}
	return err
}

// failed gives an error the command's name and status; nil stays nil.
func failed(called string, err error) error {
	if err == nil {
		return nil
	}
	return exit.Errorf(1, "%s: %w", called, err)
}
