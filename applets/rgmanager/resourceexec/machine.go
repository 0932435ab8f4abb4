//go:build linux

// This file joins the resource agents to the operating system.

package resourceexec

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/ipvs"
	"github.com/haobox/haobox/platform/netif"
	"github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/proc"
	units "github.com/haobox/haobox/platform/systemd"
)

// AgentMachine returns the real implementation of everything that agents do to the machine. All agents share one
// connection to the kernel's network interfaces, which done closes. watch is for a long-running process: the
// connection then caches the list of interfaces until the kernel reports a change.
func AgentMachine(watch bool) (m agents.Machine, done func()) {
	l := links{watch: watch}
	return agents.Machine{
		Kill: proc.Kill, TryLock: proc.Hold, Reboot: host.Reboot, PID: os.Getpid(), Parent: os.Getppid(),
		IsRoot: os.Geteuid() == 0, AsUser: proc.As,
		DeviceInUse: blockdev.Held, DeviceOfFile: func(file string) string { return blockdev.FileOn(file).String() },
		Net: l.open, Client: probe.Client{}, Resolver: net.DefaultResolver, Units: units.Manager{},
		Manager:     func(env platform.Env) api.Client { return api.NewClient(env.FS) },
		IsLocalHost: isLocalHost, IPVS: OpenIPVS, Checker: probe.Client{}, Ping: ping,
	}, l.close
}

// OpenIPVS connects to the kernel's load balancer.
func OpenIPVS() (agents.IPVS, error) {
	table, err := ipvs.Open()
	if err != nil {
		return nil, err // not a typed nil inside the interface
	}
	return table, nil
}

// ping pings an address, or the first address of a host name. It resolves the name in this process.
func ping(ctx context.Context, name string) error {
	at, err := netip.ParseAddr(name)
	if err != nil {
		all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
		if err != nil {
			return err
		}
		at = all[0] // A lookup that succeeds returns at least one address.
	}
	return probe.Client{}.Ping(ctx, at)
}

// isLocalHost reports whether a host name has an address of this machine.
func isLocalHost(ctx context.Context, env platform.Env, name string) bool {
	found, _ := host.Addresses(ctx, env.Runner, name) // a name without an answer is not ours
	return slices.ContainsFunc(found, func(a netip.Addr) bool { return slices.Contains(host.Local(), a.Unmap()) })
}

// links is the shared connection to the network interfaces. It is opened on first use.
type links struct {
	watch bool
	mu    sync.Mutex
	net   *netif.Net
}

func (l *links) open() (agents.Net, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.net == nil {
		n, err := netif.Open(l.watch)
		if err != nil {
			return nil, err // not a typed nil inside the interface
		}
		l.net = n
	}
	return l.net, nil
}

func (l *links) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.net != nil {
		l.net.Close()
	}
}
