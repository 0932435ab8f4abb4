// This file reads the resources of a CIB, which is Pacemaker's configuration. A primitive is run by one agent, a group
// is a sequence of primitives, a clone runs its child on several nodes, and a bundle runs in containers. What cannot
// be read is recorded with CIB.fault and left out. The methods of xmldoc.Element accept nil, so a missing element
// reads as an empty one.

package cib

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Kind says what a Resource is.
type Kind uint8

// These are the kinds, from the innermost to the outermost: hasRoomFor relies on that order. The old element master is
// a Clone.
const (
	Primitive Kind = iota
	Group
	Clone
	Bundle
)

// Resource is a primitive, or a collection of resources.
type Resource struct {
	Elem *xmldoc.Element
	ID   string
	Kind Kind
	// Parent is nil at the top. A clone has one child unless it is Numbered, and a bundle is not read further.
	Parent   *Resource
	Children []*Resource
	// Class, Provider and Type name the agent of a primitive.
	Class, Provider, Type string
	// Template is the ID of the template of a primitive, or "".
	Template string
	// Params, Meta and Utilization have the resource's own values, then those of its template, then those of its
	// parents. Meta ends with the defaults. The first value of a name counts.
	Params, Meta, Utilization Values
	// Ops are those of a primitive.
	Ops []Op
	// Promotable says that a clone has roles.
	Promotable bool
	// Numbered says that a clone has a child for each of its instances, as one with globally-unique may.
	Numbered bool
	// Instance is the number of the instance that a resource in such a clone belongs to.
	Instance int
}

// Op is an operation of a primitive.
type Op struct {
	Elem *xmldoc.Element
	Name string
	// Interval is 0 for an action that is not repeated.
	Interval time.Duration
	// Settings are the attributes of the element, then its meta attributes, then the defaults.
	Settings Values
	// Params are further parameters of the agent.
	Params Values
}

// Resource returns the resource of an ID, or nil.
func (c *CIB) Resource(id string) *Resource { return c.resources[id] }

// Top returns the outermost resource around r, or r itself.
func (r *Resource) Top() *Resource {
	for r.Parent != nil {
		r = r.Parent
	}
	return r
}

// Primitives returns the primitives of a resource, in their order.
func (r *Resource) Primitives() (all []*Resource) {
	if r.Kind == Primitive {
		return []*Resource{r}
	}
	for _, child := range r.Children {
		all = append(all, child.Primitives()...)
	}
	return all
}

// Primitives returns all primitives but those in bundles, in the order of the file.
func (c *CIB) Primitives() (all []*Resource) {
	for _, r := range c.Resources {
		all = append(all, r.Primitives()...)
	}
	return all
}

// IsFenceDevice reports whether a primitive is a fence device.
func (r *Resource) IsFenceDevice() bool { return r.Class == "stonith" }

// PingAttribute returns the node attribute that a primitive sets if it is Pacemaker's ping, and otherwise "".
func (r *Resource) PingAttribute() string {
	isPing := r.Type == "ping" || r.Type == "pingd"
	if r.Provider == "haobox" || !isPing {
		return ""
	}
	return cmp.Or(r.Params.Get("name"), "pingd")
}

// Monitors returns the operations that check a primitive while it runs.
func (r *Resource) Monitors() []Op {
	return slices.DeleteFunc(slices.Clone(r.Ops), func(o Op) bool {
		recurs := o.Name == "monitor" && o.Interval != 0
		applies := o.Settings.Bool("enabled", true) && ParseRole(o.Settings.Get("role")) != Stopped
		return !recurs || !applies
	})
}

// readResources fills c.Resources, and the index by ID.
func (c *CIB) readResources() {
	defaults := &Resource{Meta: c.ResourceDefaults}
	// Before schema 3.0, some defaults were properties of the cluster. An upgrade of the schema would move them, too.
	if c.Schema.Before(3, 0) {
		for _, moved := range []struct{ property, meta string }{
			{"default-resource-stickiness", "resource-stickiness"}, {"is-managed-default", "is-managed"},
		} {
			if v, set := c.Properties.Find(moved.property); set {
				defaults.Meta = append(slices.Clip(defaults.Meta), Value{v.Elem, moved.meta, v.Value})
			}
		}
		if v, set := c.Properties.Find("default-action-timeout"); set {
			c.OpDefaults = append(c.OpDefaults, Value{v.Elem, "timeout", v.Value})
		}
	}
	for _, e := range c.Configuration.Child("resources").Elements() {
		if r := c.readResource(e, nil, defaults); r != nil {
			c.Resources = append(c.Resources, r)
			if r.Kind == Clone {
				c.number(r)
			}
		}
	}
}

// readResource reads a resource with its children. It returns nil for an element that is not a resource, or cannot be
// read. The resource inherits the values of from, which is its parent, or at the top a stand-in with the defaults.
func (c *CIB) readResource(e *xmldoc.Element, parent, from *Resource) *Resource {
	kind, known := map[string]Kind{
		"primitive": Primitive, "group": Group, "clone": Clone, "master": Clone, "bundle": Bundle,
	}[e.Name]
	r := &Resource{Elem: e, ID: e.Get("id"), Kind: kind, Parent: parent, Template: e.Get("template")}
	template := c.elements[r.Template]
	hasTemplate := template != nil && template.Name == "template"
	switch {
	case !known:
		return nil
	case r.ID == "" || c.resources[r.ID] != nil:
		c.fault(e, "it needs a unique ID")
		return nil
	case parent != nil && !parent.hasRoomFor(kind):
		c.fault(e, "it cannot be inside %s", parent.ID)
		return nil
	case r.Template != "" && !hasTemplate:
		c.fault(e, "its template %s does not exist", r.Template)
		return nil
	}
	c.resources[r.ID] = r
	values := func(block string, inherited Values) Values {
		return slices.Concat(c.Values(e, block), c.Values(template, block), inherited)
	}
	r.Params = values("instance_attributes", from.Params)
	r.Meta = values("meta_attributes", from.Meta)
	r.Utilization = values("utilization", from.Utilization)
	promotableClone := kind == Clone && r.Meta.Bool("promotable", false)
	r.Promotable = e.Name == "master" || promotableClone
	switch kind {
	case Primitive:
		agent := cmp.Or(template, e)
		r.Class, r.Provider, r.Type = agent.Get("class"), agent.Get("provider"), agent.Get("type")
		c.readOps(r, e)
		c.readOps(r, template)
	case Group, Clone:
		for _, x := range e.Elements() {
			if child := c.readResource(x, r, r); child != nil {
				r.Children = append(r.Children, child)
			}
		}
	}
	return r
}

// hasRoomFor reports whether r can have one more child of a kind. A group holds primitives, and a clone holds one
// primitive or group.
func (r *Resource) hasRoomFor(kind Kind) bool {
	full := r.Kind == Clone && len(r.Children) > 0
	return kind < r.Kind && !full
}

// readOps adds the operations of owner, which is the element of a primitive or its template, or nil. It must be called
// for the primitive first, because an operation of the primitive hides those of the template that have its name and
// role.
func (c *CIB) readOps(r *Resource, owner *xmldoc.Element) {
	earlier := r.Ops
	for _, e := range c.resolve(owner.Child("operations")).ChildrenNamed("op") {
		o := Op{Elem: e, Name: e.Get("name"), Params: c.Values(e, "instance_attributes")}
		o.Interval, _ = Interval(e.Get("interval")) // One that cannot be read is 0: the action is not repeated.
		for _, a := range e.Attrs {
			if !slices.Contains([]string{"id", "name", "interval", "description"}, a.Name) {
				o.Settings = append(o.Settings, Value{e, a.Name, a.Value})
			}
		}
		o.Settings = slices.Concat(o.Settings, c.Values(e, "meta_attributes"), c.OpDefaults)
		hidden := slices.ContainsFunc(earlier, func(x Op) bool {
			return x.Name == o.Name && ParseRole(x.Settings.Get("role")) == ParseRole(o.Settings.Get("role"))
		})
		if !hidden {
			r.Ops = append(r.Ops, o)
		}
	}
}
