//go:build linux

// This file has cibadmin. It builds a CIB, Pacemaker's XML document of configuration and status, from rgmanager's
// status and cluster.conf.

package haoboxcrm

import (
	"slices"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func (t command) cibadmin() *cli.App {
	return &cli.App{
		Usage: "print nodes, attributes and OCF resources as a CIB, for OCF agents",
		Flags: []cli.Flag{
			switchFlag("print the CIB", "query", "Q"),
			valueFlag("print only `SECTION`: crm_config, nodes, resources, configuration or status", "scope", "o"),
			switchFlag("ignored: all nodes give the same answer", "local", "l"),
		},
		Action: t.printCIB,
	}
}

// printCIB prints the CIB, or one section of it. It has no constraints and no history of the resources.
func (t command) printCIB(c *cli.Context) error {
	scope := c.String("scope")
	switch {
	case !c.Bool("query"):
		return t.refuse(c.Context, "--query is required")
	case !slices.Contains([]string{"", "crm_config", "nodes", "resources", "configuration", "status"}, scope):
		return t.refuse(c.Context, "there is no section %q", scope)
	}
	s, primitives, err := t.primitives(c.Context)
	if err != nil {
		return err
	}
	attributes, err := t.attributes(c.Context, s)
	if err != nil {
		return err
	}
	root := newCIB(s, primitives, attributes)
	if scope != "" {
		// Each section's name occurs once. Walk goes on in the old tree, so the assignment does not disturb it.
		root.Walk(func(e *xmldoc.Element) {
			if e.Name == scope {
				root = e.Clone()
			}
		})
	}
	return t.printf("%s", xmldoc.New("", root).Bytes())
}

// newCIB builds the document. primitives are the <ocf> resources. Attributes that last forever go into the
// configuration, and those that last until a reboot into the status. One without a node is a property of the cluster.
func newCIB(s *api.Status, primitives []primitive, attributes []api.Attribute) *xmldoc.Element {
	haveQuorum := "0"
	if s.Quorate {
		haveQuorum = "1"
	}
	// haobox has no designated controller (DC), so leader picks a node to stand in for it.
	root := xmldoc.NewElement("cib", "crm_feature_set", ocf.FeatureSet, "validate-with", "none",
		"have-quorum", haveQuorum, "dc-uuid", strconv.Itoa(int(leader(s).ID)))
	configuration, status := add(root, "configuration"), add(root, "status")
	addPairs(add(configuration, "crm_config"), "cluster_property_set", "cib-bootstrap-options",
		valuesOf(attributes, "", api.Forever))
	nodes, resources := add(configuration, "nodes"), add(configuration, "resources")
	for _, n := range s.Nodes {
		id, daemon, join := strconv.Itoa(int(n.ID)), "offline", "down"
		if n.RGManager || n.Local {
			daemon, join = "online", "member"
		}
		addPairs(add(nodes, "node", "id", id, "uname", n.Name), "instance_attributes", "nodes-"+id,
			valuesOf(attributes, n.Name, api.Forever))
		state := add(status, "node_state", "id", id, "uname", n.Name, "in_ccm", strconv.FormatBool(n.Online),
			"crmd", daemon, "join", join)
		addPairs(add(state, "transient_attributes", "id", id), "instance_attributes", "status-"+id,
			valuesOf(attributes, n.Name, api.UntilReboot))
	}
	for _, p := range primitives {
		parent := resources
		if p.clone {
			parent = add(resources, "clone", "id", p.name+"-clone")
			addPairs(parent, "meta_attributes", p.name+"-clone-meta_attributes",
				[]config.Arg{{Name: "promotable", Value: strconv.FormatBool(p.promotable)}})
		}
		e := add(parent, "primitive", "id", p.name, "class", "ocf", "provider", p.agent.Provider, "type", p.agent.Type)
		addPairs(e, "instance_attributes", p.name+"-instance_attributes", p.params)
	}
	return root
}

func add(parent *xmldoc.Element, name string, attrs ...string) *xmldoc.Element {
	return parent.Append(xmldoc.NewElement(name, attrs...))
}

// addPairs adds a block of values, unless there are none.
func addPairs(parent *xmldoc.Element, kind, id string, values []config.Arg) {
	if len(values) == 0 {
		return
	}
	block := add(parent, kind, "id", id)
	for _, v := range values {
		add(block, "nvpair", "id", id+"-"+v.Name, "name", v.Name, "value", v.Value)
	}
}
