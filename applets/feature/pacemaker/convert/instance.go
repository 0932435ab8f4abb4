package convert

import (
	"cmp"
	"strconv"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// This file converts "numbered" clones, which are those with globally-unique="true". Their instances are not
// interchangeable, so each becomes a service of its own. m.differs lists a difference from Pacemaker in the report.

// instancesPerNode returns how many instances of a clone a node may run.
func instancesPerNode(clone *cib.Resource) int {
	return cib.Score(cmp.Or(clone.Meta.Get("clone-node-max"), "1"))
}

// writeInstance sets the variables by which an agent tells the instances apart, in the element of cluster.conf that r
// becomes. It does nothing unless r is in a numbered clone, which has one child for each instance.
func writeInstance(elem *xmldoc.Element, r *cib.Resource) {
	const meta = resource.OCFPrefix + resource.MetaPrefix
	if clone := r.Top(); clone.Numbered {
		elem.Set(meta+"globally_unique", "true", meta+"clone", strconv.Itoa(r.Instance),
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
		// An instance that is a group is represented by its first member, if the others follow that one.
		all := m.ends(clone, head)
		limit, score := instancesPerNode(clone), -1
		if limit <= 1 {
			score = -cib.Infinity
		}
		for i, x := range all {
			for _, earlier := range all[:i] {
				m.convertScoredColocation(link{from: x, to: earlier, elem: clone.Elem}, score)
			}
		}
		if limit > 1 && limit < len(all) {
			v, _ := clone.Meta.Find("clone-node-max") // It is there, because the default is 1.
			m.differs(v.Elem, "a node may get more instances than that, if the others are offline")
		}
		m.differs(clone.Elem, "each instance is a separate service, and their number stays %d", len(clone.Children))
	}
}
