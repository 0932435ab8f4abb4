//go:build linux

package rgmanagerhost

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
)

// guardedVariable is set in the environment of the watchdog's child, so that the child starts no further watchdog.
const guardedVariable = "HAOBOX_RGMANAGER_GUARDED"

// killallWait is how long the watchdog waits after a SIGKILL of its child. An administrator's "killall -9 rgmanager"
// then has time to end the watchdog too, which avoids the reboot. rgmanager 3.0.12 does the same.
const killallWait = 3 * time.Second

// runWatchdog is the watchdog of --strict-exit. It runs the daemon as its child, and reboots this
// host if a signal ends the child.
func runWatchdog(ctx context.Context, env platform.Env, args []string, o Options) error {
	ctx = context.WithoutCancel(ctx) // SIGTERM ends ctx, but is only passed on: the child decides when to exit.
	// With --strict-exit, a restart stops the services. So systemd's own watchdog must not restart this daemon.
	systemd.OpenWatchdog(env.Getenv).Disable()
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	childArgs := slices.Clone(args)
	// The child must stay in the foreground to be watched. Under systemd it does so anyway, and -f would only repeat
	// each log line on standard error.
	if !o.Foreground && env.Getenv("NOTIFY_SOCKET") == "" {
		childArgs = append(childArgs, "-f")
	}
	p, err := env.Runner.Start(ctx, platform.Cmd{Path: "/proc/self/exe", Args: childArgs,
		Env: append(env.Environ(), guardedVariable+"=1"), Stdout: env.Stdout, Stderr: env.Stderr})
	if err != nil {
		return exit.Errorf(1, "rgmanager: start the daemon: %w", err)
	}
	done := make(chan struct{})
	go func() {
		for {
			select {
			case s := <-signals:
				if err := p.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
					env.Log.Error("pass on a signal: " + err.Error())
				}
			case <-done:
				return
			}
		}
	}()
	res, err := p.Wait()
	close(done)
	switch {
	case err != nil:
		return exit.Errorf(1, "rgmanager: wait for the daemon: %w", err)
	case res.Signal == 0:
		return exit.With(res.ExitCode)
	}
	if res.Signal == int(syscall.SIGKILL) {
		_ = env.Clock.Sleep(ctx, killallWait)
	}
	env.Log.With(platform.AppletKey, Name).Error("Watchdog: Daemon died, rebooting...")
	return takeDown(env, "Daemon died", host.Reboot)
}
