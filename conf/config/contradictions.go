// This file finds the faults that the grammar cannot express: parts of a file that contradict each other.
//
// v.err and v.warn take the element, the attribute or "", and a message. v.add takes a severity too, and after the
// message what is allowed and what was found. The methods of xmldoc.Element and of reader accept a missing element. A
// resource.Set is the loaded <rm> section, and a resource.Node is one resource in it, and not a machine.

package config

import (
	"fmt"
	"net/netip"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// minQdiskToken is the shortest explicit token that qdiskd works with.
	minQdiskToken = 10 * time.Second
	// minTKO is the lowest tko without a warning. tko is how many cycles a node may miss before qdiskd evicts it.
	minTKO = 4
	// maxMethods and maxDevices are how many of each are used (fenced(8)).
	maxMethods = 8
	maxDevices = 8
)

// contradictions checks the parts of a file against each other.
func (v *validator) contradictions() {
	c := Decode(v.doc)
	v.doc.Root.Walk(v.controlCharacters)
	v.doc.Root.Walk(v.ineffective)
	v.nodes(c)
	v.votes(c)
	v.quorumDisk(c)
	v.qdevice(c)
	v.network(c)
	v.fencing(c)
	v.sharedMachines(c)
	v.fenceQdisk(c)
	v.fenceSBD(c)
	v.fenceIBMZ(c)
	v.alerts(c)
	v.metrics(c)
	v.namedSecrets(c)
	set := c.Set(v.opt.Rules.Clone())
	v.treeFaults(set)
	v.domains(c)
	v.groups(c, set)
	v.relations(c, set)
	v.addresses(set)
	v.timeExpressions(set)
	v.healthChecks(set)
	v.ocfParameters(set)
	v.eventTriggers()
	v.pitfalls(c, set)
}

// controlCharacters finds control characters in values, which XML allows as &#10; and the
// like. A fence agent reads lines, so that one in a node's name or in an argument
// would be the beginning of another argument.
func (v *validator) controlCharacters(e *xmldoc.Element) {
	for _, a := range e.Attrs {
		if !strings.ContainsFunc(a.Value, unicode.IsControl) {
			continue
		}
		switch e.Name {
		case "clusternode", "fencedevice", "device":
			v.add(finding.Bad, e, a.Name,
				"a line break or another control character: a fence agent would read what follows as another argument",
				"a single line of text", a.Value)
		default:
			v.add(finding.Warning, e, a.Name, "a line break or another control character", "", a.Value)
		}
	}
}

// forDuplicates calls dup for every element whose key was there before. It skips elements with an empty key.
func forDuplicates[T any](list []T, key func(T) string, dup func(again, first T)) {
	seen := make(map[string]T, len(list))
	for _, x := range list {
		k := key(x)
		if k == "" {
			continue
		}
		if first, ok := seen[k]; ok {
			dup(x, first)
			continue
		}
		seen[k] = x
	}
}

func (v *validator) nodes(c *Config) {
	forDuplicates(c.Nodes, func(n Node) string { return n.Name }, func(n, first Node) {
		v.err(n.Elem, "name", "node %s is already defined in line %d", n.Name, lineOf(first.Elem))
	})
	validID := func(n Node) string {
		if n.ID <= 0 {
			return "" // The check of the grammar has reported it.
		}
		return fmt.Sprint(n.ID)
	}
	forDuplicates(c.Nodes, validID, func(n, first Node) {
		v.err(n.Elem, "nodeid", "nodeid %d is already used by node %s in line %d",
			n.ID, first.Name, lineOf(first.Elem))
	})
	if nodes := c.Doc.Root.Child("clusternodes"); nodes != nil && len(c.Nodes) == 0 {
		v.warn(nodes, "", "no nodes are defined: nothing can join this cluster")
	}
	for _, n := range c.Nodes {
		if c.Quorumd != nil && n.ID > MaxDiskNode {
			v.err(n.Elem, "nodeid", "nodeid %d: with a quorum disk, IDs must be 1 to %d", n.ID, MaxDiskNode)
		}
	}
	for _, n := range c.Nodes {
		if strings.Contains(n.Name, " ") {
			v.err(n.Elem, "name",
				"a node name must be a host name without spaces: %q cannot be resolved, so no node could join",
				clip(n.Name))
		}
		if _, err := netip.ParseAddr(n.Address); err != nil && n.Address != "" {
			v.err(n.Elem, "address", "%q is not an IP address", clip(n.Address))
		}
		if first := c.Nodes[0]; links(n) != links(first) {
			v.err(n.Elem, "", "every node needs the same number of altname elements: %s has %d, %s has %d",
				first.Name, links(first)-1, n.Name, links(n)-1)
		}
		if a := n.AltName; a != nil && a.Name == n.Name {
			v.err(a.Elem, "name", "the second ring has the same name as the first")
		}
		if all := n.Elem.ChildrenNamed("altname"); len(all) > maxAltNames {
			v.err(all[maxAltNames], "",
				"node %s has %d altname elements: at most %d links are allowed, including its own name",
				n.Name, len(all), maxAltNames+1)
		}
	}
}

// links returns how many links of corosync a node has: its name and its altnames.
func links(n Node) int { return 1 + len(n.AltNames) }

func (v *validator) votes(c *Config) {
	cman := c.Doc.Root.Child("cman")
	if c.Cman.TwoNode {
		v.twoNode(c, cman)
	}
	survivorHasQuorum := c.Cman.TwoNode || c.Quorumd != nil || c.Qdevice != nil
	if len(c.Nodes) == 2 && !survivorHasQuorum {
		v.warn(c.Doc.Root, "", "two nodes without two_node and without a quorum disk: "+
			"when one fails the other loses quorum and everything stops")
	}
	all := c.NodeVotes() + c.DeviceVotes()
	want := c.Cman.ExpectedVotes
	counted := want != 0 && !c.Cman.TwoNode  // 0 means that it is not set.
	tooFew := want < all && c.Qdevice == nil // With a quorum device, v.qdevice judges that.
	switch {
	case counted && want > all:
		v.warn(cman, "expected_votes",
			"expected_votes is %d, but all nodes and the quorum disk have %d votes together: "+
				"it is never reached, and quorum is %d", want, all, c.Quorum(all))
	case counted && tooFew:
		v.warn(cman, "expected_votes",
			"expected_votes is %d, but all nodes and the quorum disk have %d votes together: "+
				"both sides of a split could have quorum", want, all)
	}
	usesDefault := want == 0 && !c.Cman.TwoNode
	diskVotes := c.Quorumd != nil && c.DeviceVotes() > 0
	if usesDefault && diskVotes {
		v.warn(c.Quorumd.Elem, "",
			"expected_votes is not set: the default counts only the nodes (%d), "+
				"without the %d votes of the quorum disk", c.NodeVotes(), c.DeviceVotes())
	}
}

func (v *validator) twoNode(c *Config, cman *xmldoc.Element) {
	if len(c.Nodes) != 2 {
		v.err(cman, "two_node", "two_node requires 2 nodes, but this file has %d", len(c.Nodes))
	}
	for _, n := range c.Nodes {
		if n.Votes != 1 {
			v.err(n.Elem, "votes", "two_node is set, but the node has %d votes instead of 1", n.Votes)
		}
	}
	if c.Quorumd != nil {
		v.err(cman, "two_node", "two_node is set together with a quorum disk: a single vote would give quorum "+
			"regardless of the disk; remove it and set expected_votes to %d", c.NodeVotes()+c.DeviceVotes())
	}
	if c.Cman.ExpectedVotes > 1 {
		v.warn(cman, "expected_votes", "expected_votes should be 1 with two_node")
	}
}

func (v *validator) quorumDisk(c *Config) {
	q := c.Quorumd
	if q == nil {
		return
	}
	if q.Device == "" && q.Label == "" {
		v.err(q.Elem, "", "the quorum disk has neither label nor device")
	}
	if q.Device != "" && q.Label != "" {
		v.warn(q.Elem, "device", "device is ignored, because label is set")
	}
	if q.VotesAuto {
		for _, n := range c.Nodes {
			if n.Votes != 1 {
				v.err(n.Elem, "votes",
					"the node has %d votes, so the votes of the quorum disk cannot be determined: "+
						"set votes of quorumd, or one vote for every node", n.Votes)
			}
		}
	}
	v.quorumDiskTimes(c)
	v.watchdog(c)
	hs := q.Elem.ChildrenNamed("heuristic")
	if len(hs) > maxHeuristics {
		v.warn(hs[maxHeuristics], "", "%d heuristics: only the first %d are used", len(hs), maxHeuristics)
	}
	total := 0
	for _, h := range q.Heuristics {
		total += h.Score
	}
	total = max(total, 1) // Without heuristics, a node has a score of 1.
	if q.MinScore > total {
		v.warn(q.Elem, "min_score", "a score of %d can never be reached: all heuristics together give %d",
			q.MinScore, total)
	}
	// The file asks for master_wins, but Decode has turned it off.
	if (reader{q.Elem}).flag("master_wins", false) && !q.MasterWins {
		v.warn(q.Elem, "master_wins", "master_wins has no effect with heuristics or more than two nodes")
	}
}

func (v *validator) quorumDiskTimes(c *Config) {
	q := c.Quorumd
	if c.Totem.TokenSet && c.Totem.Token < minQdiskToken {
		v.warn(c.Doc.Root.Child("totem"), "token",
			"a token of %d ms is too short for a quorum disk: qdiskd refuses less than %d ms",
			c.Totem.Token.Milliseconds(), minQdiskToken.Milliseconds())
	}
	if r := q.MasterRecovery(); r >= c.Totem.Token {
		v.warn(q.Elem, "", "the quorum disk is too slow for the token: "+
			"interval x (tko + master_wait + upgrade_wait) is %d ms, the token %d ms; set the token to at least %d ms",
			r.Milliseconds(), c.Totem.Token.Milliseconds(), (r + q.Interval).Milliseconds())
	}
	cman, cycle := c.Doc.Root.Child("cman"), q.Interval*time.Duration(q.TKO)
	if cman.Has("quorum_dev_poll") && c.Cman.QuorumDevPoll < cycle {
		v.warn(cman, "quorum_dev_poll", "%d ms is too short: qdiskd refuses less than interval x tko, which is %d ms",
			c.Cman.QuorumDevPoll.Milliseconds(), cycle.Milliseconds())
	}
	if q.TKO < minTKO {
		v.warn(q.Elem, "tko", "a tko of %d is too low: a short delay of the disk evicts a node", q.TKO)
	}
}

func (v *validator) watchdog(c *Config) {
	q := c.Quorumd
	switch least, ring := MinWatchdog(q.Interval, q.TKO), ringRecovery(c.Totem, q); {
	case q.WatchdogTimeout < least:
		v.err(q.Elem, "watchdog_timeout", "a timeout of %v would reset healthy nodes: qdiskd refuses less than %v",
			phrase.Duration(q.WatchdogTimeout), phrase.Duration(least))
	case q.WatchdogTimeout < ring:
		v.warn(q.Elem, "watchdog_timeout",
			"a new membership takes up to %v: without the disk, all nodes may be reset meanwhile",
			phrase.Duration(ring))
	}
	if q.Watchdog == "" {
		if q.Elem.Has("watchdog_timeout") {
			v.warn(q.Elem, "watchdog_timeout",
				`this timeout has no effect without a watchdog: add watchdog="/dev/watchdog"`)
		}
		return
	}
	switch {
	case !strings.HasPrefix(q.Watchdog, "/dev/"):
		v.err(q.Elem, "watchdog", "%q is not the path of a device, such as /dev/watchdog", q.Watchdog)
	case q.MaxErrorCycles > 0:
		v.warn(q.Elem, "max_error_cycles",
			"max_error_cycles has no effect with a watchdog: qdiskd must keep running to feed it")
	}
}

func (v *validator) network(c *Config) {
	cman := c.Doc.Root.Child("cman")
	if c.Cman.Transport == "rdma" {
		v.err(cman, "transport", "corosync 3 has no transport rdma: remove it")
	}
	broadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	addr := map[string]netip.Addr{}
	for _, name := range []string{"multicast", "altmulticast"} {
		e := cman.Child(name)
		if e.Get("addr") == "" {
			continue
		}
		a, err := netip.ParseAddr(e.Get("addr"))
		switch {
		case err != nil:
			v.add(finding.Bad, e, "addr", "not an IP address", "a multicast address", e.Get("addr"))
		case !a.IsMulticast() && a != broadcast:
			v.add(finding.Bad, e, "addr", "not a multicast address", "224.0.0.0 to 239.255.255.255, or ff00::/8",
				e.Get("addr"))
		default:
			addr[name] = a
		}
	}
	port := c.Cman.Port
	alt := reader{cman.Child("altmulticast")}.num("port", defaultPort)
	a, ok := addr["altmulticast"]
	sameAddress := ok && a == addr["multicast"]
	adjacentPorts := alt >= port-1 && alt <= port+1 // A ring also uses the port below its own.
	if sameAddress && adjacentPorts {
		v.err(cman.Child("altmulticast"), "addr", "both rings use %v with adjacent ports", a)
	}
}

func (v *validator) fencing(c *Config) {
	used := map[string]bool{}
	for _, n := range c.Nodes {
		v.nodeFencing(c, n, used)
	}
	for _, fd := range c.FenceDevices {
		if fd.Name != "" && !used[fd.Name] {
			v.warn(fd.Elem, "", "fence device %s is not used by any node", fd.Name)
		}
		// Under its name for Pacemaker, our agent would be treated as a foreign one, without our checks of the device.
		if usual := UsualAgentName(fd.Agent); usual != fd.Agent {
			v.err(fd.Elem, "agent", "%s is a name for Pacemaker; use %s, which is the same agent here",
				fd.Agent, usual)
		}
		canLookUp := fd.Agent != "" && v.opt.HasAgent != nil
		if canLookUp && !v.opt.HasAgent(fd.Agent) {
			v.warn(fd.Elem, "agent", "the fence agent %s is not installed here", fd.Agent)
		}
	}
	fd := c.Doc.Root.Child("fence_daemon")
	if c.FenceDaemon.CleanStart {
		v.warn(fd, "clean_start",
			"clean_start: nodes that are absent at startup are treated as off without fencing")
	}
	for _, name := range []string{"post_join_delay", "post_fail_delay", "override_time"} {
		if (reader{fd}).num(name, 0) < 0 {
			v.warn(fd, name, "a negative number is ignored in the file; -1 works only on the command line")
		}
	}
}

// nodeFencing checks the fence methods of a node, and adds their devices to used.
func (v *validator) nodeFencing(c *Config, n Node, used map[string]bool) {
	if len(n.Methods) == 0 {
		v.warn(n.Elem, "",
			"no fence method for node %s: when it fails, its services do not start elsewhere until an administrator "+
				"confirms that it is off", n.Name)
	}
	if len(n.Methods) > maxMethods {
		v.warn(n.Methods[maxMethods].Elem, "", "%d methods: only the first %d are used", len(n.Methods), maxMethods)
	}
	if split := c.SplitGuests(n); split != nil {
		v.warn(n.Methods[0].Elem, "",
			"the fence devices %s fence one z/VM guest at different addresses: a member of an SSI cluster reports a "+
				"guest as off while it is running on another member; define one fence device with the addresses of "+
				"all members in ipaddr, separated by commas", strings.Join(split, ", "))
	}
	forDuplicates(n.Methods, func(m Method) string { return m.Name }, func(m, first Method) {
		v.err(m.Elem, "name", "method %s of node %s is already defined in line %d: "+
			"the first is used twice and this one never", m.Name, n.Name, lineOf(first.Elem))
	})
	for _, m := range n.Methods {
		if len(m.Devices) == 0 {
			v.warn(m.Elem, "", "a method without a device never succeeds")
		}
		v.deviceList(c, n, m.Devices, used)
	}
	v.deviceList(c, n, n.Unfence, used)
	for _, d := range n.Unfence {
		if a := d.Elem.Get("action"); a != "on" && a != "enable" {
			v.warn(d.Elem, "action", "unfencing without action=\"on\": the agent's default turns the node off")
		}
	}
}

func (v *validator) deviceList(c *Config, n Node, list []Device, used map[string]bool) {
	if len(list) > maxDevices {
		v.warn(list[maxDevices].Elem, "", "%d devices: only the first %d are used", len(list), maxDevices)
	}
	for _, d := range list {
		used[d.Name] = true
		fd := c.FenceDevice(d.Name)
		if fd == nil {
			continue // v.references reports the unknown name.
		}
		if size := len(FenceArgs(d, *fd, n.Name)); size > MaxFenceArgs {
			v.err(d.Elem, "", "the arguments for the agent are %d bytes long, but the limit is %d", size, MaxFenceArgs)
		}
	}
}

// treeFaults reports what loading the resources leaves out.
func (v *validator) treeFaults(set *resource.Set) {
	for _, f := range set.Faults {
		typ := f.Rule.Type
		switch f.Kind {
		case resource.FaultMissing:
			// The grammar has reported the missing attribute. For a service, there is a further consequence.
			if f.Elem.Parent != nil && f.Elem.Parent.Name == "rm" {
				v.err(f.Elem, "", "this %s cannot be loaded, nor can any that follow it in the file", typ)
			}
		case resource.FaultCollision:
			if typ == "promote" {
				v.secondPromote(f.Elem, FullName(f.Value, isNone), f.Other.Elem) // A bare name gets "service:".
				continue
			}
			v.err(f.Elem, f.Attr, "%s %q is already used in line %d, so this %s resource is ignored",
				f.Attr, clip(f.Value), lineOf(f.Other.Elem), typ)
		case resource.FaultDangling:
			v.err(f.Elem, f.Attr, "reference to %s %q, which is not among the resources", typ, clip(f.Value))
		case resource.FaultInlineRef:
			v.err(f.Elem, f.Attr, "reference to %s %q, which is defined inside a service (line %d); "+
				"only those in resources can be shared", typ, clip(f.Value), lineOf(f.Other.Elem))
		case resource.FaultMaxRefs:
			v.err(f.Elem, f.Attr, "%s %q is used more than %s: this use is ignored",
				typ, clip(f.Value), times(f.Rule.MaxInstances))
		case resource.FaultLost:
			v.err(f.Elem, "", "this %s is ignored because of the previous error", typ)
			v.markIgnored() // This error keeps no service from running.
		case resource.FaultForbidden:
			v.warn(f.Elem, "", "a %s cannot be used inside a %s, and is ignored", typ, f.Elem.Parent.Name)
		}
	}
	for _, top := range set.Tree {
		top.All(func(n *resource.Node) {
			for _, a := range n.Elem.Attrs {
				if n.Elem.Has("ref") && n.Resource.Rule.Param(a.Name) != nil {
					v.warn(n.Elem, a.Name, "%s is ignored when ref is set", a.Name)
				}
			}
		})
	}
}

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}

func (v *validator) domains(c *Config) {
	list := c.Doc.Root.Child("rm").Child("failoverdomains").ChildrenNamed("failoverdomain")
	forDuplicates(list, func(e *xmldoc.Element) string { return strings.ToLower(e.Get("name")) },
		func(e, first *xmldoc.Element) {
			v.err(e, "name",
				"failover domain %s is already defined in line %d: this one and all that follow are ignored",
				clip(e.Get("name")), lineOf(first))
		})
	for _, e := range list {
		members := e.ChildrenNamed("failoverdomainnode")
		forDuplicates(members, func(m *xmldoc.Element) string { return strings.ToLower(m.Get("name")) },
			func(m, first *xmldoc.Element) {
				v.err(m, "name",
					"node %s is already in this domain, in line %d: this one and all that follow are ignored",
					clip(m.Get("name")), lineOf(first))
			})
		for _, m := range members {
			if name := m.Get("name"); name != "" && c.Node(name) == nil {
				v.err(m, "name", "node %q is not in clusternodes", clip(name))
			}
			if m.Has("priority") && !(reader{e}).flag("ordered", false) {
				v.warn(m, "priority", "the priority is not used: the domain is not ordered")
			}
		}
	}
}

// groups checks the services and virtual machines themselves.
func (v *validator) groups(c *Config, set *resource.Set) {
	for _, n := range set.Tree {
		if len(n.ID()) > resource.RGNameMax {
			v.err(n.Elem, "name", "the name %s is longer than %d bytes, including its type",
				clip(n.ID()), resource.RGNameMax)
		}
		s := n.Service()
		if s.Domain != "" {
			v.domainHasNode(c, set, n, s.Domain)
		}
		v.choice(n.Elem, resource.AttrRecovery, "recovery policy", n.Get(resource.AttrRecovery))
		v.choice(n.Elem, resource.AttrDependMode, "dependency mode", n.Get(resource.AttrDependMode))
		n.All(func(x *resource.Node) { v.choice(x.Elem, "__recovery", "recovery policy", x.Elem.Get("__recovery")) })
		if word := n.Get(resource.AttrExclusive); s.Exclusive == 0 && resource.IsYes(word) {
			v.add(finding.Warning, n.Elem, resource.AttrExclusive, "the service is not exclusive with this value",
				"yes, or a positive integer", word)
		}
		if n.Resource.Rule.Type == "service" && len(n.Children) == 0 {
			v.warn(n.Elem, "", "service %s has no resources, so it never fails", n.Resource.Name())
		}
		v.serversHaveAddress(n)
	}
}

// serversHaveAddress warns of each server that listens on the addresses of its service, if the service top has none.
func (v *validator) serversHaveAddress(top *resource.Node) {
	hasAddress := false // The agents take the addresses at any level of the service.
	top.All(func(x *resource.Node) { hasAddress = hasAddress || x.Resource.Rule.Type == "ip" })
	if hasAddress {
		return
	}
	top.All(func(x *resource.Node) {
		if x.Traits().RequiresAddress && x.Parent != nil {
			v.warn(x.Elem, "", "%s listens on the addresses of its service, which has no ip resource",
				x.Resource.Rule.Type)
		}
	})
}

// domainHasNode checks that some node can run the group.
func (v *validator) domainHasNode(c *Config, set *resource.Set, n *resource.Node, name string) {
	d := set.Domain(name)
	if d == nil {
		v.err(n.Elem, "domain", "failover domain %q does not exist", clip(name))
		return
	}
	for _, m := range d.Nodes {
		if c.Node(m.Name) != nil {
			return
		}
	}
	if d.Restricted {
		v.warn(n.Elem, "domain", "restricted failover domain %s has no node of this cluster: %s can never run",
			d.Name, n.ID())
	} else {
		v.warn(n.Elem, "domain", "failover domain %s has no node of this cluster: it has no effect", d.Name)
	}
}

// addresses finds virtual addresses that are there twice: the same text is a
// collision already, "10.0.0.1" and "10.0.0.1/24" are not.
func (v *validator) addresses(set *resource.Set) {
	seen := map[netip.Addr]*resource.Resource{}
	for _, r := range resourcesOf(set, "ip") {
		text := r.Value("address")
		a, ok := parseAddr(text)
		_, bits, hasBits := strings.Cut(text, "/")
		switch _, err := netip.ParsePrefix(text); {
		case !ok:
			v.add(finding.Bad, r.Elem, "address", "not an IP address", "an IPv4 or IPv6 address, with /length",
				text)
		case hasBits && err != nil:
			v.add(finding.Bad, r.Elem, "address", "the prefix length is wrong",
				fmt.Sprintf("0 to %d", a.BitLen()),
				bits)
		case seen[a] != nil:
			v.warn(r.Elem, "address", "address %v is already used in line %d: two services cannot share it",
				a, lineOf(seen[a].Elem))
		default:
			seen[a] = r
		}
	}
}

// choice checks an attribute that has a fixed set of values. A name with the prefix "__" applies to a subtree, and has
// the same values as the one without.
func (v *validator) choice(e *xmldoc.Element, attr, what, value string) {
	kind := strings.TrimPrefix(attr, "__")
	treatedAs, legal := resource.Choose(kind, value)
	if !legal {
		v.add(finding.Warning, e, attr, "unknown "+what+": it is treated as "+treatedAs,
			strings.Join(resource.Choices(kind), ", "),
			value)
	}
}

// timeExpressions checks durations such as "1h30m", and that a limit on failures or restarts comes with its window.
func (v *validator) timeExpressions(set *resource.Set) {
	check := func(e *xmldoc.Element, attr string) {
		if text := e.Get(attr); strings.Trim(text, "0123456789smhdwySMHDWY ") != "" {
			v.add(finding.Warning, e, attr, "invalid duration: the invalid part is treated as 0",
				"numbers with the units s, m, h, d, w, y", text)
		}
	}
	for _, n := range set.Tree {
		check(n.Elem, "restart_expire_time")
		check(n.Elem, resource.AttrStopTimeout)
		n.All(func(x *resource.Node) {
			check(x.Elem, "__failure_expire_time")
			check(x.Elem, "__restart_expire_time")
			pair := func(number, window string) {
				if x.Elem.Has(number) != x.Elem.Has(window) {
					v.warn(x.Elem, "", "%s and %s must be set together: one of them is missing", number, window)
				}
			}
			pair("__max_failures", "__failure_expire_time")
			pair("__max_restarts", "__restart_expire_time")
			if x.Elem.Has("__independent_subtree") && x.Parent == nil {
				v.warn(x.Elem, "__independent_subtree", "__independent_subtree has no effect at the top level")
			}
		})
	}
	for _, r := range set.Resources {
		for _, a := range r.Elem.ChildrenNamed("action") {
			check(a, "timeout")
			check(a, "interval")
		}
	}
}

func (v *validator) eventTriggers() {
	for _, e := range v.doc.Root.Child("rm").Child("events").ChildrenNamed("event") {
		if c := e.Get("class"); c == "config" || c == "reconfig" {
			v.warn(e, "class", "events of class %s are never delivered, so the event is ignored", c)
		}
		if e.Get("file") == "" && strings.TrimSpace(e.Text()) == "" {
			v.err(e, "", "event %s has neither a file nor a script", clip(e.Get("name")))
		}
	}
}
