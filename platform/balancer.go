// This file has the types for IPVS, the load balancer in the Linux kernel. A node that runs it is called a director.

package platform

import "net/netip"

// VirtualServer is an address and a port whose connections the kernel's IPVS passes on to real servers.
type VirtualServer struct {
	At netip.AddrPort
	// UDP says that it takes UDP instead of TCP. At and UDP identify a virtual server.
	UDP bool
	// Scheduler is the kernel's name of the way to choose a real server, such as "wlc".
	Scheduler string
	// Persistence is how long a client keeps its real server, in seconds, or 0.
	Persistence uint32
}

// RealServer is a destination of a virtual server.
type RealServer struct {
	At netip.AddrPort
	// Weight is its share of new connections. With 0 it gets none, and keeps those that it has.
	Weight int
	// NAT says that packets get its address. Otherwise they are routed to it unchanged.
	NAT bool
	// Connections is how many the kernel counts for it, open or lately closed. It is ignored when a server is set.
	Connections int
}

// ConnectionSync says how directors tell each other of their connections.
type ConnectionSync struct {
	// Interface carries the multicast messages.
	Interface string
	// ID tells the clusters of one network apart.
	ID uint8
}
