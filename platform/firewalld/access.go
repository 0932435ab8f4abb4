// This file works out what firewalld does with a new connection: firewalld.zones(5), firewalld.richlanguage(5).

package firewalld

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Traffic describes connections to this machine.
type Traffic struct {
	Interface string
	// From holds the senders, and To is the address that they connect to.
	From netip.Prefix
	To   netip.Addr
	// Port is like "80/tcp".
	Port string
}

// Access says how much of some traffic gets through. The values are ordered, so that min and max can combine them.
type Access int

// Limited means that only some senders get through, or that it depends on something unknown, such as an ipset.
const (
	Closed Access = iota
	Limited
	Open
)

// share says how much of some traffic a condition matches. The values are ordered like those of Access.
type share int

const (
	none share = iota
	some
	all
)

// matching returns how much of a network lies in a source or destination. An ipset or a MAC address matches some.
func matching(text string, network netip.Prefix) share {
	p, err := netip.ParsePrefix(text)
	a, addrErr := netip.ParseAddr(text)
	if addrErr == nil { // A single address is a network of one.
		p, err = a.Prefix(a.BitLen())
	}
	switch {
	case err == nil && !p.Overlaps(network):
		return none
	case err == nil && p.Bits() <= network.Bits():
		return all
	}
	return some
}

// matchingSources returns how many of the senders are among the sources of a zone.
func (c *Conn) matchingSources(zone string, from netip.Prefix) (s share) {
	for _, source := range c.zones[zone]["sources"] {
		s = max(s, matching(source, from))
	}
	return s
}

// ZoneOf returns the zone that handles traffic. A zone whose sources hold all senders goes before the interface's.
func (c *Conn) ZoneOf(t Traffic) string {
	zone := c.defaultZone
	for _, name := range slices.Sorted(maps.Keys(c.zones)) {
		if c.matchingSources(name, t.From) == all {
			return name
		}
		if slices.Contains(c.zones[name]["interfaces"], t.Interface) {
			zone = name
		}
	}
	return zone
}

// Bans reports whether the senders of some traffic are sources of the zone drop or block.
func (c *Conn) Bans(t Traffic) bool {
	return max(c.matchingSources("drop", t.From), c.matchingSources("block", t.From)) == all
}

// Admits returns the zone that handles traffic, and how much gets through. scope selects the runtime or the permanent
// rules, but the interfaces and sources of the zones are always the present ones. It does not see direct rules,
// forwarded ports, or what a policy refuses.
func (c *Conn) Admits(scope Scope, t Traffic) (zone string, access Access) {
	zone = c.ZoneOf(t)
	access = c.accessThrough(scope, c.settings(scope, "Zone", zone), t)
	// A policy for traffic from that zone to this host may admit more.
	for name, p := range c.policies {
		enters := slices.Contains(p["ingress_zones"], zone) || slices.Contains(p["ingress_zones"], "ANY")
		applies := enters && slices.Contains(p["egress_zones"], "HOST")
		if access < Open && applies {
			access = max(access, c.accessThrough(scope, c.settings(scope, "Policy", name), t))
		}
	}
	// If the port is closed so far, another zone whose sources hold some of the senders may still let those in.
	for name := range c.zones {
		if access > Closed || c.matchingSources(name, t.From) != some {
			continue
		}
		// A zone that accepts everything from a few machines does not show that the port's clients get through.
		s := c.settings(scope, "Zone", name)
		if s.target != "ACCEPT" || t.From.IsSingleIP() {
			access = min(Limited, c.accessThrough(scope, s, t))
		}
	}
	return zone, access
}

// accessThrough applies one zone or policy. A rule that refuses only some senders leaves a port open.
func (c *Conn) accessThrough(scope Scope, s *settings, t Traffic) (access Access) {
	listed := c.lists(scope, s.ports, s.services, t.Port)
	for _, r := range s.rules {
		// A rich rule with a positive priority comes after the zone's ports and services, which have accepted already.
		if listed && r.priority > 0 {
			break
		}
		match := c.matchingRule(scope, r, t)
		switch {
		case match == all && r.has("accept"):
			return Open
		case match == some && r.has("accept"):
			access = Limited
		case match == all && r.refuses():
			return access
		}
	}
	if listed || s.target == "ACCEPT" {
		return Open
	}
	return access
}

// lists reports whether a port is among some ports, or those of some services.
func (c *Conn) lists(scope Scope, ports, services []string, port string) bool {
	text, protocol, _ := strings.Cut(port, "/")
	n, _ := strconv.Atoi(text)
	// An entry is like "80/tcp" or "80-81/tcp", or is a whole protocol. What is no number counts as 0.
	covers := func(entry string) bool {
		numbers, sameProtocol := strings.CutSuffix(entry, "/"+protocol)
		from, to, _ := strings.Cut(numbers, "-")
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(cmp.Or(to, from))
		inRange := sameProtocol && first <= n && n <= last
		return entry == protocol || inRange
	}
	return slices.ContainsFunc(ports, covers) || slices.ContainsFunc(services, func(name string) bool {
		return slices.ContainsFunc(c.settings(scope, "Service", name).ports, covers)
	})
}

// richRule is a rich rule as firewalld prints it.
type richRule struct {
	text     string
	priority int
	// values has keys such as "source", "source NOT" and "source address". Only the last kind has a value.
	values map[string]string
}

// parseRules parses rich rules, and sorts them in the order in which firewalld applies them. A rule is a sequence of
// elements, each followed by its attributes:
//
//	rule priority="-1" source NOT address="10.0.0.0/8" port port="80" protocol="tcp" reject
func parseRules(texts []string) (rules []richRule) {
	word := regexp.MustCompile(`([\w-]+)(="([^"]*)")?`)
	for _, text := range texts {
		r, element := richRule{text: text, values: map[string]string{}}, ""
		for _, m := range word.FindAllStringSubmatch(text, -1) {
			name, hasValue, value := m[1], m[2] != "", m[3]
			if !hasValue && name != "NOT" {
				element = name
				r.values[element] = ""
			} else {
				r.values[element+" "+name] = value
			}
		}
		r.priority, _ = strconv.Atoi(r.values["rule priority"]) // The default is 0.
		// A rule that refuses goes before the other rules of its priority.
		if r.refuses() {
			rules = slices.Insert(rules, 0, r)
		} else {
			rules = append(rules, r)
		}
	}
	slices.SortStableFunc(rules, func(a, b richRule) int { return cmp.Compare(a.priority, b.priority) })
	return rules
}

func (r richRule) has(key string) bool {
	_, found := r.values[key]
	return found
}

func (r richRule) refuses() bool { return r.has("reject") || r.has("drop") }

// port returns what the rule matches: a whole protocol, or ports like "80-81/tcp".
func (r richRule) port() string {
	return cmp.Or(r.values["protocol value"], r.values["port port"]+"/"+r.values["port protocol"])
}

// matchingAddress returns how much of a network the rule's "source" or "destination" matches.
func (r richRule) matchingAddress(element string, network netip.Prefix) share {
	if !r.has(element) {
		return all
	}
	s := matching(r.values[element+" address"], network)
	if r.has(element + " NOT") {
		return all - s // This swaps none and all, and leaves some.
	}
	return s
}

// matchingRule returns how much of some traffic a rich rule matches. A rule for an ICMP type or for a source port is
// taken to match none.
func (c *Conn) matchingRule(scope Scope, r richRule, t Traffic) share {
	namesPorts := r.has("port") || r.has("protocol") || r.has("service")
	switch {
	case r.has("rule family") && r.values["rule family"] != family(t.To), r.has("icmp-type"), r.has("source-port"):
		return none
	case namesPorts && !c.lists(scope, []string{r.port()}, strings.Fields(r.values["service name"]), t.Port):
		return none
	}
	return min(r.matchingAddress("source", t.From),
		r.matchingAddress("destination", netip.PrefixFrom(t.To, t.To.BitLen())))
}

func family(a netip.Addr) string {
	if a.Is6() {
		return "ipv6"
	}
	return "ipv4"
}
