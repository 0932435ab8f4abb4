package ksystools

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/statedir"
)

// Program is a program for the nodes of KSYS, the controller of IBM's VM Recovery Manager. It reaches its machine only
// through env and m. So the same program runs on this machine as an applet, and on the simulated nodes of phasim.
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

// usageError reports a mistake on the command line of a KSYS command. It is a cli.OnUsageErrorFunc.
func usageError(c *cli.Context, err error, _ bool) error {
	return exit.Errorf(ksys.ExitUsage, "%s: %v; see '%[1]s --help'", c.App.Name, err)
}

// Machine returns the real implementation of what a Program needs of this machine.
func Machine() ksys.Machine {
	return ksys.Machine{
		OpenStore: func(path string) (ksys.Store, error) {
			d, err := statedir.Open(path)
			if err != nil {
				return nil, err // Returning d would put a nil pointer inside an interface that is not nil.
			}
			return d, nil
		},
		ReadTrusted: statedir.ReadTrusted, AppendLog: statedir.AppendRotated,
		Exists: func(dir string) bool {
			_, err := os.Stat(dir)
			return !errors.Is(err, fs.ErrNotExist)
		},
		Resolve: func(ctx context.Context, host string) ([]string, error) {
			ctx, cancel := context.WithTimeout(ctx, ksys.QueryLimit)
			defer cancel()
			return net.DefaultResolver.LookupHost(ctx, host)
		},
		PID: os.Getpid(), Root: os.Geteuid() == 0 && os.Getuid() == 0,
	}
}
