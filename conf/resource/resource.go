// This file reads one resource from its element, and finds resources by what a reference names. A Rule is the metadata
// of the resource's agent. The "slots" are the places of the rule's parameters, and slot 0 has the primary one, which
// is the name of the resource.

package resource

import "github.com/haobox/haobox/internal/util/xmldoc"

// Attr is an attribute of a resource.
type Attr struct {
	// Name is spelled as in the rule.
	Name string
	// Value is the configured or default value; for an inherited one it is
	// the specification of where it comes from.
	Value string
	// Inherited is true if the value is found in the tree, see Node.Value.
	Inherited bool
	// These are copied from the rule's parameter. Primary marks the name of the resource, and Unique a value that no
	// two resources of a type may share. Reconfig says that the value can change without a restart.
	Primary, Unique, Required, Reconfig bool
}

// Resource is one resource of cluster.conf. It occurs in the tree of services once for each reference to it.
type Resource struct {
	Rule *Rule
	// Attrs are in the order of slots.
	Attrs []Attr
	// Actions is the rule's table with the changes of <action> elements.
	Actions []Action
	// Inline is true if the resource is defined where it is used, so nothing else can refer to it.
	Inline bool
	// Refs is the number of occurrences in the tree.
	Refs int
	// NeedStart, NeedStop and Reconfig say what a new configuration requires for the resource. Delta sets them.
	NeedStart, NeedStop, Reconfig bool
	// Elem is where it is defined.
	Elem *xmldoc.Element

	// nonCritical says that an occurrence of it is marked as one that the service can run without.
	nonCritical bool
	// users is the number of started occurrences on this node. It is shared with the same resource in the previous
	// configuration, because the old tree still stops things after a reload.
	users *int
}

// Attr returns the attribute with the name, or nil.
func (r *Resource) Attr(name string) *Attr {
	for i := range r.Attrs {
		if r.Attrs[i].Name == name {
			return &r.Attrs[i]
		}
	}
	return nil
}

// Value returns the value of an attribute that is not inherited, "" otherwise.
func (r *Resource) Value(name string) string {
	if a := r.Attr(name); a != nil && !a.Inherited {
		return a.Value
	}
	return ""
}

// Name returns the value in slot 0: the primary attribute, or the first of a rule
// without one.
func (r *Resource) Name() string {
	if len(r.Attrs) == 0 {
		return ""
	}
	return r.Attrs[0].Value
}

// ID returns "type:name".
func (r *Resource) ID() string { return r.Rule.Type + ":" + r.Name() }

// newResource reads an element as a resource of the rule. It returns nil for
// one that cannot be loaded: a required or primary parameter has no value, or
// no parameter has one; missing names the parameter.
func newResource(rule *Rule, e *xmldoc.Element) (r *Resource, missing string) {
	r = &Resource{Rule: rule, Elem: e, Attrs: make([]Attr, 0, len(rule.Params)), users: new(int)}
	for i := range rule.Params {
		p := &rule.Params[i]
		a := Attr{Name: p.Name, Primary: p.Primary, Unique: p.Unique, Required: p.Required, Reconfig: p.Reconfig}
		v, ok := e.Attr(p.Name)
		switch {
		case ok:
			a.Value = v
		case p.Inherit != "":
			a.Value, a.Inherited = p.Inherit, true
		case p.HasDefault:
			a.Value = p.Default
		case p.Required || p.Primary:
			return nil, p.Name
		default:
			continue
		}
		r.Attrs = append(r.Attrs, a)
	}
	if rule.OpenParams {
		for _, a := range e.Attrs {
			if rule.Param(a.Name) == nil && !special(a.Name) {
				r.Attrs = append(r.Attrs, Attr{Name: a.Name, Value: a.Value})
			}
		}
	}
	if len(r.Attrs) == 0 {
		return nil, ""
	}
	r.Actions = rule.Actions
	return r, ""
}

// special reports whether an attribute is for rgmanager and not for the agent. Those that begin with "__", such as
// __independent_subtree, describe one occurrence of a resource.
func special(name string) bool {
	ofOccurrence := len(name) > 2 && name[:2] == "__"
	return name == "ref" || ofOccurrence
}

// overrideActions applies the <action> children of the resource's element.
func (r *Resource) overrideActions() []Message {
	var msgs []Message
	copied := false // r.Actions is the table of the rule, which all its resources share, until it is copied.
	for _, e := range r.Elem.ChildrenNamed("action") {
		if e.Get("name") == "" {
			continue
		}
		if !copied {
			r.Actions, copied = append([]Action(nil), r.Actions...), true
		}
		o := parseOverride(e)
		m, found := o.apply(r.Actions)
		msgs = append(msgs, m...)
		// An action that the agent does not declare is added only if the element says all about it.
		complete := o.Depth != anyDepth && o.hasTimeout && o.hasInterval
		if !found && complete {
			r.Actions = append(r.Actions, o.Action)
		}
	}
	return msgs
}

// index finds resources by what a reference may name, in constant time.
type index struct {
	primary  map[key]*Resource // by the value of the primary attribute
	fallback map[key]*Resource // by the value of any unique and required attribute
	taken    map[key]*Resource // by attribute and value, primary or unique
}

// key is the value of an attribute in the resources of one type. Only the keys of index.taken name the attribute.
type key struct{ typ, attr, value string }

func newIndex() index {
	return index{map[key]*Resource{}, map[key]*Resource{}, map[key]*Resource{}}
}

// find looks a reference up: by the primary attribute, else by any attribute
// that is both unique and required.
func (x *index) find(rule *Rule, value string) *Resource {
	k := key{typ: rule.Type, value: value}
	if r := x.primary[k]; r != nil {
		return r
	}
	return x.fallback[k]
}

// store adds r unless another of its type has the same value in a primary or
// unique attribute; then it returns that attribute and resource.
func (x *index) store(r *Resource) (*Attr, *Resource) {
	for i := range r.Attrs {
		a := &r.Attrs[i]
		identifies := a.Primary || a.Unique
		if a.Inherited || !identifies {
			continue
		}
		other := x.taken[key{r.Rule.Type, a.Name, a.Value}]
		if other != nil && !mayShare(a, r, other) {
			return a, other
		}
	}
	if subdir := r.Attr(AttrSubdir); subdir != nil && r.Rule.Type == "fs" {
		k := key{r.Rule.Type, AttrSubdir, r.Value("device") + "\x00" + subdir.Value}
		if other := x.taken[k]; other != nil {
			return subdir, other
		}
		x.taken[k] = r
	}
	for i := range r.Attrs {
		a := &r.Attrs[i]
		if a.Inherited {
			continue
		}
		if a.Primary || a.Unique {
			x.taken[key{r.Rule.Type, a.Name, a.Value}] = r
		}
		k := key{typ: r.Rule.Type, value: a.Value}
		if a.Primary {
			x.primary[k] = r
		}
		mayBeReferenced := a.Unique && a.Required
		if mayBeReferenced && x.fallback[k] == nil {
			x.fallback[k] = r
		}
	}
	return nil, nil
}
