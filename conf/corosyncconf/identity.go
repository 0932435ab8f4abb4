// This file checks that the running corosync describes the same cluster as cluster.conf. The two can differ if
// corosync.conf was written by hand, or is left over from another cluster. A "grave" difference always keeps the
// daemons from working, because they could fence the wrong machine. A minor one can occur while the cluster changes.

package corosyncconf

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Identity says which cluster a corosync belongs to. All daemons name nodes by corosync's ids,
// so with other ids than in cluster.conf they would fence the wrong machine.
type Identity struct {
	// Cluster is totem.cluster_name. corosync also runs without one.
	Cluster string
	Nodes   []Node
}

// Node is an entry of corosync's nodelist.
type Node struct {
	ID int
	// Name is "" if the entry has none.
	Name string
	// Links are the values of ring0_addr, ring1_addr and so on: names or addresses.
	Links []string
	// Member is true while the node is in the membership.
	Member bool
}

// Set takes a key of the entry. It ignores keys that do not identify the node.
func (n *Node) Set(key, value string) {
	switch {
	case key == "nodeid":
		id, _ := strconv.ParseUint(value, 10, 32) // no node of cluster.conf has the id 0
		n.ID = int(id)
	case key == "name":
		n.Name = value
	case strings.HasPrefix(key, "ring") && strings.HasSuffix(key, "_addr"):
		n.Links = append(n.Links, value)
	}
}

func (n Node) String() string { return cmp.Or(n.Name, strings.Join(n.Links, "/")) }

// IdentityOf reads the identity from a corosync.conf(5).
func IdentityOf(conf []byte) (id Identity) {
	Walk(conf, func(section string) {
		if section == "nodelist.node" {
			id.Nodes = append(id.Nodes, Node{})
		}
	}, func(section, key, value string) {
		switch {
		case section == "totem" && key == "cluster_name":
			id.Cluster = value
		case section == "nodelist.node":
			id.Nodes[len(id.Nodes)-1].Set(key, value)
		}
	})
	return id
}

// Sample reports whether this is the cluster that Debian and Ubuntu start when corosync is
// installed. Ubuntu leaves out the name of the node.
func (id Identity) Sample() bool {
	if id.Cluster != "debian" || len(id.Nodes) != 1 {
		return false
	}
	n := id.Nodes[0]
	hasSampleName := n.Name == "node1" || n.Name == ""
	return n.ID == 1 && hasSampleName && slices.Equal(n.Links, []string{"127.0.0.1"})
}

// Foreign reports whether a corosync.conf describes somebody's cluster and was not made from
// cluster.conf. Only "cman_tool join" replaces such a file.
func Foreign(conf []byte) bool {
	id := IdentityOf(conf)
	isCluster := len(id.Nodes) > 0 && !id.Sample()
	return isCluster && !Ours(conf)
}

// Difference is a point in which corosync and cluster.conf disagree.
type Difference struct {
	Text string
	// Grave is true if no change of a running cluster leads through this difference: the
	// cluster has another name, or a member would be taken for another machine.
	Grave bool
}

// Compare returns the differences between a corosync and cluster.conf, the grave ones first.
// It calls resolve at most once, and not at all if corosync has the very names of cluster.conf
// as its addresses. resolve leaves out the names that it gets no answer for.
func Compare(id Identity, conf *config.Config, resolve func(names []string) map[string][]netip.Addr) []Difference {
	c := &comparison{conf: conf, named: map[int]bool{}}
	if names := c.toResolve(id); len(names) > 0 {
		c.found = resolve(names)
	}
	if id.Cluster != "" && id.Cluster != conf.Name {
		c.differ(graveDifference, "the cluster is called %s in corosync and %s in cluster.conf", id.Cluster, conf.Name)
	}
	for _, n := range id.Nodes {
		c.node(n)
	}
	for _, n := range conf.Nodes {
		if !c.named[n.ID] {
			c.differ(minorDifference, "node %s (id %d) is only in cluster.conf", n.Name, n.ID)
		}
	}
	return append(c.grave, c.others...)
}

// comparison is one call of Compare.
type comparison struct {
	conf *config.Config
	// found has the addresses of the names that were resolved.
	found map[string][]netip.Addr
	// named has the node IDs that an entry of corosync's nodelist accounts for.
	named         map[int]bool
	grave, others []Difference
}

// These are the values of Difference.Grave.
const (
	graveDifference = true
	minorDifference = false
)

// differ records a difference.
func (c *comparison) differ(grave bool, format string, args ...any) {
	list := &c.others
	if grave {
		list = &c.grave
	}
	*list = append(*list, Difference{fmt.Sprintf(format, args...), grave})
}

// RingNames returns the name or address of a node on each ring. n may be nil.
func RingNames(n *config.Node) (out []string) {
	if n == nil {
		return nil
	}
	out = append(out, n.Host())
	for _, e := range altnames(*n) {
		out = append(out, e.Get("name"))
	}
	return out
}

// toResolve returns the names whose addresses the comparison needs. There are none if each link in corosync is spelled
// as in cluster.conf. Otherwise a link could belong to any node, so the names of all nodes are needed too.
func (c *comparison) toResolve(id Identity) (names []string) {
	for _, n := range id.Nodes {
		own := RingNames(c.conf.NodeByID(n.ID))
		needsNoLookUp := func(link string) bool { return own == nil || slices.Contains(own, link) }
		names = append(names, slices.DeleteFunc(slices.Clone(n.Links), needsNoLookUp)...)
	}
	if len(names) == 0 {
		return nil
	}
	for i := range c.conf.Nodes {
		names = append(names, RingNames(&c.conf.Nodes[i])...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, err := netip.ParseAddr(name)
		return err == nil
	})
}

// addresses returns what a name or an address stands for; nothing means unknown. The loopback
// address that Debian gives the host's own name says nothing about the node.
func (c *comparison) addresses(name string) (out []netip.Addr) {
	if a, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{a.Unmap().WithZone("")}
	}
	for _, a := range c.found[name] {
		if !a.IsLoopback() {
			out = append(out, a.Unmap().WithZone(""))
		}
	}
	return out
}

// reaches reports whether one of corosync's links is known to lead to a node of cluster.conf.
func (c *comparison) reaches(links []string, n *config.Node) bool {
	for _, name := range RingNames(n) {
		shared := func(a netip.Addr) bool { return slices.Contains(c.addresses(name), a) }
		leads := func(l string) bool {
			return strings.EqualFold(l, name) || slices.ContainsFunc(c.addresses(l), shared)
		}
		if slices.ContainsFunc(links, leads) {
			return true
		}
	}
	return false
}

// sameName reports whether two host names are equal, or one is the other without its domain.
func sameName(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	return a == b || strings.HasPrefix(a, b+".") || strings.HasPrefix(b, a+".")
}

// find returns the node of cluster.conf that fits, or nil. own may be nil; it is tried first.
func (c *comparison) find(own *config.Node, fits func(*config.Node) bool) *config.Node {
	if own != nil && fits(own) {
		return own
	}
	for i := range c.conf.Nodes {
		if fits(&c.conf.Nodes[i]) {
			return &c.conf.Nodes[i]
		}
	}
	return nil
}

// node compares an entry of corosync's nodelist with cluster.conf. own is the node that has the entry's ID there, and
// meant is the node that has its name, or its address if the entry has no name. They should be the same node. A mix-up
// is grave only while the entry is a member.
func (c *comparison) node(n Node) {
	own := c.conf.NodeByID(n.ID)
	meant := c.find(own, func(o *config.Node) bool {
		if n.Name == "" {
			return c.reaches(n.Links, o)
		}
		return sameName(n.Name, o.Name)
	})
	c.named[n.ID] = true
	hasUnknownName := meant == nil && n.Name != ""
	switch {
	case meant != nil && meant.ID != n.ID:
		c.named[meant.ID] = true
		c.differ(n.Member, "node %s has the id %d in corosync and %d in cluster.conf", meant.Name, n.ID, meant.ID)
	case own == nil:
		c.differ(minorDifference, "node %v (id %d) is only in corosync", n, n.ID)
	case hasUnknownName && !slices.Contains(n.Links, own.Name):
		grave := n.Member && !c.reaches(n.Links, own) // With the right address, it is still the same machine.
		c.differ(grave, "node %d is called %s in corosync and %s in cluster.conf", n.ID, n.Name, own.Name)
	default:
		c.links(n, own)
	}
}

// links compares the addresses of a node. corosync may have more links than cluster.conf, or fewer.
func (c *comparison) links(n Node, own *config.Node) {
	for _, l := range n.Links {
		o := c.find(own, func(o *config.Node) bool { return c.reaches([]string{l}, o) })
		if o != nil && o.ID != own.ID {
			c.differ(minorDifference, "node %s has the address %s in corosync, which belongs to node %s",
				own.Name, l, o.Name)
			return
		}
	}
	if c.reaches(n.Links, own) {
		return
	}
	unknown := func(name string) bool { return len(c.addresses(name)) == 0 }
	links := strings.Join(n.Links, "/")
	// A name that does not resolve proves no difference. It matters only if the entry has no name to identify it by.
	known := !slices.ContainsFunc(slices.Concat(n.Links, RingNames(own)), unknown)
	switch {
	case known && own.Address != "":
		c.differ(minorDifference, "node %s has the address %s in corosync and %s in cluster.conf",
			own.Name, links, own.Address)
	case known: // The node is reached by its name, so that name has an address.
		c.differ(minorDifference, "node %s has the address %s in corosync, but its name resolves to %v",
			own.Name, links, c.addresses(own.Name)[0])
	case n.Name == "":
		c.differ(minorDifference,
			"node %d has no name in corosync, and name resolution does not confirm that %s is %s",
			n.ID, links, own.Name)
	}
}

// ErrOtherCluster means that corosync does not have the cluster of cluster.conf.
var ErrOtherCluster = errors.New("corosync's configuration does not match cluster.conf")

// Match says how the corosync of a node fits a cluster.conf.
type Match struct {
	// Sample is true if corosync runs the sample cluster of its package, and nobody uses it.
	Sample bool
	// Accepted is true if a daemon has found no difference since this corosync started.
	Accepted    bool
	Differences []Difference
}

// The remedies for a corosync that is refused.
const (
	// ReplaceSample is the remedy for the sample cluster.
	ReplaceSample = `"systemctl enable --now haobox-cluster.target" or "cman_tool join" replaces it`
	// ReplaceOther is the remedy for any other cluster.
	ReplaceOther = `correct cluster.conf, or stop corosync on all nodes and run "cman_tool join", ` +
		`which replaces corosync.conf`
)

// Connect returns why a daemon must not work with this corosync, or nil. At first, any difference is a reason. Once a
// daemon has accepted this corosync, only grave differences are, because minor ones come and go while the cluster
// changes.
func (m Match) Connect() error {
	if m.Accepted {
		return m.Change()
	}
	return m.refuse(len(m.Differences) > 0)
}

// Change returns why the configuration must not become the running one, or nil.
func (m Match) Change() error {
	return m.refuse(slices.ContainsFunc(m.Differences, func(d Difference) bool { return d.Grave }))
}

func (m Match) refuse(differs bool) error {
	switch {
	case m.Sample:
		return fmt.Errorf("%w: it is running its package's sample cluster; %s", ErrOtherCluster, ReplaceSample)
	case differs:
		return fmt.Errorf("%w: %v; %s", ErrOtherCluster, m, ReplaceOther)
	}
	return nil
}

// String returns the first differences in one line.
func (m Match) String() string {
	var texts []string
	for _, d := range m.Differences {
		texts = append(texts, d.Text)
	}
	return phrase.Clauses(texts)
}
