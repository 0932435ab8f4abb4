//go:build linux

// This file is fence_check(8): ask all fence devices of all nodes for
// their status, so that faults are known before a node must be fenced.

package fencetools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/proc"
)

// Check is the command.
var Check = applet.Applet{
	Name: "fence_check", Section: 8, Class: applet.Tool,
	Summary: "check that all nodes could be fenced",
	Run:     runCheck,
}

// Exit statuses of fence_check(8).
const (
	checkExitError    = 1
	checkExitNoCman   = 2
	checkExitNotReady = 3
	checkExitLocked   = 4
	checkExitFailed   = 5
)

const checkHelp = `Usage:

fence_check [-d] [-v] [-e] [-f] [-r] [-c FILE]

Ask the fence devices of all nodes for their status, from the fence master.

{{options .Flags 2 5}}`

// checkCmd is one call.
type checkCmd struct {
	env platform.Env
	// out is standard output, and also the log file unless noLog is set.
	out io.Writer

	// These are the options.
	noLog, verbose, showArgs, forced, retryPassword bool
	file                                            string
}

func runCheck(ctx context.Context, env platform.Env, args []string) error {
	t := &checkCmd{env: env, out: env.Stdout}
	misuse := func(c *cli.Context) error {
		io.WriteString(env.Stderr, cmdline.Help(c))
		return exit.With(checkExitError)
	}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: checkHelp,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "d", Usage: "do not write a log file", Destination: &t.noLog},
			&cli.BoolFlag{Name: "v", Usage: "report every check", Destination: &t.verbose},
			&cli.BoolFlag{
				Name: "e", Usage: "show the agents' arguments for failed checks", Destination: &t.showArgs,
			},
			&cli.BoolFlag{
				Name: "f", Usage: "skip the checks of the cluster and the fence domain",
				Destination: &t.forced,
			},
			&cli.BoolFlag{
				Name: "r", Usage: "try a password again even if z/VM has rejected it twice",
				Destination: &t.retryPassword,
			},
			&cli.StringFlag{
				Name: "c", Usage: "`FILE` use this cluster.conf instead of the running configuration",
				Destination: &t.file,
			},
			cmdline.HelpFlag("-h", "show help"),
			cmdline.SuiteVersionFlag("fence_check version"),
		},
		OnUsageError: func(c *cli.Context, err error, _ bool) error {
			fmt.Fprintf(env.Stderr, "fence_check: %v\n", err)
			return misuse(c)
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return misuse(c)
			}
			return t.run(ctx)
		},
	}, args)
}

// run opens the log, takes the lock that allows one check at a time on this node, and checks all nodes.
func (t *checkCmd) run(ctx context.Context) error {
	env := t.env
	if err := localnode.CheckRoot(env); err != nil {
		return exit.Errorf(checkExitError, "fence_check: %w", err)
	}
	if !t.noLog {
		f, err := ondemand.OpenCheckLog(env)
		if err != nil {
			return exit.Errorf(checkExitError, "fence_check: %w", err)
		}
		defer f.Close()
		t.out = io.MultiWriter(env.Stdout, f)
	}
	t.print("%s", ondemand.CheckHeading(env))
	release, pid, err := daemon.Lock(env, ondemand.CheckLock)
	switch {
	case errors.Is(err, proc.ErrLocked):
		t.print("%s", ondemand.LockedText(pid))
		return exit.With(checkExitLocked)
	case err != nil:
		return exit.Errorf(checkExitError, "fence_check: %w", err)
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, ondemand.CheckLimit)
	defer cancel()
	return t.checkNodes(ctx)
}

// checkNodes tests every method of every node.
func (t *checkCmd) checkNodes(ctx context.Context) error {
	conf, err := t.config()
	if err != nil {
		return exit.Errorf(checkExitError, "fence_check: %w", err)
	}
	// The checker records its results for "haobox status", unless they are about a file that is not in force.
	checker := ondemand.NewChecker(t.env, conf,
		ondemand.CheckOptions{Drivers: hypervisor.Drivers(), Insist: t.retryPassword, NoRecord: t.file != ""})
	failed, warned := false, false
	for _, n := range conf.Nodes {
		err := t.checkCluster(ctx, conf)
		if err != nil {
			return err
		}
		err = checker.CheckNode(ctx, &n, func(r ondemand.MethodResult) {
			failed = failed || r.Failed
			t.print("%s", strings.Join(r.Lines(t.showArgs), "\n"))
		})
		if err != nil {
			t.print("%s", ondemand.UnfinishedText(err))
			return exit.With(checkExitError)
		}
		if checker.RecordErr() != nil && !warned {
			warned = true
			fmt.Fprintf(t.env.Stderr, "fence_check: warning: haobox status and luci will not show this result: %v\n",
				checker.RecordErr())
		}
		if len(n.Methods) == 0 && t.verbose {
			t.print("Node %s has no method", n.Name)
		}
	}
	if failed {
		return exit.With(checkExitFailed)
	}
	return nil
}

// config is the configuration of -c, or the running one.
func (t *checkCmd) config() (*config.Config, error) {
	if t.file != "" {
		return localnode.ReadConfig(t.env, t.file, localnode.Running)
	}
	return localnode.RunningConfig(t.env)
}

func (t *checkCmd) print(format string, args ...any) { fmt.Fprintf(t.out, format+"\n", args...) }

// unable prints why the check cannot run, and returns an error with the exit status code.
func (t *checkCmd) unable(code int, reason string) error {
	t.print("Unable to perform fence_check: %s", reason)
	return exit.With(code)
}

// checkCluster fails unless this node has quorum and is the master of the fence domain, and no node is waiting to be
// fenced. checkNodes calls it before each node, so that the check ends when a real fencing begins. -f skips it. The
// messages are those of the original fence_check, so they say "cman" for corosync.
func (t *checkCmd) checkCluster(ctx context.Context, conf *config.Config) error {
	if t.forced {
		return nil
	}
	announce := func(what string) {
		if t.verbose {
			t.print("Checking if %s", what)
		}
	}
	announce("cman is running")
	e, err := localnode.Observe(ctx, t.env, conf, corosync.Config{Limit: ondemand.CallLimit})
	if err != nil {
		return t.unable(checkExitNoCman, "cman is not running")
	}
	defer e.Close()
	announce("node is quorate")
	st, err := e.Status(ctx)
	if err != nil {
		return t.unable(checkExitNoCman, "cman is not running")
	}
	if !st.Quorate {
		return t.unable(checkExitNotReady, "node is not quorate")
	}
	announce("node is in fence domain")
	domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(t.env.FS))
	if err != nil || !domain.Joined {
		return t.unable(checkExitNotReady, "node is not part of the fence domain")
	}
	announce("node is fence master")
	if domain.Master != cluster.NodeID(e.Local().ID) {
		return t.unable(checkExitNotReady, "node is not fence master")
	}
	announce("real fencing is in progress")
	if len(domain.Victims) > 0 {
		return t.unable(checkExitNotReady, "real fencing operation in progress")
	}
	return nil
}
