package config

import "github.com/haobox/haobox/internal/config/resource"

// GrammarAttr is an attribute of the grammar, for tests that import the readers of cluster.conf.
type GrammarAttr struct {
	Element, Name string
	// Values are those that it may have, or some of them.
	Values []string
	// Rule is nil unless the element is a resource.
	Rule *resource.Rule
}

// GrammarAttrs returns all attributes. Those of resource-defaults are among those of the resources.
func GrammarAttrs(rules resource.Rules) (all []GrammarAttr) {
	g := newGrammar(rules)
	for _, key := range g.order {
		d := g.defs[key]
		if key != d.name && !d.use {
			continue
		}
		for _, a := range d.attrs {
			values := a.values
			if values == nil {
				values = []string{"1", "2", "77", "fifo", "soft", "relocate"}
			}
			all = append(all, GrammarAttr{d.name, a.name, values, d.rule})
		}
	}
	return all
}
