package localnode

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// Names holds the names and addresses that identify the local node in the
// configuration.
type Names struct {
	// Wanted is the name of -n or CMAN_NODENAME; "" means none.
	Wanted string
	// Host is the kernel's name of this machine.
	Host string
	// Local are the addresses of this machine.
	Local []netip.Addr
	// Reverse resolves an address to names, Lookup a name to addresses; both
	// may fail.
	Reverse func(netip.Addr) []string
	Lookup  func(string) []netip.Addr
}

// FindLocal returns the name of this node in the configuration, by the order of
// cman(5): exactly; without domain; by the short part of a configured name; by
// the names of the local addresses; by the addresses as text; by what the
// configured names resolve to.
func FindLocal(configured []string, n Names) (string, bool) {
	short := func(s string) string { s, _, _ = strings.Cut(s, "."); return s }
	// exact returns the first of names that is configured.
	exact := func(names ...string) (string, bool) {
		for _, s := range names {
			if s != "" && slices.Contains(configured, s) {
				return s, true
			}
		}
		return "", false
	}
	name := cmp.Or(n.Wanted, n.Host)
	if s, found := exact(name, short(name)); found {
		return s, true
	}
	for _, c := range configured {
		if name != "" && short(c) == short(name) && !isAddress(c) {
			return c, true
		}
	}
	if n.Wanted != "" {
		return "", false
	}
	for _, a := range n.Local {
		for _, r := range n.Reverse(a) {
			if s, found := exact(strings.TrimSuffix(r, "."), short(r)); found {
				return s, true
			}
		}
	}
	for _, a := range n.Local {
		if s, found := exact(a.String()); found {
			return s, true
		}
	}
	for _, c := range configured {
		if Resolves(c, n) {
			return c, true
		}
	}
	return "", false
}

// Resolves reports whether a configured name resolves to a local address.
func Resolves(name string, n Names) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return slices.Contains(n.Local, a.Unmap())
	}
	return slices.ContainsFunc(n.Lookup(name), func(a netip.Addr) bool { return slices.Contains(n.Local, a.Unmap()) })
}

func isAddress(s string) bool { _, err := netip.ParseAddr(s); return err == nil }
