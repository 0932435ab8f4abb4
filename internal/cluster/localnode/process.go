//go:build linux

// This file starts and ends the process of corosync, through systemd where that runs.

package localnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// StartLimit is how long corosync may take to let clients in. It opens its port at once, and the first
	// synchronisation takes milliseconds.
	StartLimit = 30 * time.Second
	// exitLimit is how long corosync may take to exit after it has agreed to. It needs about a second; this is
	// systemd's default limit for a stop.
	exitLimit = 90 * time.Second
	// pollEvery is the pause between two looks at the process.
	pollEvery = 100 * time.Millisecond

	// corosyncUnit is the unit of Debian's, SUSE's and Red Hat's packages.
	corosyncUnit = "corosync.service"
	// configUnit runs before corosyncUnit, and makes corosync.conf.
	configUnit = "haobox-config.service"
	// preparedPath exists while StartCorosync waits for systemd.
	preparedPath = "/run/haobox/prepared"
)

// ErrTimedOut means that the cluster has not done in time what a command waits for. The words are cman's.
//
//nolint:staticcheck // the capital is that of cman
var ErrTimedOut = errors.New("Timed-out waiting for cluster")

// DialCorosync connects to the service of corosync that reloads and stops it.
func DialCorosync(ctx context.Context) (*corosync.Cfg, error) {
	return corosync.DialCfg(ctx, corosync.Config{Limit: CallLimit})
}

// StartCorosync starts corosync with the corosync.conf that is there, and waits until it lets clients in.
func StartCorosync(ctx context.Context, env platform.Env) error {
	ctx, cancel := context.WithTimeout(ctx, StartLimit)
	defer cancel()
	start := startProcess
	if systemd.Running() {
		start = startUnit
	}
	err := start(ctx, env)
	if err != nil {
		return err
	}
	for range platform.Poll(ctx, env.Clock, pollEvery, platform.NoLimit) {
		c, dialErr := DialCorosync(ctx)
		if dialErr == nil {
			return c.Close()
		}
		err = dialErr
	}
	return fmt.Errorf("corosync daemon didn't start: %w", err)
}

// Prepared reports whether StartCorosync is under way. configUnit must then leave corosync.conf alone, or it would
// undo the options of "cman_tool join".
func Prepared(env platform.Env) bool {
	_, err := env.FS.Stat(preparedPath)
	return err == nil
}

func startUnit(ctx context.Context, env platform.Env) error {
	err := env.FS.WriteFile(preparedPath, nil, 0o600)
	if err == nil {
		err = systemd.Manager{}.Start(ctx, corosyncUnit)
		// The file was just written, and is in /run. So this can hardly fail, and a boot removes the file anyway.
		_ = env.FS.Remove(preparedPath)
	}
	if err != nil {
		return fmt.Errorf("corosync died: %w", err)
	}
	return nil
}

func startProcess(ctx context.Context, env platform.Env) error {
	var out strings.Builder
	// Without -f, corosync goes to the background by itself when it is ready.
	res, err := env.Runner.Run(ctx, platform.Cmd{
		Path: "corosync", Args: []string{"corosync", "-c", env.FS.Path(corosyncconf.Path)},
		Stdout: &out, Stderr: &out, Limit: StartLimit,
	})
	reason := strings.TrimSpace(out.String())
	switch {
	case err != nil:
		return fmt.Errorf("corosync daemon didn't start: %w", err)
	case res.OK():
		return nil
	case reason != "":
		return fmt.Errorf("corosync died: %s", strings.ReplaceAll(reason, "\n", "; "))
	}
	return errors.New("corosync died during startup; see its log")
}

// CorosyncStarting reports whether systemd is still starting corosync.
func CorosyncStarting(ctx context.Context) bool {
	return unitIs(ctx, configUnit, "activating") || unitIs(ctx, corosyncUnit, "activating")
}

// EndCorosync ends corosync whatever its clients say. If systemd runs it and restart is true, EndCorosync only
// queues a restart: the start waits for configUnit, so that unit must not wait for the start.
func EndCorosync(ctx context.Context, env platform.Env, restart bool) error {
	ctx, cancel := context.WithTimeout(ctx, exitLimit)
	defer cancel()
	switch {
	case !unitIs(ctx, corosyncUnit, "active"):
		// corosync may exit before it answers, so an error means nothing. If it keeps running, AwaitExit fails.
		pid, _ := RequestShutdown(ctx, corosync.ShutdownRegardless)
		return AwaitExit(ctx, env, pid)
	case restart:
		return systemd.Manager{}.QueueRestart(ctx, corosyncUnit)
	}
	return systemd.Manager{}.Stop(ctx, corosyncUnit)
}

// RequestShutdown asks corosync to stop. pid is its process, also after an error, and 0 if that is not known.
func RequestShutdown(ctx context.Context, how corosync.Shutdown) (pid int, err error) {
	c, err := DialCorosync(ctx)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	return c.DaemonPID(), c.TryShutdown(ctx, how)
}

// AwaitExit waits until corosync refuses connections, its process has ended and systemd has noticed. A start
// would fail before that. The error is ErrTimedOut.
func AwaitExit(ctx context.Context, env platform.Env, pid int) error {
	ctx, cancel := context.WithTimeout(ctx, exitLimit)
	defer cancel()
	for range platform.Poll(ctx, env.Clock, pollEvery, platform.NoLimit) {
		c, err := DialCorosync(ctx)
		if err == nil {
			c.Close()
		}
		gone := errors.Is(err, corosync.ErrNotRunning) && hasEnded(env, pid)
		if gone && !unitIs(ctx, corosyncUnit, "deactivating") {
			return nil
		}
	}
	return ErrTimedOut
}

// hasEnded reports whether a process is gone, or only waits for its parent.
func hasEnded(env platform.Env, pid int) bool {
	if pid <= 0 {
		return true // It is in a process namespace that cannot be seen from here.
	}
	stat, err := env.FS.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return true
	}
	// The state follows the program's name, which is in parentheses and may contain any character. Z is a zombie.
	i := bytes.LastIndexByte(stat, ')')
	return i >= 0 && bytes.HasPrefix(stat[i+1:], []byte(" Z"))
}

// unitIs reports whether systemd runs and has a unit in a state.
func unitIs(ctx context.Context, unit, state string) bool {
	if !systemd.Running() {
		return false
	}
	u, err := systemd.Manager{}.Describe(ctx, unit)
	return err == nil && u[0].Active == state // Describe returns one result for each name.
}
