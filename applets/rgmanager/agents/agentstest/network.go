package agentstest

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Network is a fake agents.Net. It keeps the addresses in memory, and all its calls succeed.
type Network struct {
	// Current has the interfaces and their addresses.
	Current platform.Network
	// Asked counts the calls of Probe, and Owner is their answer: the machine that has the address, or "".
	Asked int
	Owner string
	// DeadNet makes Remove report success without removing anything.
	DeadNet bool
}

// State implements agents.Net.
func (w *Network) State() (*platform.Network, error) {
	n := w.Current
	n.Addrs = slices.Clone(n.Addrs)
	return &n, nil
}

// Refresh implements agents.Net.
func (w *Network) Refresh(netip.Addr) {}

// Add implements agents.Net.
func (w *Network) Add(link int, p netip.Prefix) error {
	w.Current.Addrs = append(w.Current.Addrs, platform.LinkAddr{Link: link, Prefix: p})
	return nil
}

// Remove implements agents.Net.
func (w *Network) Remove(link int, p netip.Prefix) error {
	if !w.DeadNet {
		w.Current.Addrs = slices.DeleteFunc(w.Current.Addrs, func(a platform.LinkAddr) bool {
			return a.Link == link && a.Prefix == p
		})
	}
	return nil
}

// PreferSource implements agents.Net.
func (w *Network) PreferSource(int, netip.Prefix) (bool, error) { return false, nil }

// ReleaseSource implements agents.Net.
func (w *Network) ReleaseSource(netip.Addr) error { return nil }

// Probe implements agents.Net.
func (w *Network) Probe(context.Context, *platform.Link, netip.Addr) (string, error) {
	w.Asked++
	return w.Owner, nil
}

// Claimed implements agents.Net. It never finds another machine, whatever Owner is.
func (w *Network) Claimed(context.Context, *platform.Link, netip.Addr, time.Duration) (string, error) {
	return "", nil
}

// Announce implements agents.Net.
func (w *Network) Announce(*platform.Link, netip.Addr) error { return nil }

// Ping implements agents.Net.
func (w *Network) Ping(context.Context, netip.Addr, string, time.Duration) error { return nil }

// String lists the addresses in the form that Set reads.
func (w *Network) String() string {
	var out []string
	for _, a := range w.Current.Addrs {
		out = append(out, w.Current.Link(a.Link).Name+"="+a.Prefix.String())
	}
	return strings.Join(out, " ")
}

// Set replaces the addresses with a list such as "e0=10.0.0.5/8 e1=10.1.2.5/24". It panics if an interface is not in
// Current.Links, or an address is malformed.
func (w *Network) Set(addresses string) {
	w.Current.Addrs = nil
	for _, word := range strings.Fields(addresses) {
		name, p, _ := strings.Cut(word, "=")
		i := slices.IndexFunc(w.Current.Links, func(l platform.Link) bool { return l.Name == name })
		w.Current.Addrs = append(w.Current.Addrs,
			platform.LinkAddr{Link: w.Current.Links[i].Index, Prefix: netip.MustParsePrefix(p)})
	}
}
