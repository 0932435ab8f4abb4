//go:build linux

// Package modclusterdhost runs modclusterd on a real machine: it answers the clients on this node, and
// exchanges views with the other nodes. It faces the network, so it has no privileges, and learns about its own node
// only from the worker of ricci, the agent through which consoles manage a node.
package modclusterdhost

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/transport"
)

// Options are the settings of the daemon.
type Options struct {
	// Foreground keeps the process in the foreground, and copies its log to standard error.
	Foreground bool
	// Debug logs each connection that fails.
	Debug bool
}

// Run serves until ctx ends. args is the command line, with which the daemon goes to the background.
func Run(ctx context.Context, env platform.Env, args []string, o Options) error {
	m := newMonitor(env)
	m.Options = o
	// Detach starts this program again. In that second process, detached is true, and ready lets the first one exit.
	detached, ready := proc.Detached()
	inBackground := detached || env.Getenv("NOTIFY_SOCKET") != "" // systemd sets that variable.
	if !m.Foreground && !inBackground {
		code, err := proc.Detach(args)
		if err != nil {
			return exit.Errorf(1, "modclusterd: %w", err)
		}
		return exit.With(code)
	}
	local, err := localListener(ctx, env)
	if err != nil {
		return exit.Errorf(1, "modclusterd: open the socket for clients: %w; start haobox-modclusterd.service", err)
	}
	defer local.Close()
	if err := leaveRoot(ctx, env); err != nil {
		return exit.Errorf(1, `modclusterd: become the user %s: %w; "systemd-sysusers haobox.conf" creates that user`,
			modclusterd.User, err)
	}
	signal.Ignore(syscall.SIGHUP)               // there is nothing to read again
	_, _ = sd.SdNotify(false, sd.SdNotifyReady) // Without systemd, it does nothing.
	ready()
	m.run(ctx, local)
	return nil
}

// localListener returns the socket that systemd has opened, see sd_listen_fds(3), or else opens it.
func localListener(ctx context.Context, env platform.Env) (net.Listener, error) {
	if env.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()) {
		const firstListenFD = 3 // SD_LISTEN_FDS_START
		f := os.NewFile(firstListenFD, api.ModclusterdSocket)
		defer f.Close()
		return net.FileListener(f)
	}
	if err := env.FS.MkdirAll("/var/run", 0o755); err != nil {
		return nil, err
	}
	at := transport.Endpoint{Scheme: transport.Unix, Host: env.FS.Path(api.ModclusterdSocket)}
	var l net.Listener
	// If /run is full, Use frees some reserved space there and tries again.
	err := reserve.Use(env.FS, func() (err error) { l, err = transport.Listen(ctx, at, nil); return err })
	return l, err
}

// leaveRoot switches to the daemon's own user if the process is root, as it is after a start by hand.
func leaveRoot(ctx context.Context, env platform.Env) error {
	if os.Geteuid() != 0 {
		return nil
	}
	u, err := nss.FindUser(ctx, env, modclusterd.User, nss.Fresh)
	if err != nil {
		return err
	}
	if u.UID == 0 {
		return errors.New("it has root's user ID")
	}
	return proc.Become(u.UID, u.GID)
}

func (m *monitor) log(level slog.Level, text string) {
	m.env.Log.With(platform.AppletKey, "modclusterd").Log(context.Background(), level, text)
	if m.Foreground {
		fmt.Fprintln(m.env.Stderr, text)
	}
}

// logFailure logs a failed connection, but only with Debug. Such failures are normal while a node is down, and anybody
// on the network can cause them.
func (m *monitor) logFailure(peer any, err error) {
	if m.Debug {
		m.log(slog.LevelInfo, fmt.Sprintf("%v: %v", peer, err))
	}
}

// reportStatus tells the log and "systemctl status" what the daemon does, if that has changed.
func (m *monitor) reportStatus(level slog.Level, text string) {
	if text != m.lastStatus {
		m.lastStatus = text
		m.log(level, text)
		_, _ = sd.SdNotify(false, "STATUS=modclusterd is running: "+text)
	}
}
