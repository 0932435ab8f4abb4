//go:build linux

package machine

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

const (
	// workerSocket is where the listener reaches the worker.
	workerSocket = daemon.RunDir + "/ricci-worker.sock"
	// activationLimit is how long the worker puts off its end for an activation that it leads. Our choice: with
	// daemon.EndLimit, it stays below the 90 s that systemd gives a stop.
	activationLimit = 75 * time.Second
)

// RunWorker is "ricci --worker". args is its command line, with which it goes to the background.
func RunWorker(ctx context.Context, env platform.Env, args []string, o Options) error {
	cfg := daemon.Config{
		Name: name, Args: args, Foreground: o.Foreground, NoConfig: true, OneProcessor: true,
		Rollout: o.Rollout,
	}
	return daemon.Run(ctx, env, cfg, func(ctx context.Context, d *daemon.Daemon) error {
		l, err := workerListener(ctx, env, o.User)
		if err != nil {
			return err
		}
		m := newMachine(env, o.Rollout)
		w := m.worker(d)
		ctx, stop := context.WithCancel(ctx)
		if err := w.Load(ctx); err != nil {
			stop()
			l.Close()
			return err
		}
		var all sync.WaitGroup
		all.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					if ctx.Err() == nil {
						d.Stop(fmt.Errorf("accept the listener: %w", err))
					}
					return
				}
				all.Go(func() {
					defer conn.Close()
					defer context.AfterFunc(ctx, func() { conn.Close() })()
					if err := w.Serve(ctx, conn); err != nil && ctx.Err() == nil {
						d.Debugf("the listener's connection ended: %v", err)
					}
				})
			}
		})
		d.OnStop(func() { stop(); l.Close(); all.Wait() })
		d.OnSignal(func(os.Signal) { go stopAfterActivation(ctx, d) })
		m.briefModclusterd(ctx, d)
		d.Ready("working for ricci")
		return nil
	})
}

// stopAfterActivation stops the worker as soon as it leads no activation, or after activationLimit.
func stopAfterActivation(ctx context.Context, d *daemon.Daemon) {
	ctx, cancel := context.WithTimeout(ctx, activationLimit)
	defer cancel()
	err := rollout.AwaitActivation(ctx)
	if err != nil {
		d.Warnf("ending in the middle of an activation: %v", err)
	}
	d.Stop(nil)
}

// workerListener opens the socket for the listener's user alone.
func workerListener(ctx context.Context, env platform.Env, name string) (net.Listener, error) {
	uid, _, err := account(name)
	if err != nil {
		return nil, err
	}
	path := env.FS.Path(workerSocket)
	l, err := daemon.Listen(ctx, env, workerSocket)
	if err == nil {
		if err = os.Chown(path, uid, -1); err != nil {
			l.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open the socket for the listener: %w", err)
	}
	return l, nil
}
