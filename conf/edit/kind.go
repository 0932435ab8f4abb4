// This file has the edits of ccs_tool(8).

package edit

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// setAll adds further attributes to a new element. Those that it has already, such as its name, come from the
// command's own arguments, so setAll refuses to give them another value.
func setAll(e *xmldoc.Element, more []config.Arg) error {
	for _, a := range more {
		if existing, ok := e.Attr(a.Name); ok && existing != a.Value {
			return refuse("%s=%s: the %s is already '%s'", a.Name, a.Value, a.Name, existing)
		}
		e.SetAttr(a.Name, a.Value)
	}
	return nil
}

// ToolNode has the options of "ccs_tool addnode".
type ToolNode struct {
	Name, ID, Votes, AltName string
	// Fence is the fence device of its method "single", "" for none.
	Fence string
	// FenceArgs are the attributes of the node's <device> element, such as its port.
	FenceArgs []config.Arg
}

// Add adds the node, or refuses with the message of RHEL's ccs_tool.
func (n ToolNode) Add(doc *xmldoc.Document) error {
	conf := config.Decode(doc)
	id, _ := strconv.Atoi(n.ID)       // The validator reports an ID that is not a number.
	isNew := conf.Node(n.Name) == nil // AddNode refuses a name that is taken.
	idTaken := id > 0 && conf.NodeByID(id) != nil
	unknownFence := n.Fence != "" && conf.FenceDevice(n.Fence) == nil
	switch {
	case n.ID == "":
		return refuse("nodeid not specified")
	case strings.ContainsFunc(n.Name, unicode.IsSpace):
		return refuse("'%s' contains a space: a node name must be a host name", n.Name)
	case isNew && idTaken:
		return refuse("nodeid %s already in use", n.ID)
	case isNew && unknownFence:
		return refuse("fence type '%s' not known", n.Fence)
	}
	e, err := AddNode(doc, n.Name, config.Arg{Name: "votes", Value: cmp.Or(n.Votes, "1")},
		config.Arg{Name: "nodeid", Value: n.ID})
	if err != nil {
		return err
	}
	if n.AltName != "" {
		e.Append(xmldoc.NewElement("altname", "name", n.AltName))
	}
	if n.Fence == "" {
		return nil
	}
	return setAll(addSingleMethod(e, n.Fence), n.FenceArgs)
}

// addSingleMethod gives a node a fence method with one device, and returns the use of that device.
func addSingleMethod(node *xmldoc.Element, device string) *xmldoc.Element {
	method := node.Append(xmldoc.NewElement("fence")).Append(xmldoc.NewElement("method", "name", "single"))
	return method.Append(xmldoc.NewElement("device", "name", device))
}

// Kind is a sort of thing that ccs_tool adds and deletes.
type Kind struct {
	// Word is what ccs_tool calls it: "node", "fence", "service", ...
	Word string
	// What is its name in messages.
	What string
	// elem is the name of its XML element, and attr the attribute that identifies it.
	elem string
	attr string
	// path leads from the root of cluster.conf to its parent.
	path []string
}

// Kinds returns the kinds that have a delete command.
func Kinds() []Kind {
	return []Kind{
		{"node", "node", "clusternode", "name", []string{"clusternodes"}},
		{"fence", "fence device", "fencedevice", "name", []string{"fencedevices"}},
		{"service", "service", "service", "name", []string{"rm"}},
		{"script", "script", "script", "name", []string{"rm", "resources"}},
		{"ip", "ip", "ip", "address", []string{"rm", "resources"}},
		{"fs", "file system", "fs", "name", []string{"rm", "resources"}},
		{"fdomain", "failover domain", "failoverdomain", "name", []string{"rm", "failoverdomains"}},
	}
}

// KindOf returns the one of Kinds that has this word. It panics for any other word, so that must not come from a user.
func KindOf(word string) Kind {
	all := Kinds()
	return all[slices.IndexFunc(all, func(k Kind) bool { return k.Word == word })]
}

// List returns the elements of a kind in the file.
func (k Kind) List(doc *xmldoc.Document) []*xmldoc.Element {
	parent := doc.Root
	for _, p := range k.path {
		parent = parent.Child(p) // Child and ChildrenNamed accept a nil element.
	}
	return parent.ChildrenNamed(k.elem)
}

// find returns the first element of the kind whose attribute has the value, or nil.
func (k Kind) find(doc *xmldoc.Document, attr, value string) *xmldoc.Element {
	for _, e := range k.List(doc) {
		if e.Get(attr) == value {
			return e
		}
	}
	return nil
}

// Name returns what identifies an element of the kind.
func (k Kind) Name(e *xmldoc.Element) string { return e.Get(k.attr) }

// Add adds an element of the kind.
func (k Kind) Add(doc *xmldoc.Document, name string, more []config.Arg) (*xmldoc.Element, error) {
	if k.find(doc, k.attr, name) != nil {
		return nil, refuse("%s %s already exists in %s", k.What, name, doc.Name)
	}
	parent := doc.Root
	for _, p := range k.path {
		parent = parent.Ensure(p)
	}
	e := parent.Append(xmldoc.NewElement(k.elem, k.attr, name))
	return e, setAll(e, more)
}

// Delete removes an element of the kind.
func (k Kind) Delete(doc *xmldoc.Document, name string) error {
	e := k.find(doc, k.attr, name)
	if e == nil {
		return refuse("%s %s does not exist in %s", k.What, name, doc.Name)
	}
	e.Parent.Remove(e)
	return nil
}

// Create returns the skeleton of a cluster.conf for the cluster name, with version 1. It gets so many nodes, called
// node1, node2 and so on. twoNode makes that two, and sets two_node and expected_votes. Unless agent is "", all nodes
// are fenced by one device with that agent.
func Create(file, name string, nodes int, twoNode bool, agent string) *xmldoc.Document {
	root := xmldoc.NewElement("cluster", "name", name, "config_version", "1")
	doc := xmldoc.New(file, root)
	if twoNode {
		SetVotes(doc, Votes{TwoNode: true, Expected: 1})
		nodes = 2
	}
	root.Ensure("clusternodes")
	for i := 1; i <= nodes; i++ {
		n, _ := AddNode(doc, fmt.Sprintf("node%d", i), config.Arg{Name: "votes", Value: "1"}) // The name is new.
		if agent != "" {
			addSingleMethod(n, "fence1")
		}
	}
	devices := root.Append(xmldoc.NewElement("fencedevices"))
	if agent != "" {
		devices.Append(xmldoc.NewElement("fencedevice", "name", "fence1", "agent", agent))
	}
	rm := root.Append(xmldoc.NewElement("rm"))
	rm.Append(xmldoc.NewElement("failoverdomains"))
	rm.Append(xmldoc.NewElement("resources"))
	return doc
}

// AddDomainNode adds a member to a failover domain, given as NAME or
// NAME:PRIORITY.
func AddDomainNode(domain *xmldoc.Element, word string) {
	name, priority, has := strings.Cut(word, ":")
	e := domain.Append(xmldoc.NewElement("failoverdomainnode", "name", name))
	if has {
		e.SetAttr("priority", priority)
	}
}

// SetMulticast sets the multicast address if addr is not "", and reports
// whether the file has one.
func SetMulticast(doc *xmldoc.Document, addr string) bool {
	if addr != "" {
		doc.Root.Ensure("cman").Ensure("multicast").SetAttr("addr", addr)
	}
	return doc.Root.Child("cman").Child("multicast").Get("addr") != ""
}
