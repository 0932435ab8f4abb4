// This file finds the addresses of this machine, and resolves the names and addresses of nodes.

package host

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// LookupLimit bounds each question to the resolver.
	LookupLimit = 5 * time.Second
	// hostsCacheAge is how long Go's resolver uses an old /etc/hosts (cacheMaxAge in net/hosts.go), and one second
	// for coarse times of files.
	hostsCacheAge = 6 * time.Second
)

// Local returns the addresses of this machine, without loopback.
func Local() (out []netip.Addr) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLoopback() {
			out = append(out, p.Addr().Unmap())
		}
	}
	return out
}

// Network is an address of this machine, with the length of its prefix and its interface.
type Network struct {
	Interface string
	Prefix    netip.Prefix
}

// Networks returns those of all interfaces but loopback, as far as they can be found out.
func Networks() (out []Network) {
	all, _ := net.Interfaces()
	for _, i := range all {
		addresses, _ := i.Addrs() // An interface that has just been removed has none.
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && i.Flags&net.FlagLoopback == 0 {
				out = append(out, Network{i.Name, p})
			}
		}
	}
	return out
}

// Names returns the names of an address, if any.
func Names(ctx context.Context, a netip.Addr) []string {
	ctx, cancel := context.WithTimeout(ctx, LookupLimit)
	defer cancel()
	names, err := net.DefaultResolver.LookupAddr(ctx, a.String())
	if err != nil {
		return nil
	}
	return names
}

// Addresses returns the addresses of a name, or none if it is unknown. It fails if
// the name service does not answer. It also asks getent(1), because corosync uses
// the C library, which has more sources than Go, and sees a new /etc/hosts at once.
func Addresses(ctx context.Context, runner platform.Runner, name string) ([]netip.Addr, error) {
	_, parseErr := netip.ParseAddr(name)
	isName := parseErr != nil
	info, err := os.Stat("/etc/hosts")
	hostsJustChanged := err == nil && time.Since(info.ModTime()).Abs() <= hostsCacheAge
	if isName && hostsJustChanged {
		all, _ := getent(ctx, runner, name) // If it finds nothing, Go's resolver is asked below.
		if all != nil {
			return all, nil
		}
	}
	limited, cancel := context.WithTimeout(ctx, LookupLimit)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(limited, "ip", name)
	if err == nil || limited.Err() != nil {
		return all, platform.NoAnswer(err) // NoAnswer(nil) is nil.
	}
	// Go's resolver has failed, so the C library decides. If that finds nothing either, the name is unknown only if Go
	// was told so, because getent says the same for an unknown name and for a silent server. If getent cannot be
	// started, the result is no address and no error.
	all, ran := getent(ctx, runner, name)
	var dnsErr *net.DNSError
	noSuchHost := errors.As(err, &dnsErr) && dnsErr.IsNotFound
	foundNothing := ran && len(all) == 0
	if foundNothing && !noSuchHost {
		return nil, platform.NoAnswer(err)
	}
	return all, nil
}

// getent returns the addresses that the C library has for a name. ran is false if it could not be asked.
func getent(ctx context.Context, runner platform.Runner, name string) (all []netip.Addr, ran bool) {
	var out bytes.Buffer
	_, err := runner.Run(ctx,
		platform.Cmd{Path: "getent", Args: []string{"getent", "ahosts", name}, Stdout: &out, Limit: LookupLimit})
	if err != nil {
		return nil, false
	}
	for line := range strings.Lines(out.String()) {
		a, err := netip.ParseAddr(strings.TrimSpace(strings.SplitN(line, " ", 2)[0]))
		if err == nil && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all, true
}
