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

// guardedVariable tells a process that another one watches it.
const guardedVariable = "HAOBOX_RGMANAGER_GUARDED"

// killallWait is how long the watchdog waits after a SIGKILL of its child, so
// that an administrator's killall reaches it, too (rgmanager 3.0.12).
const killallWait = 3 * time.Second

// runWatchdog is the watchdog of --strict-exit. It runs the daemon as its child, and reboots this
// host if a signal ends the child.
func runWatchdog(ctx context.Context, env platform.Env, args []string, o Options) error {
	ctx = context.WithoutCancel(ctx)
	systemd.OpenWatchdog(env.Getenv).Disable() // Such a daemon cannot be restarted without harm to its services.
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(signals)
	words := slices.Clone(args)
	// Under systemd it stays in the foreground without that, and logs once.
	if !o.Foreground && env.Getenv("NOTIFY_SOCKET") == "" {
		words = append(words, "-f")
	}
	p, err := env.Runner.Start(ctx, platform.Cmd{Path: "/proc/self/exe", Args: words,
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
