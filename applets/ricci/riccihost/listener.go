//go:build linux

// This file starts ricci's listener, the process that faces the network. It opens the port, gives up root's rights,
// and passes each connection to a server.Listener. Whatever needs root is done by a second process, the worker.

package riccihost

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/applets/ricci/server"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/transport"
)

// log writes to the journal or syslog, and in the foreground to standard error.
type log struct {
	*slog.Logger
	env        platform.Env
	foreground bool
}

func (l log) Infof(format string, args ...any) { l.line(slog.LevelInfo, fmt.Sprintf(format, args...)) }
func (l log) Warnf(format string, args ...any) { l.line(slog.LevelWarn, fmt.Sprintf(format, args...)) }

func (l log) line(level slog.Level, text string) {
	l.Log(context.Background(), level, text)
	if l.foreground {
		fmt.Fprintln(l.env.Stderr, text)
	}
}

// RunListener is ricci without --worker. Unless it stays in the foreground or was started by systemd, it starts itself
// again in the background with args, its command line, and returns when that process is ready.
func RunListener(ctx context.Context, env platform.Env, args []string, o Options) error {
	detached, ready := proc.Detached()
	inBackground := detached || env.Getenv("NOTIFY_SOCKET") != "" // systemd sets that variable.
	if !o.Foreground && !inBackground {
		code, err := proc.Detach(args)
		if err != nil {
			return exit.Errorf(1, "%s: %w", name, err)
		}
		return exit.With(code)
	}
	listener, tlsConfig, err := open(ctx, env, o)
	if err != nil {
		return exit.Errorf(1, "%s: %w", name, err)
	}
	// Any stranger can cause warnings, so Fold shortens them, and only counts those that come too often.
	folded, endFolding := server.Fold(log{env.Log.With(platform.AppletKey, name), env, o.Foreground}, env.Clock)
	defer endFolding()
	// The worker has two sockets: this one for the node API, and workerSocket for ricci's XML protocol.
	worker := rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		return api.NewClient(env.FS).Dial(ctx, api.NodeAPI)
	})
	srv := &server.Listener{
		API: worker, Operations: nodeapi.Operations(), Keyring: peer.NewKeyring(worker),
		Guests: invitation.NewGuests(worker),
		Clock:  env.Clock, Log: folded, TLS: tlsConfig,
		Clients: &truststore.Clients{FS: env.FS}, Announce: o.Announce,
		Worker: (&transport.Dialer{
			Endpoint: transport.Endpoint{Scheme: transport.Unix, Host: env.FS.Path(workerSocket)}, Clock: env.Clock,
		}).Dial,
	}
	// A client that is not used for a long time expires. Start begins that count for the clients that lack one.
	if err := srv.Clients.Start(env.Clock.Now()); err != nil {
		srv.Log.Warnf("clients of the original ricci stay trusted indefinitely: %v", err)
	}
	if o.Foreground {
		fmt.Fprintf(env.Stderr, "listening on port %d\n", listener.Endpoint.Port)
	}
	_, _ = sd.SdNotify(false, sd.SdNotifyReady+"\nSTATUS=ricci is running") // Without systemd, nobody waits for this.
	ready()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// Exit when there is nothing to do; systemd starts ricci again at the next connection. If systemd does not hold
	// the port, openPort has switched this off.
	go whenIdle(ctx, stop)
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	// The Room bounds the connections, so that strangers cannot push out trusted clients.
	srv.Room.Places.Known = server.MaxClients
	door := srv.Room.Listener(systemd.OpenWatchdog(env.Getenv).Listener(listener))
	var all sync.WaitGroup
	defer all.Wait()
	for {
		conn, err := door.Accept()
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil: // no descriptors are left, or the client is gone
			srv.Log.Warnf("accept a client: %v", err)
			_ = env.Clock.Sleep(ctx, acceptPause)
			continue
		}
		all.Go(func() { srv.Serve(ctx, conn) })
	}
}

// acceptPause is between two attempts to accept a client when that fails.
const acceptPause = 100 * time.Millisecond

// open opens the port, gives root's rights up, and reads this node's certificate.
func open(ctx context.Context, env platform.Env, o Options) (*transport.Listener, *tls.Config, error) {
	uid, gid, err := account(ctx, env, o.User)
	if err != nil {
		return nil, nil, err
	}
	l, err := openPort(ctx, o)
	if err != nil {
		return nil, nil, err
	}
	err = env.FS.MkdirAll(truststore.StateDir, 0o755)
	if err == nil {
		err = env.FS.MkdirAll(truststore.CertDir, 0o700)
	}
	mustLeaveRoot := os.Geteuid() == 0 && uid != 0
	if err == nil && mustLeaveRoot {
		err = leaveRoot(env, uid, gid)
	}
	var pair tls.Certificate
	if err == nil {
		if pair, err = identity.Load(env.FS, truststore.CertDir, name); err != nil {
			err = fmt.Errorf("the certificate of this node in %s: %w", truststore.CertDir, err)
		}
	}
	if err != nil {
		l.Close()
		return nil, nil, err
	}
	return l, &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert,
		MinVersion: tls.VersionTLS12}, nil
}

func leaveRoot(env platform.Env, uid, gid int) error {
	if err := os.Chown(env.FS.Path(truststore.CertDir), uid, gid); err != nil {
		return err
	}
	if err := proc.Become(uid, gid); err != nil {
		return fmt.Errorf("become user %d: %w", uid, err)
	}
	return nil
}

// account returns the IDs of a user. If name is a number and no account has that name, the number serves as both IDs.
func account(ctx context.Context, env platform.Env, name string) (uid, gid int, err error) {
	u, err := nss.FindUser(ctx, env, name, nss.Recent)
	if !errors.Is(err, nss.ErrNotFound) {
		return u.UID, u.GID, err
	}
	if n, err := strconv.ParseUint(name, 10, 31); err == nil { // 31 bits fit into an int everywhere.
		return int(n), int(n), nil
	}
	return 0, 0, fmt.Errorf(`there is no user %s: create it with "useradd --system --home-dir %s --shell `+
		`/usr/sbin/nologin %s"`, name, truststore.StateDir, name)
}
