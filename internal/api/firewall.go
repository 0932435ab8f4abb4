package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/shell"
)

// PortAccess says which clients a node's firewall lets through to a port.
type PortAccess string

// These are the kinds of access.
const (
	PortUnknown PortAccess = ""
	PortClosed  PortAccess = "closed"
	// PortLimited means that it is open only for some sources.
	PortLimited PortAccess = "limited"
	PortOpen    PortAccess = "open"
)

// Below reports whether a is known to let in fewer clients than b. It is false if either is PortUnknown.
func (a PortAccess) Below(b PortAccess) bool {
	order := []PortAccess{PortClosed, PortLimited, PortOpen}
	return a != PortUnknown && slices.Index(order, a) < slices.Index(order, b)
}

// Firewall is what a node's firewalld does with the ports of the services that the node may run.
type Firewall struct {
	// Running says that firewalld is running, or may be.
	Running bool `json:"running,omitempty" cbor:"1,keyasint,omitempty"`
	// Fault says why firewalld could not be asked or changed. Ports is empty then.
	Fault string `json:"fault,omitempty" cbor:"2,keyasint,omitempty"`
	// Ports are the TCP ports that the services are known to use.
	Ports []FirewallPort `json:"ports,omitempty" cbor:"3,keyasint,omitempty"`
}

// FirewallPort is a TCP port of a service in a node's firewalld.
type FirewallPort struct {
	// Service is the full name of the service. For a clone it stands for all instances.
	Service string     `json:"service" cbor:"1,keyasint,omitempty"`
	Port    uint16     `json:"port" cbor:"2,keyasint,omitempty"`
	Zone    string     `json:"zone" cbor:"3,keyasint,omitempty"`
	Access  PortAccess `json:"access" cbor:"4,keyasint,omitempty"`
	// Temporary says that fewer clients get through after the next reload of firewalld, or boot.
	Temporary bool `json:"temporary,omitempty" cbor:"5,keyasint,omitempty"`
	// Declared says that the port is in the service's open_ports.
	Declared bool `json:"declared,omitempty" cbor:"6,keyasint,omitempty"`
}

// Equal reports whether two reports say the same.
func (f Firewall) Equal(g Firewall) bool {
	return f.Running == g.Running && f.Fault == g.Fault && slices.Equal(f.Ports, g.Ports)
}

// Port returns what is known about a port of a service. A port that is not in Ports is unknown, or open if the node
// runs no firewalld.
func (f Firewall) Port(service string, port uint16) FirewallPort {
	for _, p := range f.Ports {
		if p.Port == port && p.Service == service {
			return p
		}
	}
	if f.Running {
		return FirewallPort{Service: service, Port: port}
	}
	return FirewallPort{Service: service, Port: port, Access: PortOpen}
}

// Obstacle describes a port that is not open.
func (p FirewallPort) Obstacle() string {
	if p.Access == PortLimited {
		return fmt.Sprintf("the firewall lets only some sources reach port %d (zone %s)", p.Port, p.Zone)
	}
	return fmt.Sprintf("the firewall blocks port %d (zone %s)", p.Port, p.Zone)
}

// Remedy says how to open the port.
func (p FirewallPort) Remedy() string {
	if p.Declared {
		return fmt.Sprintf(`"firewall-cmd --zone=%s --list-all" shows the rule that overrides open_ports`, p.Zone)
	}
	return fmt.Sprintf(`"haobox service set %s --open-port %d" opens it on all nodes`,
		shell.Word(strings.TrimPrefix(p.Service, "service:")), p.Port)
}

// Shortfall describes the blocked port as a reason why the node is not ready for the service.
func (p FirewallPort) Shortfall() Shortfall {
	return Shortfall{Service: p.Service, Resource: fmt.Sprint("tcp:", p.Port), Text: p.Obstacle() + "; " + p.Remedy()}
}
