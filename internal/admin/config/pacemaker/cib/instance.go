package cib

import (
	"cmp"
	"slices"
	"strconv"
)

// maxInstances bounds the instances of a clone with globally-unique. Ours: each must be able to name all the others.
const maxInstances = 32

// number gives a clone with globally-unique one child for each instance, with IDs such as "ip:0", as in the status. It
// leaves a clone alone whose instances have roles, or are not all OCF agents.
func (c *CIB) number(clone *Resource) {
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
	pattern := clone.Children[0]
	for _, r := range pattern.Children { // a constraint cannot name a member
		delete(c.resources, r.ID)
	}
	c.resources[pattern.ID] = clone
	clone.Numbered = true
	clone.Children = nil
	for n := range count {
		clone.Children = append(clone.Children, c.instance(pattern, clone, n))
	}
}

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

// Unit returns what is placed as a whole: the instance of a numbered clone that r is or is in, and otherwise r.Top().
func (r *Resource) Unit() *Resource {
	for r.Parent != nil && !r.Parent.Numbered {
		r = r.Parent
	}
	return r
}
