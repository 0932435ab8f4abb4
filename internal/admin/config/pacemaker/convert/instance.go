package convert

import (
	"cmp"
	"strconv"

	"github.com/haobox/haobox/internal/admin/config/pacemaker/cib"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Each instance of a numbered clone (globally-unique) becomes a service of its own.

// instancesPerNode returns how many instances of a clone a node may run.
func instancesPerNode(clone *cib.Resource) int {
	return cib.Score(cmp.Or(clone.Meta.Get("clone-node-max"), "1"))
}

// writeInstance gives an agent the variables by which it tells the instances apart.
func writeInstance(t *xmldoc.Element, r *cib.Resource) {
	const meta = resource.OCFPrefix + resource.MetaPrefix
	if clone := r.Top(); clone.Numbered {
		t.Set(meta+"globally_unique", "true", meta+"clone", strconv.Itoa(r.Instance),
			meta+"clone_max", strconv.Itoa(len(clone.Children)),
			meta+"clone_node_max", strconv.Itoa(instancesPerNode(clone)))
	}
}

// spread keeps the instances of each numbered clone apart, with a negative colocation between each two. That is
// mandatory if a node may run only one instance, and otherwise a weak preference.
func (m *importer) spread() {
	for _, clone := range m.Resources {
		if !clone.Numbered {
			continue
		}
		all, limit, score := m.ends(clone, head), instancesPerNode(clone), -1
		if limit <= 1 {
			score = -cib.Infinity
		}
		for i, x := range all {
			for _, earlier := range all[:i] {
				m.convertScoredColocation(link{x, earlier, clone.Elem}, score)
			}
		}
		if v, _ := clone.Meta.Find("clone-node-max"); limit > 1 && limit < len(all) {
			m.differs(v.Elem, "a node may get more instances than that, if the others are offline")
		}
		m.differs(clone.Elem, "each instance is a separate service, and their number stays %d", len(clone.Children))
	}
}
