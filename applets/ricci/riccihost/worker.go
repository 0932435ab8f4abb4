//go:build linux

// This file starts ricci's worker, the root process that does what the unprivileged listener passes on. It serves two
// unix sockets: one for the node API, and one for ricci's XML batches. If systemd holds these sockets, the worker
// exits when it is idle, and the next connection starts it again.
//
// An activation is the change of the whole cluster to a new cluster.conf. The worker delays its exit while it leads
// one.

package riccihost

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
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
		ConfigApply: o.ConfigApply, UnprotectedPrograms: true,
	}
	return daemon.Run(ctx, env, cfg, func(ctx context.Context, d *daemon.Daemon) error {
		held, err := activated() // These are the sockets from systemd's socket activation, if any.
		if err != nil {
			return err
		}
		h := newDaemonHost(env, o.ConfigApply)
		w := h.worker(d)
		if err := w.Load(ctx); err != nil {
			return err
		}
		local := clusterops.Local{Node: o.ConfigApply}
		operations := nodeAPI{nodeapi.Table(local), o.ConfigApply, d}
		if !localnode.StackOf(env).HasNetwork() { // With the embedded engine, other nodes call at a unix socket.
			if err := h.serveEmbedded(ctx, d, operations); err != nil {
				d.Warnf("the other nodes cannot reach this one: %v", err)
			}
		}
		calls, err := workerListener(ctx, env, held, api.NodeAPI.Socket(), o.User)
		if err != nil {
			return err
		}
		serve(ctx, d, calls, func(conn net.Conn) { peer.Serve(ctx, conn, rpc.Handler(operations)) })
		batches, err := workerListener(ctx, env, held, workerSocket, o.User)
		if err != nil {
			return err
		}
		serve(ctx, d, batches, func(conn net.Conn) {
			if err := w.Serve(ctx, conn); err != nil && ctx.Err() == nil {
				d.Debugf("the listener's connection ended: %v", err)
			}
		})
		// Take part in operations that outlast a request, such as a rolling update or the removal of a node.
		go nodeapi.LongOperations(local).Supervise(ctx, func(line string) { d.Infof("%s", line) })
		if len(held) > 0 {
			go whenIdle(ctx, func() { stopAfterActivation(ctx, d) })
		}
		d.OnSignal(func(os.Signal) { go stopAfterActivation(ctx, d) })
		h.briefModclusterd(ctx, d) // This serves the description of this node to the daemon modclusterd.
		d.Ready("working for ricci")
		return nil
	})
}

// stopAfterActivation stops the worker as soon as it leads no activation, or after activationLimit.
func stopAfterActivation(ctx context.Context, d *daemon.Daemon) {
	ctx, cancel := context.WithTimeout(ctx, activationLimit)
	defer cancel()
	err := configapply.AwaitActivation(ctx)
	if err != nil {
		d.Warnf("exiting in the middle of an activation: %v", err)
	}
	d.Stop(nil)
}

// serve handles each connection of l in a goroutine, until the daemon stops.
func serve(ctx context.Context, d *daemon.Daemon, l net.Listener, handle func(net.Conn)) {
	var all sync.WaitGroup
	all.Go(func() {
		for ctx.Err() == nil {
			conn, err := l.Accept()
			if err != nil { // The daemon is stopping, or has no descriptors left.
				_ = d.Env.Clock.Sleep(ctx, acceptPause)
				continue
			}
			all.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { conn.Close() })()
				handle(conn)
			})
		}
	})
	context.AfterFunc(ctx, func() { l.Close() })
	d.OnStop(all.Wait)
}

// workerListener returns a socket that only root and the listener's user can connect to. It opens the socket unless
// systemd holds it.
func workerListener(
	ctx context.Context, env platform.Env, held []net.Listener, socket, user string,
) (net.Listener, error) {
	path := env.FS.Path(socket)
	if i := slices.IndexFunc(held, func(l net.Listener) bool { return l.Addr().String() == path }); i >= 0 {
		return held[i], nil
	}
	l, err := daemon.Listen(ctx, env, socket)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", socket, err)
	}
	// If the account is missing, the listener reports that. The socket then stays root's, who can still use it.
	if uid, _, err := account(ctx, env, user); err == nil && os.Geteuid() == 0 {
		if err := os.Chown(path, uid, -1); err != nil {
			l.Close()
			return nil, fmt.Errorf("hand %s to the listener: %w", socket, err)
		}
	}
	return l, nil
}
