//go:build linux

// This file is clufindhostname: it prints the canonical name of
// an address or of a name, for resource agents (rgmanager 3.2).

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

// FindHostname is the table's row.
var FindHostname = applet.Applet{
	Name: "clufindhostname", Section: 8, Class: applet.Tool,
	Summary: findHostnameSummary,
	Run:     RunFindHostname,
}

const findHostnameSummary = "print the canonical name of an address or a host"

// Exit statuses of the original.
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
	if len(args) == 2 && (args[1] == "--help" || args[1] == "-h") {
		return findHostnameHelp(ctx, env, args)
	}
	// Exactly these two words, as ever: the option, then what to look for.
	if len(args) != 3 || args[1] != "-i" && args[1] != "-n" {
		fmt.Fprintf(env.Stderr, "Usage: %s [-i ip_addr] [-n ip_name]\n", args[0])
		return exit.With(findHostnameExitUsage)
	}
	ctx, cancel := context.WithTimeout(ctx, lookupLimit)
	defer cancel()
	var name string
	if args[1] == "-i" {
		a, err := netip.ParseAddr(args[2])
		if err != nil {
			return exit.With(findHostnameExitNotFound)
		}
		names, err := r.LookupAddr(ctx, a.String())
		if err != nil || len(names) == 0 {
			return exit.With(findHostnameExitNotFound)
		}
		name = names[0]
	} else {
		var err error
		name, err = r.LookupCNAME(ctx, args[2])
		if err != nil || name == "" {
			return exit.With(findHostnameExitNotFound)
		}
	}
	fmt.Fprintln(env.Stdout, strings.TrimSuffix(name, "."))
	return nil
}

func findHostnameHelp(ctx context.Context, env platform.Env, args []string) error {
	app := &cli.App{
		Name: args[0], Usage: findHostnameSummary, UsageText: args[0] + " -i ADDRESS\n" + args[0] + " -n NAME",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "i", Usage: "the address, of IPv4 or IPv6"},
			&cli.StringFlag{Name: "n", Usage: "the name"},
		},
	}
	return cmdline.Run(ctx, env, app, []string{args[0], "--help"})
}
