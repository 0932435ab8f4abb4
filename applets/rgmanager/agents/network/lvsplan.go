package network

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// This file is the core of the agent lvs: what its parameters mean, and what to change in the kernel. The agent
// runs the kernel's load balancer, IPVS. Clients connect to a virtual server, which passes each connection on to one
// of its real servers. A real server with weight 0 keeps its connections, and gets no new ones.

const (
	// maxCheckSeconds bounds check_timeout. Our choice: all tries end within the 30 s of the action status.
	maxCheckSeconds = 10
	// maxInterfaceName is the longest name of an interface, in bytes: IFNAMSIZ of linux/if.h, less the final zero.
	maxInterfaceName = 15
)

// schedulers are those of Linux 4.18 and later, ipvsadm(8).
var schedulers = []string{"rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "sed", "nq", "fo", "ovf", "mh"}

// balancer holds the parameters of an lvs resource.
type balancer struct {
	virtual          platform.VirtualServer
	servers          []platform.RealServer
	nat              bool
	check, checkPath string
	checkSeconds     int
	sync             platform.ConnectionSync
}

// paramReader reads parameters, and keeps the first fault.
type paramReader struct {
	c   *agents.Call
	err error
}

// require records a fault of a parameter unless ok.
func (p *paramReader) require(ok bool, name, allowed string) {
	if !ok && p.err == nil {
		p.err = p.c.Misconfigured("parameter %s of %s is %q; it must be %s",
			name, p.c.Instance(), p.c.Param(name), allowed)
	}
}

func (p *paramReader) number(name string, least, most int) int {
	n, err := strconv.Atoi(strings.TrimSpace(p.c.Param(name)))
	inRange := n >= least && n <= most
	p.require(err == nil && inRange, name, fmt.Sprintf("a number from %d to %d", least, most))
	return n
}

func (p *paramReader) word(name string, allowed ...string) string {
	p.require(slices.Contains(allowed, p.c.Param(name)), name, "one of "+strings.Join(allowed, ", "))
	return p.c.Param(name)
}

// isHostAddress reports whether an address stands for one host, and is written in its plain form.
func isHostAddress(a netip.Addr) bool {
	plain := a.IsValid() && a.Zone() == "" && !a.Is4In6()
	ofOneHost := !a.IsUnspecified() && !a.IsMulticast()
	return plain && ofOneHost
}

// parseVirtual reads what identifies the virtual server. A stop needs no more.
func parseVirtual(c *agents.Call) (platform.VirtualServer, error) {
	p := paramReader{c: c}
	text, _, _ := strings.Cut(strings.TrimSpace(c.Param("address")), "/") // An ip resource may add a prefix length.
	address, err := netip.ParseAddr(text)
	p.require(err == nil && isHostAddress(address), "address", "an IPv4 or IPv6 address of the service")
	v := platform.VirtualServer{
		At:  netip.AddrPortFrom(address, uint16(p.number("port", 1, math.MaxUint16))),
		UDP: p.word("protocol", "tcp", "udp") == "udp",
	}
	return v, p.err
}

func parseBalancer(c *agents.Call) (balancer, error) {
	v, err := parseVirtual(c)
	p := paramReader{c: c, err: err}
	v.Scheduler = p.word("scheduler", schedulers...)
	v.Persistence = uint32(p.number("persistence", 0, agents.MaxSeconds))
	b := balancer{
		virtual: v, nat: p.word("forward", "direct", "nat") == "nat",
		check: p.word("check", "tcp", "http", "none"), checkPath: c.Param("check_path"),
		checkSeconds: p.number("check_timeout", 1, maxCheckSeconds),
		sync: platform.ConnectionSync{
			Interface: c.Param("sync_interface"), ID: uint8(p.number("sync_id", 1, math.MaxUint8)),
		},
	}
	p.require(strings.HasPrefix(b.checkPath, "/") && !strings.ContainsAny(b.checkPath, " \t\r\n"),
		"check_path", "a path that begins with / and has no spaces")
	p.require(len(b.sync.Interface) <= maxInterfaceName && !strings.ContainsAny(b.sync.Interface, " /"),
		"sync_interface", "the name of an interface")
	words := strings.Fields(strings.ReplaceAll(c.Param("servers"), ",", " "))
	p.require(len(words) > 0, "servers", "a list of ADDRESS[:PORT][=WEIGHT]")
	if p.err != nil {
		return balancer{}, p.err
	}
	for _, word := range words {
		s, fault := b.parseServer(word)
		if fault != "" {
			return balancer{}, c.Misconfigured("parameter servers of %s has %q: %s", c.Instance(), word, fault)
		}
		b.servers = append(b.servers, s)
	}
	return b, nil
}

// parseServer reads ADDRESS[:PORT][=WEIGHT], or says what is wrong with it.
func (b *balancer) parseServer(word string) (s platform.RealServer, fault string) {
	text, weightText, weighted := strings.Cut(word, "=")
	if !weighted {
		weightText = "1"
	}
	weight, weightErr := strconv.ParseUint(weightText, 10, 16)
	at, err := netip.ParseAddrPort(text)
	if err != nil {
		address, _ := netip.ParseAddr(text) // the result of a failure is not a host's address
		at = netip.AddrPortFrom(address, b.virtual.At.Port())
	}
	switch {
	case !isHostAddress(at.Addr()) || at.Port() == 0:
		fault = "write ADDRESS[:PORT][=WEIGHT], with numbers instead of names"
	case weightErr != nil:
		fault = "the weight must be a number from 0 to 65535"
	case at.Addr().Is4() != b.virtual.At.Addr().Is4():
		fault = "the virtual server and its real servers must all use IPv4, or all IPv6"
	case at.Addr() == b.virtual.At.Addr():
		fault = "that is the virtual server's address; give the real server's own"
	case !b.nat && at.Port() != b.virtual.At.Port():
		fault = `direct routing cannot change the port; leave it out, or use forward="nat"`
	case indexOfServer(b.servers, at) >= 0:
		fault = "that server is listed twice"
	}
	return platform.RealServer{At: at, Weight: int(weight), NAT: b.nat}, fault
}

func indexOfServer(servers []platform.RealServer, at netip.AddrPort) int {
	return slices.IndexFunc(servers, func(s platform.RealServer) bool { return s.At == at })
}

// checkResults has nil for each real server that works, and the reason for each that fails. Nothing is known about a
// server without an entry.
type checkResults map[netip.AddrPort]error

// serverChange is one change of the kernel's table.
type serverChange struct {
	server platform.RealServer
	remove bool
	// why continues the sentence "Real server X".
	why string
}

// planServers returns the changes that lead from the servers that the kernel has to those that are wanted, and how
// many then take new connections. No change ends a connection.
func planServers(want, have []platform.RealServer, results checkResults) (changes []serverChange, serving int) {
	for _, s := range want {
		i := indexOfServer(have, s.At)
		failure, known := results[s.At]
		why := fmt.Sprintf("has weight %d", s.Weight)
		outOfService := i >= 0 && have[i].Weight == 0
		switch {
		case s.Weight == 0:
			why = "is draining: its weight is 0"
		case failure != nil:
			s.Weight, why = 0, fmt.Sprintf("gets no new connections: %v", failure)
		case !known && outOfService:
			s.Weight, why = 0, "has not been checked yet" // Only a passed check brings a server back.
		}
		if s.Weight > 0 {
			serving++
		}
		upToDate := i >= 0 && have[i].Weight == s.Weight && have[i].NAT == s.NAT
		if !upToDate {
			changes = append(changes, serverChange{server: s, why: why})
		}
	}
	for _, s := range have {
		if indexOfServer(want, s.At) >= 0 {
			continue
		}
		// The weight is set to 0 first even if there are no connections, because one may have arrived since they were
		// counted.
		if s.Weight > 0 {
			s.Weight = 0
			changes = append(changes, serverChange{server: s, why: "is draining: it is not in the configuration"})
		} else if s.Connections == 0 {
			changes = append(changes, serverChange{server: s, remove: true, why: "was removed: it has drained"})
		}
	}
	return changes, serving
}
