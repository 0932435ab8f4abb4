package edit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// AddNode adds a node without fencing, and returns its element. Unless attrs have a nodeid, it gets the lowest free
// one. The votes stay as they are, because ccs and ccs_tool leave them to the user; all others call FitVotes next.
func AddNode(doc *xmldoc.Document, name string, attrs ...config.Arg) (*xmldoc.Element, error) {
	conf := config.Decode(doc)
	if conf.Node(name) != nil {
		return nil, refuse("node %s already exists in %s", name, doc.Name)
	}
	e := doc.Root.Ensure("clusternodes").Append(xmldoc.NewElement("clusternode"))
	err := setAttrs(e, append([]config.Arg{{Name: "name", Value: name}}, attrs...))
	if e.Get("nodeid") == "" {
		e.SetAttr("nodeid", strconv.Itoa(freeID(conf, 1)))
	}
	return e, err
}

// freeID returns the lowest node id from start on that no node has.
func freeID(conf *config.Config, start int) int {
	for conf.NodeByID(start) != nil {
		start++
	}
	return start
}

// AddNodeIDs gives an id to every node without one, counting from start and leaving out those in use. It calls given
// for each.
func AddNodeIDs(doc *xmldoc.Document, start int, given func(node config.Node)) {
	conf, next := config.Decode(doc), max(start, 1)
	for _, n := range conf.Nodes {
		if n.ID > 0 {
			continue
		}
		n.ID = freeID(conf, next)
		n.Elem.SetAttr("nodeid", strconv.Itoa(n.ID))
		next = n.ID + 1
		given(n)
	}
}

// RemoveNode removes a node with its places in failover domains and the fence devices that only it uses, and makes
// the votes fit. It refuses, and leaves doc as it is, if services would be left without a node that may run them.
func RemoveNode(doc *xmldoc.Document, name string) error {
	conf := config.Decode(doc)
	node := conf.Node(name)
	if node == nil {
		return nil // Somebody else was faster.
	}
	err := checkLastNode(conf, node)
	if err != nil {
		return err
	}
	node.Elem.Parent.Remove(node.Elem)
	LeaveDomains(doc, name)
	for _, d := range conf.FenceDevices {
		users := usersOf(conf, d.Name)
		if len(users) == 1 && users[0] == name {
			d.Elem.Parent.Remove(d.Elem)
		}
	}
	// qdisk(5) advises that the quorum disk have one vote less than there are nodes. If its votes were set to that,
	// keep it so, but leave it at least one. conf still has the removed node.
	q := conf.Quorumd
	asAdvised := q != nil && !q.VotesAuto && q.Votes == len(conf.Nodes)-1
	if asAdvised && q.Votes > 1 {
		q.Elem.SetAttr("votes", strconv.Itoa(q.Votes-1))
	}
	FitVotes(doc)
	return nil
}

// checkLastNode returns an error that names the services which only this node may run, if there are any.
func checkLastNode(conf *config.Config, node *config.Node) error {
	var services, domains []string
	set := conf.Outline()
	for _, top := range set.Tree {
		d := set.DomainOf(top)
		if d == nil || !d.Restricted {
			continue
		}
		// A negative ID marks a name in the domain that is not a node of the cluster.
		members := slices.DeleteFunc(slices.Clone(d.Nodes), func(n resource.DomainNode) bool { return n.ID < 0 })
		if len(members) == 1 && members[0].Name == node.Name {
			services = append(services, top.Resource.Name())
			domains = append(domains, d.Name)
		}
	}
	if services == nil {
		return nil
	}
	slices.Sort(domains)
	return fmt.Errorf("only %s may run %s: add another node to the failover domain %s, or remove the service first",
		node.Name, strings.Join(services, ", "), strings.Join(slices.Compact(domains), ", "))
}

// LeaveDomains removes a node from all failover domains.
func LeaveDomains(doc *xmldoc.Document, node string) {
	for _, d := range KindOf("fdomain").List(doc) {
		for _, member := range d.ChildrenNamed("failoverdomainnode") {
			if member.Get("name") == node {
				d.Remove(member)
			}
		}
	}
}

// usersOf returns the names of the nodes that a fence device fences or unfences.
func usersOf(conf *config.Config, device string) (nodes []string) {
	for _, n := range conf.Nodes {
		uses := append(n.Devices(), n.Unfence...)
		if slices.ContainsFunc(uses, func(d config.Device) bool { return d.Name == device }) {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}
