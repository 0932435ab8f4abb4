//go:build linux

// This file is clufindhostname, which resource agents call to get the canonical name of an address or a host. It
// replaces the program of that name in rgmanager 3.2.

package rgtools

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// FindHostname is the entry of clufindhostname in the table of applets.
var FindHostname = applet.Applet{
	Name: "clufindhostname", Section: 8, Class: applet.Tool,
	Summary: findHostnameSummary,
	Run:     RunFindHostname,
}

const findHostnameSummary = "print the canonical name of an address or a host"

// These are the exit statuses, which are the same as in rgmanager 3.2.
const (
	findHostnameExitUsage    = 1
	findHostnameExitNotFound = 2
)

// lookupLimit bounds the search. Our choice: name servers that do not answer must
// not hold an agent up for longer than its other steps.
const lookupLimit = 10 * time.Second

// resolver is what is used of *net.Resolver.
type resolver interface {
	LookupAddr(ctx context.Context, addr string) ([]string, error)
	LookupCNAME(ctx context.Context, host string) (string, error)
}

// RunFindHostname runs the command line args.
func RunFindHostname(ctx context.Context, env platform.Env, args []string) error {
	return runFindHostname(ctx, env, args, net.DefaultResolver)
}

func runFindHostname(ctx context.Context, env platform.Env, args []string, r resolver) error {
	misuse := exit.Errorf(findHostnameExitUsage, "Usage: %s [-i ip_addr] [-n ip_name]", args[0])
	return cmdline.Run(ctx, env, &cli.App{
		Usage: findHostnameSummary, UsageText: args[0] + " -i ADDRESS\n" + args[0] + " -n NAME",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "i", Usage: "look up this IPv4 or IPv6 `ADDRESS`"},
			&cli.StringFlag{Name: "n", Usage: "look up this host `NAME`"},
		},
		OnUsageError: func(*cli.Context, error, bool) error { return misuse },
		Action: func(c *cli.Context) error {
			if c.Args().Present() || c.IsSet("i") == c.IsSet("n") { // Exactly one of the two is needed.
				return misuse
			}
			ctx, cancel := context.WithTimeout(ctx, lookupLimit)
			defer cancel()
			var name string
			var err error
			if c.IsSet("i") {
				name, err = nameOfAddress(ctx, r, c.String("i"))
			} else {
				name, err = r.LookupCNAME(ctx, c.String("n"))
			}
			if err != nil || name == "" {
				return exit.With(findHostnameExitNotFound)
			}
			fmt.Fprintln(env.Stdout, strings.TrimSuffix(name, "."))
			return nil
		},
	}, args)
}

// nameOfAddress returns the first name of an address, or "".
func nameOfAddress(ctx context.Context, r resolver, address string) (string, error) {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return "", err
	}
	names, err := r.LookupAddr(ctx, a.String())
	if len(names) == 0 {
		return "", err
	}
	return names[0], err
}
