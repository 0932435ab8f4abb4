// Package firewalld asks firewalld what it lets in, and opens and closes ports: firewalld.dbus(5). It never reloads
// firewalld, because that would drop the runtime rules of others.
//
//	c, err := firewalld.Connect(ctx)
//	zone, access := c.Admits(firewalld.Runtime, traffic)
//	c.Add(firewalld.Rule{Zone: zone, Priority: 7, Port: "80/tcp"})
//	err = c.Err()
package firewalld

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// object is the D-Bus path of firewalld's runtime configuration. That of the permanent one is below it.
const object = "/org/fedoraproject/FirewallD1"

// ErrNotRunning means that firewalld is not installed or not running.
var ErrNotRunning = errors.New("firewalld is not running")

// Scope is one of firewalld's two configurations.
type Scope int

// Runtime is active now. Permanent replaces it at the next reload or boot.
const (
	Runtime Scope = iota
	Permanent
)

// Conn is for one short piece of work in one goroutine, because it remembers what it has read. After the first error
// its methods do nothing and their results mean nothing, so the caller must check Err.
type Conn struct {
	// bus calls a D-Bus method of the object with the path at. It stores the reply in out, unless that is nil.
	bus func(at, method string, out any, args ...any) error
	err error

	defaultZone string
	// zones and policies are the active ones. Each has lists such as "interfaces", "sources" or "ingress_zones".
	zones, policies map[string]map[string][]string
	cache           map[subject]*settings
}

// subject names a "Zone", a "Policy" or a "Service".
type subject struct {
	scope      Scope
	kind, name string
}

// settings are what a subject lets in.
type settings struct {
	// target is the default action of a zone or policy, for traffic that nothing else matches.
	target string
	// ports are like "80-81/tcp", or the name of a whole protocol.
	ports    []string
	services []string
	// rules are sorted as firewalld applies them.
	rules []richRule
}

func newConn(bus func(at, method string, out any, args ...any) error) (*Conn, error) {
	c := &Conn{bus: bus, cache: map[subject]*settings{}}
	c.call(object, "getDefaultZone", &c.defaultZone)
	c.call(object, "zone.getActiveZones", &c.zones)
	c.call(object, "policy.getActivePolicies", &c.policies)
	return c, c.err
}

// Err returns the first error.
func (c *Conn) Err() error { return c.err }

// harmless are the errors for a change that was made before, and for a subject that only the other scope has. The
// call then has no effect: such a subject has empty settings, and a change to it is skipped. So a caller that must
// know that a port is open asks Admits after Add.
var harmless = []string{"ALREADY_ENABLED", "NOT_ENABLED", "INVALID_SERVICE", "INVALID_ZONE", "INVALID_POLICY"}

// call calls a method of the object at, and records the first error in c.err. It does nothing if at is "", which saved
// returns for a subject that does not exist.
func (c *Conn) call(at, method string, out any, args ...any) {
	if c.err != nil || at == "" {
		return
	}
	err := c.bus(at, method, out, args...)
	if err != nil && !slices.ContainsFunc(harmless, func(s string) bool { return strings.Contains(err.Error(), s) }) {
		c.err = err
	}
}

// saved returns the object of a subject in the permanent configuration, or "".
func (c *Conn) saved(kind, name string) (at string) {
	c.call(object+"/config", "config.get"+kind+"ByName", &at, name)
	return at
}

// getters has the method that returns the settings of each kind of subject, by scope.
var getters = map[string][2]string{
	"Zone":    {"zone.getZoneSettings2", "config.zone.getSettings2"},
	"Policy":  {"policy.getPolicySettings", "config.policy.getSettings"},
	"Service": {"getServiceSettings2", "config.service.getSettings2"},
}

// settings returns what a subject lets in. The result is cached, and never nil.
func (c *Conn) settings(scope Scope, kind, name string) *settings {
	key := subject{scope, kind, name}
	if s := c.cache[key]; s != nil {
		return s
	}
	var raw map[string]any
	if scope == Runtime {
		c.call(object, getters[kind][scope], &raw, name)
	} else {
		c.call(c.saved(kind, name), getters[kind][scope], &raw)
	}
	list := func(key string) []string {
		words, _ := raw[key].([]string) // An empty list may be left out.
		return words
	}
	s := &settings{
		ports: list("protocols"), services: list("services"),
		rules: parseRules(append(list("rules_str"), list("rich_rules")...)),
	}
	c.cache[key] = s // A cycle of includes ends here.
	s.target, _ = raw["target"].(string)
	pairs, _ := raw["ports"].([][]any)
	// Each pair is a port and a protocol. Without a port, it stands for the whole protocol.
	for _, pair := range pairs {
		s.ports = append(s.ports, strings.TrimPrefix(fmt.Sprintf("%v/%v", pair...), "/"))
	}
	for _, included := range list("includes") {
		s.ports = append(s.ports, c.settings(scope, kind, included).ports...)
	}
	return s
}

// change calls a method that adds something to a zone, or removes it.
func (c *Conn) change(scope Scope, zone, method string, args ...any) {
	delete(c.cache, subject{scope, "Zone", zone})
	if scope == Permanent {
		c.call(c.saved("Zone", zone), "config.zone."+method, nil, args...)
		return
	}
	if strings.HasPrefix(method, "add") {
		args = append(args, int32(0)) // It has no timeout.
	}
	c.call(object, "zone."+method, nil, append([]any{zone}, args...)...)
}

// AddService adds a service to a zone in both scopes, and those ports ("5405/udp") that it does not cover. The runtime
// configuration does not know a service that was installed after the last reload.
func (c *Conn) AddService(zone, service string, ports []string) {
	for _, scope := range []Scope{Runtime, Permanent} {
		c.change(scope, zone, "addService", service)
		for _, p := range ports {
			coveredByService := c.lists(scope, nil, []string{service}, p)
			if !coveredByService {
				number, protocol, _ := strings.Cut(p, "/")
				c.change(scope, zone, "addPort", number, protocol)
			}
		}
	}
}

// Rule is a rich rule that opens a port.
type Rule struct {
	Zone string
	// Priority is above 0, so that the zone's ordinary rules go first. It also shows whose rule this is.
	Priority int
	// To is the destination, or the zero value for any.
	To netip.Addr
	// Port is like "80/tcp" or "5404-5405/udp".
	Port string
}

// String returns the rule as firewalld prints it.
func (r Rule) String() string {
	to := ""
	if r.To.IsValid() {
		to = fmt.Sprintf(" family=%q destination address=%q", family(r.To), r.To.WithZone(""))
	}
	port, protocol, _ := strings.Cut(r.Port, "/")
	return fmt.Sprintf(`rule priority="%d"%s port port=%q protocol=%q accept`, r.Priority, to, port, protocol)
}

// Add adds rules to both scopes. It returns those that the runtime configuration lacked.
func (c *Conn) Add(rules ...Rule) (added []Rule) {
	for _, scope := range []Scope{Runtime, Permanent} {
		for _, r := range rules {
			text := r.String()
			same := func(x richRule) bool { return x.text == text }
			if slices.ContainsFunc(c.settings(scope, "Zone", r.Zone).rules, same) {
				continue
			}
			c.change(scope, r.Zone, "addRichRule", text)
			if scope == Runtime && c.err == nil {
				added = append(added, r)
			}
		}
	}
	return added
}

// Prune removes each Rule with a priority from all zones in both scopes, except those in keep. It returns those that
// the runtime configuration had.
func (c *Conn) Prune(priority int, keep []Rule) (removed []Rule) {
	return c.Remove(priority, func(r Rule) bool { return !slices.Contains(keep, r) })
}

// Remove is like Prune, but removes only the rules for which unwanted returns true.
func (c *Conn) Remove(priority int, unwanted func(Rule) bool) (removed []Rule) {
	var zones [2][]string
	c.call(object, "zone.getZones", &zones[Runtime])
	c.call(object+"/config", "config.getZoneNames", &zones[Permanent])
	for _, scope := range []Scope{Permanent, Runtime} { // In this order, a reload in between restores no rule.
		for _, zone := range zones[scope] {
			for _, x := range c.settings(scope, "Zone", zone).rules {
				to, _ := netip.ParseAddr(x.values["destination address"]) // Without one, it is the zero Addr.
				r := Rule{Zone: zone, Priority: priority, To: to, Port: x.port()}
				// A rule is one of ours only if Rule.String gives the same text, with this priority.
				if x.text != r.String() || !unwanted(r) {
					continue
				}
				c.change(scope, zone, "removeRichRule", x.text)
				if scope == Runtime && c.err == nil {
					removed = append(removed, r)
				}
			}
		}
	}
	return removed
}
