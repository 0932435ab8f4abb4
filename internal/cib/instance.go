// This file expands a Pacemaker clone with globally-unique=true. The instances of such a clone are not
// interchangeable, and the agent tells them apart by their numbers. Once it is expanded, the clone is called
// "numbered".

package cib

import (
	"cmp"
	"slices"
	"strconv"
)

// maxInstances bounds the instances of a clone with globally-unique. Our choice: the conversion keeps them apart
// with a constraint between each two of them.
const maxInstances = 32

// number gives a clone with globally-unique one child for each instance, with IDs such as "ip:0", as in the status. It
// leaves a clone alone whose instances have roles, or are not all OCF agents.
func (c *CIB) number(clone *Resource) {
	// Pacemaker reads clone-max like a score. The default is one instance for each node.
	count := Score(cmp.Or(clone.Meta.Get("clone-max"), strconv.Itoa(len(c.Nodes))))
	if !clone.Meta.Bool("globally-unique", false) || clone.Promotable {
		return
	}
	if count < 1 || count > maxInstances {
		return
	}
	primitives := clone.Primitives()
	if len(primitives) == 0 || slices.ContainsFunc(primitives, func(r *Resource) bool { return r.Class != "ocf" }) {
		return
	}
	// A clone wraps one primitive or group, which is the pattern for its instances. In the index by ID, the pattern
	// now stands for the whole clone. The members of a group are removed from it, because a constraint cannot name
	// them.
	pattern := clone.Children[0]
	for _, r := range pattern.Children {
		delete(c.resources, r.ID)
	}
	c.resources[pattern.ID] = clone
	clone.Numbered = true
	clone.Children = nil
	for n := range count {
		clone.Children = append(clone.Children, c.instance(pattern, clone, n))
	}
}

// instance copies pattern and its children for instance n, and adds the copies to the index by ID.
func (c *CIB) instance(pattern, parent *Resource, n int) *Resource {
	r := *pattern
	r.ID += ":" + strconv.Itoa(n)
	r.Instance = n
	r.Parent = parent
	r.Children = nil
	c.resources[r.ID] = &r
	for _, child := range pattern.Children {
		r.Children = append(r.Children, c.instance(child, &r, n))
	}
	return &r
}

// Unit returns what is placed as a whole: the instance of a numbered clone that r belongs to, and otherwise r's
// outermost resource.
func (r *Resource) Unit() *Resource {
	for r.Parent != nil && !r.Parent.Numbered {
		r = r.Parent
	}
	return r
}
