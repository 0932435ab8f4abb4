//go:build linux

// Package lucihost runs luci on a real machine. It puts the console together from the state folder, the
// certificates and the system's accounts, and opens the port.
package lucihost

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"runtime/debug"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/applets/luci/hostcert"
	"github.com/haobox/haobox/applets/luci/lucistate"
	"github.com/haobox/haobox/applets/luci/sysaccount"
	"github.com/haobox/haobox/conf/sensitive"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/tempfile"
)

// URLPrefix begins the line in which luci prints its address. The demo reads the address from that line.
const URLPrefix = "luci is at https://"

// Open returns the console whose state is in o.Dir, and keeps a restore out of that folder until release is called.
// It fills in the options that come from this machine: Certificate, Dial, and those that ask the system.
// A process of root permanently switches to the user who owns the folder.
func Open(o luci.Options) (server *luci.Server, release func(), err error) {
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, nil, err
	}
	if release, err = lucistate.Use(o.Env, o.Dir); err != nil {
		return nil, nil, err
	}
	own, err := identity.Load(o.Env.FS, o.Dir+"/certs", "luci")
	if err != nil {
		release()
		return nil, nil, fmt.Errorf("read the certificate for ricci in %s/certs: %w", o.Dir, err)
	}
	// This file remembers which parameters of agents are secrets, so that luci hides them even if no node answers.
	sensitive.Keep(o.Env.FS, o.Dir+"/secret-parameters.json")
	o.Env.Log = o.Env.Log.With(platform.AppletKey, "luci")
	o.Certificate, o.Dial = &own, new(net.Dialer).DialContext
	system := sysaccount.System{Env: o.Env}
	o.SystemPassword, o.SystemAccount, o.SystemMembers = system.Password, system.Account, system.Members
	return luci.New(o), release, nil
}

// Serve answers browsers at address, a [HOST]:PORT, until ctx ends. names are further names for the
// certificate that luci makes, with commas between them.
func Serve(ctx context.Context, server *luci.Server, address, names string) error {
	env := server.Env
	// Unless the administrator has tuned the garbage collector, trade some processor time for memory.
	if env.Getenv("GOGC") == "" {
		debug.SetGCPercent(40) // With the default, 1,000 clusters take 300 MiB.
	}
	if env.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(240 << 20) // Garbage must not take luci beyond 300 MiB.
	}
	tempfile.Sweep(env.FS.Path(server.Dir))
	l, err := net.Listen("tcp", address)
	if err != nil {
		return fmt.Errorf("%w; choose another [HOST]:PORT with --listen", err)
	}
	defer l.Close()
	// Listen has accepted the address, so it can be split. Its port may be 0, so the listener has the real one.
	host, _, _ := net.SplitHostPort(address)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	file := server.Dir + "/certs/host.pem"
	cert, err := hostcert.New(env, file, host, names)
	if err != nil {
		return err
	}
	if err := cert.Refresh(ctx); err != nil {
		return fmt.Errorf("use the certificate %s: %w; %s", file, err, hostcert.Advice)
	}
	pair, _ := cert.Get(nil) // It never fails.
	server.CertificateWarning = cert.Warning
	stopRefreshing := cert.RefreshInBackground(ctx)
	defer stopRefreshing()
	if host == "" {
		host, _ = env.Hostname() // The name only goes into the printed address.
	}
	fmt.Fprintf(env.Stdout, URLPrefix+"%s/\nIts certificate has the SHA-256 fingerprint %x\n",
		net.JoinHostPort(host, port), sha256.Sum256(pair.Leaf.Raw))
	_, _ = sd.SdNotify(false, sd.SdNotifyReady+"\nSTATUS=luci is running") // Without systemd, this does nothing.
	return server.Serve(ctx, systemd.OpenWatchdog(env.Getenv).Listener(l),
		&tls.Config{GetCertificate: cert.Get, MinVersion: tls.VersionTLS12})
}
