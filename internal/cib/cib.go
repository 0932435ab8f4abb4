// Package cib reads Pacemaker's Cluster Information Base (CIB), as "cibadmin -Q" prints it.
//
// It resolves what the format lets people write in several ways: templates, references, tags, sets of resources, and
// the words of old schemas. Everything keeps its element, so that a caller can account for each. The sources are
// "Pacemaker Explained" and crm_simulate 2.1.5 and 3.0.0. Where the two disagree, the program counts.
package cib

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// CIB is a configuration, and the status that was saved with it.
type CIB struct {
	Doc *xmldoc.Document
	// Schema is the version in validate-with.
	Schema Schema
	// Configuration is the element of that name.
	Configuration *xmldoc.Element
	// Properties, ResourceDefaults and OpDefaults are the values of crm_config, rsc_defaults and op_defaults.
	Properties, ResourceDefaults, OpDefaults Values
	Nodes                                    []*Node
	// Resources are the children of the element resources, without the templates.
	Resources []*Resource
	// Locations, Colocations and Orders have one entry for each resource or pair that a constraint names.
	Locations   []Location
	Colocations []Colocation
	Orders      []Order
	// Running says where each primitive is active, by its ID. It is empty if the file has no status.
	Running Placement
	// Faults are the elements that could not be resolved. They are left out of the fields above.
	Faults []Fault

	// elements and resources are indexed by ID. Of two elements with the same ID, the first counts.
	elements  map[string]*xmldoc.Element
	resources map[string]*Resource
	// locationsOf has the entries of Locations, by the outermost resource of each.
	locationsOf map[*Resource][]Location
	// faulty has the elements of Faults.
	faulty map[*xmldoc.Element]bool
	// pending describes the actions without a result.
	pending   []string
	hasStatus bool
}

// Fault says why an element could not be resolved.
type Fault struct {
	Elem *xmldoc.Element
	Text string
}

// Node is a node of the configuration.
type Node struct {
	Elem *xmldoc.Element
	// ID is corosync's number of the node. Very old clusters have other words there.
	Name, ID string
	// Remote says that it is not a member of corosync.
	Remote bool
	// Online is as the status has it. Standby says that the configuration or the status puts the node on standby.
	Online, Standby bool
	// Permanent and Utilization are its values in the configuration.
	Permanent, Utilization Values
	// Attributes has the values of Permanent, and Transient has those of the status.
	Attributes, Transient map[string]string
}

// Schema is the version of a schema, such as {3, 7}.
type Schema struct{ Major, Minor int }

// Before reports whether s is older than major.minor.
func (s Schema) Before(major, minor int) bool {
	if s.Major != major {
		return s.Major < major
	}
	return s.Minor < minor
}

// lastMinor has the last schema of each major version, up to that of Pacemaker 3.0.
var lastMinor = map[int]int{1: 3, 2: 10, 3: 10, 4: 0}

// ErrSchema means that validate-with names a schema that is not known.
var ErrSchema = errors.New("only the schemas pacemaker-1.0 to pacemaker-4.0 are supported, as in Pacemaker 3.0")

// parseSchema reads the value of validate-with. A file that names no version is read as the last schema of version 3.
func parseSchema(name string) (s Schema, ok bool) {
	if slices.Contains([]string{"", "none", "pacemaker-next"}, name) {
		return Schema{3, 10}, true
	}
	_, err := fmt.Sscanf(name, "pacemaker-%d.%d", &s.Major, &s.Minor)
	last, known := lastMinor[s.Major]
	minorExists := known && s.Minor >= 0 && s.Minor <= last
	return s, err == nil && minorExists
}

// Parse reads a CIB. name is used in messages. It fails for text that is no XML, no CIB, or of an unknown schema.
func Parse(name string, text []byte) (*CIB, error) {
	doc, err := xmldoc.Parse(name, text)
	if err != nil && !strings.HasPrefix(strings.TrimSpace(platform.Text(text)), "<") {
		return nil, fmt.Errorf(`%s is not XML, and the text of crm or pcs cannot be read: save the CIB with `+
			`"cibadmin -Q >FILE", "pcs cluster cib FILE" or "crm configure show xml >FILE"`, name)
	}
	if err != nil {
		return nil, err
	}
	c := &CIB{
		Doc: doc, Configuration: doc.Root.Child("configuration"), Running: Placement{},
		elements: map[string]*xmldoc.Element{}, resources: map[string]*Resource{},
		locationsOf: map[*Resource][]Location{}, faulty: map[*xmldoc.Element]bool{},
	}
	if doc.Root.Name != "cib" || c.Configuration == nil {
		return nil, fmt.Errorf(`%s is not a CIB with a configuration: save one with "cibadmin -Q"`, name)
	}
	schema, known := parseSchema(doc.Root.Get("validate-with"))
	if !known {
		return nil, fmt.Errorf("%s has the schema %q: %w", name, doc.Root.Get("validate-with"), ErrSchema)
	}
	c.Schema = schema
	c.Configuration.Walk(func(e *xmldoc.Element) {
		id := e.Get("id")
		definesID := id != "" && !isReference(e)
		if definesID && c.elements[id] == nil {
			c.elements[id] = e
		}
	})
	c.Properties = c.Values(c.Configuration.Child("crm_config"), "cluster_property_set")
	c.ResourceDefaults = c.Values(c.Configuration.Child("rsc_defaults"), "meta_attributes")
	c.OpDefaults = c.Values(c.Configuration.Child("op_defaults"), "meta_attributes")
	c.readNodes()
	c.readResources()
	c.readConstraints()
	for _, l := range c.Locations {
		top := l.Resource.Top()
		c.locationsOf[top] = append(c.locationsOf[top], l)
	}
	c.readStatus()
	return c, nil
}

// isReference reports whether the ID of an element names something else, or need not be unique.
func isReference(e *xmldoc.Element) bool {
	return slices.Contains([]string{"resource_ref", "obj_ref", "role", "node"}, e.Name)
}

func (c *CIB) fault(e *xmldoc.Element, format string, args ...any) {
	if !c.faulty[e] {
		c.faulty[e] = true
		c.Faults = append(c.Faults, Fault{e, fmt.Sprintf(format, args...)})
	}
}

// resolve follows id-ref. It returns nil, and notes a fault, if that leads nowhere.
func (c *CIB) resolve(e *xmldoc.Element) *xmldoc.Element {
	id, refers := e.Attr("id-ref")
	if !refers {
		return e
	}
	target := c.elements[id]
	sameKind := target != nil && target.Name == e.Name
	if sameKind && !target.Has("id-ref") {
		return target
	}
	c.fault(e, "it refers to %s, which does not exist", id)
	return nil
}

func (c *CIB) readNodes() {
	for _, e := range c.Configuration.Child("nodes").ChildrenNamed("node") {
		n := &Node{
			Elem: e, Name: e.Get("uname"), ID: e.Get("id"), Remote: e.Get("type") == "remote",
			Permanent: c.Values(e, "instance_attributes"), Utilization: c.Values(e, "utilization"),
			Transient: map[string]string{},
		}
		if n.Name == "" || c.Node(n.Name) != nil {
			c.fault(e, "it needs a unique name")
			continue
		}
		n.Attributes = n.Permanent.Map()
		n.Standby = IsTrue(n.Attributes["standby"])
		c.Nodes = append(c.Nodes, n)
	}
}

// Node returns the node of a name, in any case, or nil.
func (c *CIB) Node(name string) *Node {
	for _, n := range c.Nodes {
		if strings.EqualFold(n.Name, name) {
			return n
		}
	}
	return nil
}

// Fencing reports whether the properties leave fencing on. Property also finds the newer name fencing-enabled, which
// beats stonith-enabled, as in Pacemaker 3.0.3.
func (c *CIB) Fencing() bool {
	return Bool(c.Property("stonith-enabled").Value, true)
}
