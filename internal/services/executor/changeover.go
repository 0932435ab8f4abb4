package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
)

// Changeover returns the version of the configuration that the cluster knows this node to have, and
// the services that have yet to change over to it here. A frozen or failed service waits for a person
// and is left out. The version is 0 unless this node is a working member.
func (c *Core) Changeover() (version int, services []string) {
	me := c.me()
	if me == nil || !c.Ready() {
		return 0, nil
	}
	for _, l := range c.sortedLocals() {
		r := c.st.Records[l.name]
		updating := l.job != nil && (l.job.purpose == forUpdate || l.job.purpose == forInit)
		outdated := l.possiblyRunning && c.owns(r) && r.State != api.ServiceFailed && !c.st.Unmanaged(r) &&
			!sameTree(l.tree, c.conf.tree[l.name])
		if updating || outdated {
			services = append(services, l.name)
		}
	}
	return int(me.ConfigVersion), services
}

// sameTree reports whether two trees, which may be nil, have the same resources with the same parameters.
func sameTree(a, b *resource.Node) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	return a.ID() == b.ID() && slices.Equal(a.Resource.Attrs, b.Resource.Attrs) &&
		slices.EqualFunc(a.Children, b.Children, sameTree)
}
