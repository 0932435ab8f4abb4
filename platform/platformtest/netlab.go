//go:build linux && system

// This file builds small networks out of network namespaces for
// tests: nodes, each in a namespace of its own with an interface eth0, on one
// bridge in another namespace that also has an address. It needs root and the
// kernel's veth and bridge.

package platformtest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/testskip"
)

// NetHub is the name of the namespace with the bridge br0.
const NetHub = "hub"

// NetLab is a set of namespaces. It belongs to the goroutine of the test, whose
// thread goes from one to the other.
type NetLab struct {
	t          testing.TB
	home       netns.NsHandle // The thread began in this namespace.
	namespaces []namespace    // The first one is the hub.
}

type namespace struct {
	name string
	ns   netns.NsHandle
	h    *netlink.Handle
}

// NewNetLab builds a network with the nodes. Node i, counted from 1, has 192.0.2.i/24 and 2001:db8::i/64 on eth0, and
// the hub has 192.0.2.254 and 2001:db8::fe. The calling goroutine stays locked to its thread, which ends with it.
func NewNetLab(t testing.TB, nodes ...string) *NetLab {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("not root; network namespaces need it")
	}
	runtime.LockOSThread() // never unlocked: the thread is not to be used again
	l := &NetLab{t: t}
	home, err := netns.Get()
	l.must("look at the network namespace", err)
	l.home = home
	t.Cleanup(func() {
		_ = netns.Set(l.home)
		for _, s := range l.namespaces {
			s.h.Close()
			s.ns.Close()
		}
		l.home.Close()
	})
	for _, name := range append([]string{NetHub}, nodes...) {
		ns, err := netns.New()
		l.must("make a network namespace", err)
		h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		l.must("open netlink", err)
		l.namespaces = append(l.namespaces, namespace{name, ns, h})
		l.Up(name, "lo")
	}
	l.Add(NetHub, &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0"}})
	l.Address(NetHub, "br0", "192.0.2.254/24", "2001:db8::fe/64")
	for i, s := range l.namespaces[1:] {
		port := fmt.Sprintf("p%d", i+1)
		l.Cable(s.name, "eth0", NetHub, port)
		l.must("plug "+port, l.Handle(NetHub).LinkSetMaster(l.link(NetHub, port), l.link(NetHub, "br0")))
		l.Address(s.name, "eth0", fmt.Sprintf("192.0.2.%d/24", i+1), fmt.Sprintf("2001:db8::%x/64", i+1))
	}
	// netns.New has moved the thread into each new namespace. In ends by taking it back to its own.
	l.In(NetHub, func() {})
	return l
}

// Cable connects two nodes by a new pair of veth interfaces with these names, and sets both up.
func (l *NetLab) Cable(nodeA, nameA, nodeB, nameB string) {
	l.t.Helper()
	l.Add(nodeA, &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: nameA}, PeerName: nameB, PeerNamespace: netlink.NsFd(l.namespace(nodeB).ns),
	})
	l.Up(nodeB, nameB)
	l.Up(nodeA, nameA)
}

// Add makes an interface and sets it up. A kernel that cannot make this kind
// skips the test.
func (l *NetLab) Add(node string, link netlink.Link) {
	l.t.Helper()
	if err := l.Handle(node).LinkAdd(link); err != nil {
		if errors.Is(err, unix.EOPNOTSUPP) {
			testskip.Kernel(l.t, module(link.Type()), fmt.Sprintf("make interface %s: %v", link.Attrs().Name, err))
		}
		l.must("make interface "+link.Attrs().Name, err)
	}
	l.Up(node, link.Attrs().Name)
}

// module is the kernel module of a kind of interface.
func module(kind string) string {
	switch kind {
	case "bond":
		return "bonding"
	case "vlan":
		return "8021q"
	}
	return kind
}

// Handle returns a netlink connection that acts in the namespace of a node.
func (l *NetLab) Handle(node string) *netlink.Handle { return l.namespace(node).h }

// In runs f with the thread inside a node.
func (l *NetLab) In(node string, f func()) {
	l.t.Helper()
	l.must("enter "+node, netns.Set(l.namespace(node).ns))
	f()
	l.must("return", netns.Set(l.home))
}

// HW is the link-layer address of an interface.
func (l *NetLab) HW(node, name string) string {
	l.t.Helper()
	return l.link(node, name).Attrs().HardwareAddr.String()
}

// Learn puts the IP address a with the link-layer address hw into the hub's neighbour table, as if it had just been
// announced.
func (l *NetLab) Learn(a, hw string) {
	l.t.Helper()
	mac, err := net.ParseMAC(hw)
	l.must("read "+hw, err)
	l.must("learn "+a,
		l.namespaces[0].h.NeighSet(&netlink.Neigh{
			LinkIndex: l.link(NetHub, "br0").Attrs().Index, IP: net.ParseIP(a), HardwareAddr: mac,
			State: netlink.NUD_REACHABLE,
		}))
}

// Neighbour returns the link-layer address that the hub's neighbour table has for the IP address a, or "".
func (l *NetLab) Neighbour(a string) string {
	l.t.Helper()
	list, err := l.namespaces[0].h.NeighList(l.link(NetHub, "br0").Attrs().Index, netlink.FAMILY_ALL)
	l.must("list neighbours", err)
	ip := net.ParseIP(a)
	for _, n := range list {
		if n.IP.Equal(ip) {
			return n.HardwareAddr.String()
		}
	}
	return ""
}

// Addresses lists the global addresses of an interface, blank separated.
func (l *NetLab) Addresses(node, name string) string {
	l.t.Helper()
	list, err := l.Handle(node).AddrList(l.link(node, name), netlink.FAMILY_ALL)
	l.must("list addresses", err)
	var out []string
	for _, a := range list {
		if p, err := netip.ParsePrefix(a.IPNet.String()); err == nil && !p.Addr().IsLinkLocalUnicast() {
			out = append(out, a.IPNet.String())
		}
	}
	return strings.Join(out, " ")
}

// Down takes an interface down.
func (l *NetLab) Down(node, name string) {
	l.t.Helper()
	l.must("take "+name+" down", l.namespace(node).h.LinkSetDown(l.link(node, name)))
}

// Up sets an interface up.
func (l *NetLab) Up(node, name string) {
	l.t.Helper()
	l.must("set "+name+" up", l.Handle(node).LinkSetUp(l.link(node, name)))
}

// Address adds addresses to an interface. They are valid at once, because IPv6 skips duplicate address detection.
func (l *NetLab) Address(node, name string, prefixes ...string) {
	l.t.Helper()
	for _, p := range prefixes {
		a, err := netlink.ParseAddr(p)
		l.must("read "+p, err)
		if a.IP.To4() == nil {
			a.Flags = unix.IFA_F_NODAD
		}
		l.must("add "+p, l.Handle(node).AddrAdd(l.link(node, name), a))
	}
}

func (l *NetLab) link(node, name string) netlink.Link {
	l.t.Helper()
	link, err := l.Handle(node).LinkByName(name)
	l.must("find "+name, err)
	return link
}

func (l *NetLab) namespace(name string) namespace {
	l.t.Helper()
	for _, s := range l.namespaces {
		if s.name == name {
			return s
		}
	}
	l.t.Fatalf("no node %s in the lab", name)
	return namespace{}
}

func (l *NetLab) must(what string, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%s: %v", what, err)
	}
}
