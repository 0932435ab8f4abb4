package explain

import (
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Matrix says where each service may run and where it prefers to. Columns and rows
// are in the order of cluster.conf. The web console luci shows it, and so does the SVG picture of a cluster.
type Matrix struct {
	Columns []Column
	Rows    []Row
}

// Column is a node.
type Column struct {
	Name      string
	ID, Votes int
	// Fence has the devices of each method in the order in which they are tried:
	// "ZVMPOWER", "PDU1 + PDU2". It is empty if the node cannot be fenced.
	Fence []string
}

// Row is a service. Name has no "service:" prefix.
type Row struct {
	// Domain is its failover domain, or "", and Recovery is its recovery policy.
	Name, Domain, Recovery string
	Autostart              bool
	Addresses              []string
	// Copies is "all", a number, or "" for a service that is not a clone.
	Copies string
	// Cells has one element for each column. Rows of one domain share it.
	Cells []Cell
}

// Cell is a node as a place for a service.
type Cell struct {
	Allowed bool
	// Choice is the node's rank in the failover domain, from 1; equal priorities
	// share a rank. It is 0 outside the domain, and without one.
	Choice int
}

// String returns "first choice", "allowed", "not allowed" and so on.
func (c Cell) String() string {
	switch {
	case !c.Allowed:
		return "not allowed"
	case c.Choice <= 3:
		return [...]string{"allowed", "first choice", "second choice", "third choice"}[c.Choice]
	}
	return "choice " + strconv.Itoa(c.Choice)
}

// NewMatrix returns the matrix of a document. It is cheaper than New, which explains the whole document.
func NewMatrix(doc *xmldoc.Document, rules resource.Rules) *Matrix {
	c := config.Decode(doc)
	return matrix(c, c.Set(rules.Clone()))
}

func matrix(c *config.Config, set *resource.Set) *Matrix {
	m := &Matrix{}
	for _, n := range c.Nodes {
		m.Columns = append(m.Columns, Column{Name: n.Name, ID: n.ID, Votes: n.Votes, Fence: fencePath(c, n)})
	}
	cellsOf := map[*resource.Domain][]Cell{} // The key nil is for the services without a failover domain.
	for _, n := range set.Tree {
		s := settings(n)
		d := set.Domain(s.Domain)
		if cellsOf[d] == nil {
			cellsOf[d] = cells(c, d)
		}
		m.Rows = append(m.Rows, Row{Name: strings.TrimPrefix(s.ID, "service:"), Domain: s.Domain, Recovery: s.Recovery,
			Autostart: s.Autostart, Addresses: s.Addresses, Copies: s.Copies, Cells: cellsOf[d]})
	}
	return m
}

// fencePath returns Column.Fence for a node. It leaves out methods that cannot succeed because a device is missing.
func fencePath(c *config.Config, n config.Node) (methods []string) {
	for _, m := range n.Methods {
		var names []string
		for _, d := range m.Devices {
			if c.FenceDevice(d.Name) != nil {
				names = append(names, d.Name)
			}
		}
		if len(names) > 0 && len(names) == len(m.Devices) {
			methods = append(methods, strings.Join(names, " + "))
		}
	}
	return methods
}

// cells returns a cell for each node, for the services of a failover domain. d is nil for those without one. In a
// domain that is not ordered, all members share the first rank.
func cells(c *config.Config, d *resource.Domain) []Cell {
	choice := map[string]int{}
	if d != nil {
		rank, priority := 0, 0
		for _, member := range d.Ranked() {
			if n := c.Node(member.Name); n != nil {
				otherPriority := d.Ordered && member.Priority != priority
				if rank == 0 || otherPriority {
					rank++
					priority = member.Priority
				}
				choice[n.Name] = rank
			}
		}
	}
	out := make([]Cell, len(c.Nodes))
	for i, n := range c.Nodes {
		restricted := d != nil && d.Restricted
		out[i] = Cell{Allowed: !restricted || choice[n.Name] > 0, Choice: choice[n.Name]}
	}
	return out
}
