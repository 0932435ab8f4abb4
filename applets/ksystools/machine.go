package ksystools

import (
	"context"
	"net"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/ksys"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/statedir"
)

// Program is a program for KSYS nodes. The table has each one twice: as an
// applet, where it runs on this machine, and for phasim, which runs it on
// simulated nodes. The program itself does not know the difference.
type Program func(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error

// Run runs the program on this machine.
func (p Program) Run(ctx context.Context, env platform.Env, args []string) error {
	return p(ctx, env, Machine(), args)
}

// requireNode ends a command with status if this machine is not a KSYS node.
func requireNode(env platform.Env, command string, status int) error {
	if err := ksys.CheckNode(env.FS); err != nil {
		return exit.Errorf(status, "%s: %w; %s", command, err, ksys.SimulatorHint(command))
	}
	return nil
}

// usageError reports a mistake on the command line of a KSYS command.
func usageError(c *cli.Context, err error, _ bool) error {
	return exit.Errorf(ksys.ExitUsage, "%s: %v; see '%[1]s --help'", c.App.Name, err)
}

// Machine is this machine.
func Machine() ksys.Machine {
	return ksys.Machine{
		OpenStore: func(path string) (ksys.Store, error) {
			d, err := statedir.Open(path)
			if err != nil {
				return nil, err // not a typed nil inside the interface
			}
			return d, nil
		},
		ReadTrusted: statedir.ReadTrusted, AppendLog: statedir.AppendRotated,
		Resolve: func(ctx context.Context, host string) ([]string, error) {
			ctx, cancel := context.WithTimeout(ctx, ksys.QueryLimit)
			defer cancel()
			return net.DefaultResolver.LookupHost(ctx, host)
		},
		PID: os.Getpid(), Root: os.Geteuid() == 0 && os.Getuid() == 0,
	}
}
