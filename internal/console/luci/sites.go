package luci

import (
	"slices"

	"github.com/haobox/haobox/internal/admin/config/explain"
	"github.com/haobox/haobox/internal/config"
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

// sortBySite puts the columns of the matrix of a configuration into the order of siteGroups.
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
		m.Rows[i].Cells = permuted(row.Cells, order) // Rows share their cells.
	}
}

// permuted returns a new list with the elements at the indexes in order.
func permuted[T any](all []T, order []int) (out []T) {
	for _, i := range order {
		out = append(out, all[i])
	}
	return out
}
