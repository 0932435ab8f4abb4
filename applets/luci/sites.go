// This file groups and sorts nodes by site. A site is a set of nodes that can be lost at once. It has the name that
// cluster.conf gives it, or else that of the host whose guests the nodes are.

package luci

import (
	"slices"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/conf/config"
)

// siteGroup is the nodes that pages show under one heading.
type siteGroup struct {
	Title string
	Nodes []config.Node
}

// siteGroups returns all nodes by site, those without one last. It returns nil unless there are several sites.
func siteGroups(conf *config.Config) (all []siteGroup) {
	sites, rest := conf.Sites(), slices.Clone(conf.Nodes)
	if len(sites) < 2 {
		return nil
	}
	for _, s := range sites {
		title := "Host " + s.Name
		if s.Named {
			title = "Site " + s.Name
		}
		all = append(all, siteGroup{title, s.Nodes})
		rest = slices.DeleteFunc(rest, func(n config.Node) bool { return indexOfNode(s.Nodes, n.Name) >= 0 })
	}
	if len(rest) > 0 {
		all = append(all, siteGroup{"No site", rest})
	}
	return all
}

func indexOfNode(all []config.Node, name string) int {
	return slices.IndexFunc(all, func(n config.Node) bool { return n.Name == name })
}

// sortBySite puts the columns of a matrix into the order of siteGroups. The matrix has a column for each node of conf,
// and a row for each service.
func sortBySite(m *explain.Matrix, conf *config.Config) {
	var nodes []config.Node
	for _, g := range siteGroups(conf) {
		nodes = append(nodes, g.Nodes...)
	}
	if nodes == nil {
		return
	}
	order := make([]int, len(m.Columns))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return indexOfNode(nodes, m.Columns[a].Name) - indexOfNode(nodes, m.Columns[b].Name)
	})
	m.Columns = permuted(m.Columns, order)
	for i, row := range m.Rows {
		// Several rows can share one list of cells, so it must not be sorted in place.
		m.Rows[i].Cells = permuted(row.Cells, order)
	}
}

// permuted returns a new list with the elements at the indexes in order.
func permuted[T any](all []T, order []int) (out []T) {
	for _, i := range order {
		out = append(out, all[i])
	}
	return out
}
