package resource

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// AttrOpenPorts lists the ports of a service that its nodes open in firewalld.
const AttrOpenPorts = "open_ports"

// PortRange is one word of AttrOpenPorts.
type PortRange struct {
	First, Last uint16
	// Protocol is "tcp" or "udp".
	Protocol string
}

// String returns a text such as "80/tcp" or "6000-6009/udp".
func (r PortRange) String() string {
	if r.First == r.Last {
		return fmt.Sprintf("%d/%s", r.First, r.Protocol)
	}
	return fmt.Sprintf("%d-%d/%s", r.First, r.Last, r.Protocol)
}

// ParsePorts reads a list such as "80,443 6000-6009/udp". With an error it still returns the good words.
func ParsePorts(value string) (all []PortRange, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(value, ",", " ")) {
		numbers, protocol, _ := strings.Cut(word, "/")
		from, to, isRange := strings.Cut(numbers, "-")
		if !isRange {
			to = from
		}
		first, badFirst := strconv.ParseUint(from, 10, 16)
		last, badLast := strconv.ParseUint(to, 10, 16)
		protocol = cmp.Or(protocol, "tcp")
		areNumbers := badFirst == nil && badLast == nil
		ascends := 0 < first && first <= last
		validRange := areNumbers && ascends
		knownProtocol := protocol == "tcp" || protocol == "udp"
		if !validRange || !knownProtocol {
			err = fmt.Errorf("%.20q is not a port; write a list such as 80,443,53/udp,6000-6009", word)
			continue
		}
		all = append(all, PortRange{uint16(first), uint16(last), protocol})
	}
	return all, err
}

// OpenPorts returns the valid ranges in AttrOpenPorts. n must be the top of a resource tree, which is a service.
func (n *Node) OpenPorts() []PortRange {
	all, _ := ParsePorts(n.Get(AttrOpenPorts)) // The validator of cluster.conf reports the error.
	return all
}

// OpensPort reports whether a TCP port is among OpenPorts.
func (n *Node) OpensPort(port uint16) bool {
	return slices.ContainsFunc(n.OpenPorts(), func(r PortRange) bool {
		inRange := r.First <= port && port <= r.Last
		return r.Protocol == "tcp" && inRange
	})
}
