// This file asks the name service of this machine for the nodes.

package host

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// LookupLimit bounds each question to the resolver.
const LookupLimit = 5 * time.Second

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

// Interfaces returns the names of the interfaces that have one of the addresses, without loopback.
func Interfaces(of []netip.Addr) (out []string, err error) {
	all, err := net.Interfaces()
	for _, i := range all {
		addresses, _ := i.Addrs() // an interface that has just gone
		if i.Flags&net.FlagLoopback == 0 && slices.ContainsFunc(addresses, func(a net.Addr) bool {
			p, err := netip.ParsePrefix(a.String())
			return err == nil && slices.Contains(of, p.Addr().Unmap())
		}) {
			out = append(out, i.Name)
		}
	}
	return out, err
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
// the C library, which has more sources than Go.
func Addresses(ctx context.Context, runner platform.Runner, name string) ([]netip.Addr, error) {
	limited, cancel := context.WithTimeout(ctx, LookupLimit)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(limited, "ip", name)
	if err == nil || limited.Err() != nil {
		return all, platform.NoAnswer(err)
	}
	var out bytes.Buffer
	if _, err := runner.Run(ctx,
		platform.Cmd{Path: "getent", Args: []string{"getent", "ahosts", name}, Stdout: &out,
			Limit: LookupLimit}); err != nil {
		return nil, nil
	}
	all = nil
	for line := range strings.Lines(out.String()) {
		if a, err := netip.ParseAddr(strings.TrimSpace(strings.SplitN(line, " ", 2)[0])); err == nil &&
			!slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	if unknown := (*net.DNSError)(nil); len(all) == 0 && !(errors.As(err, &unknown) && unknown.IsNotFound) {
		return nil, platform.NoAnswer(err)
	}
	return all, nil
}
