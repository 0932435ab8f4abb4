package inventorydiff

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// This file compares the inventories that the nodes have of one service, and describes each difference. An inventory
// lists what the application needs on a node. Each item is a file (named by its absolute path), an account
// ("user:NAME", "group:NAME") or a package ("package:NAME").
//
// Items are divided into buckets by their names, and a node lists only the items of the buckets that differ; a "set"
// is a bit mask of buckets. Files are hashed with a key. The "scope" is a hash of that key and of what was examined,
// so only inventories of the same scope can be compared. An administrator accepts a difference by putting its
// fingerprints into cluster.conf.

// Difference is an item that is not the same on all nodes.
type Difference struct {
	// Text is a clause that names the item and the nodes.
	Text string
	// Fingerprints has one for the item on each node. The difference is accepted as long as all of them are. It is nil
	// if there were too many differences to list, which cannot be accepted.
	Fingerprints []string
}

// Remarks returns the texts of the differences that are not accepted.
func (n Nodes) Remarks(accepted []string) (texts []string) {
	isNew := func(fingerprint string) bool { return !slices.Contains(accepted, fingerprint) }
	for _, d := range n.Differences() {
		if d.Fingerprints == nil || slices.ContainsFunc(d.Fingerprints, isNew) {
			texts = append(texts, d.Text)
		}
	}
	return texts
}

// Differences compares the inventories. It leaves out the accounts that own the service's data: a difference in those
// is reported elsewhere, as a problem instead of a remark. Nodes with different scopes, which they have briefly after
// a change of the key or the configuration, are not compared.
func (n Nodes) Differences() (all []Difference) {
	if n.agree() { // Each status compares all services, and most are the same everywhere.
		return nil
	}
	scopes := map[string]bool{}
	for _, x := range n {
		scopes[x.Scope] = true
	}
	for _, scope := range slices.Sorted(maps.Keys(scopes)) {
		all = append(all, n.inScope(scope).differences()...)
	}
	return all
}

// agree reports whether all inventories have the same hashes.
func (n Nodes) agree() bool {
	var sums []byte
	for _, x := range n {
		if sums != nil && !slices.Equal(x.Sums, sums) {
			return false
		}
		sums = x.Sums
	}
	return true
}

// differences compares inventories that have the same scope.
func (n Nodes) differences() (all []Difference) {
	nodes := slices.Sorted(maps.Keys(n))
	if len(nodes) < 2 {
		return nil
	}
	set := n.differingFrom(n[nodes[0]]) // Any node can serve as the reference.
	if set == 0 {
		return nil
	}
	if slices.ContainsFunc(nodes, func(node string) bool { return n[node].Truncated }) {
		return []Difference{{Text: "there are too many differences between " + strings.Join(nodes, ", ") + " to list"}}
	}
	// Compare only the buckets that all nodes have listed. A node that has just learned of a difference follows soon.
	for _, x := range n {
		set &= x.Listed
	}
	rows := n.rows(set)
	for _, name := range slices.SortedFunc(maps.Keys(rows), filesLast) {
		r := row{name: name, nodes: nodes, items: rows[name]}
		if text := r.describe(); text != "" && !n.ownsData(name) {
			all = append(all, Difference{Text: text, Fingerprints: r.fingerprints()})
		}
	}
	return all
}

// rows returns the items in a set of buckets, by their names and then by their nodes.
func (n Nodes) rows(set uint16) map[string]map[string]api.InventoryItem {
	rows := map[string]map[string]api.InventoryItem{}
	for node, x := range n {
		for _, item := range inBuckets(x.Items, set) {
			if rows[item.Name] == nil {
				rows[item.Name] = map[string]api.InventoryItem{}
			}
			rows[item.Name][node] = item
		}
	}
	return rows
}

// filesLast orders the names of items, with accounts and packages before files. Another version of a package often
// explains why its files differ.
func filesLast(a, b string) int {
	if path.IsAbs(a) != path.IsAbs(b) {
		return cmp.Compare(b, a) // A slash sorts before all letters, so the reverse order puts the file last.
	}
	return cmp.Compare(a, b)
}

// ownsData reports whether a node that runs the service has found files of this account on its file systems.
func (n Nodes) ownsData(account string) bool {
	isAccount := func(o api.InventoryItem) bool { return o.Name == account }
	for _, x := range n {
		if x.Running && slices.ContainsFunc(x.DataOwners, isAccount) {
			return true
		}
	}
	return false
}

// row is one item on all nodes.
type row struct {
	name  string
	nodes []string
	// items lacks the nodes on which it does not exist.
	items map[string]api.InventoryItem
}

// groupBy returns the different values of a field. nodes[i] lists the nodes that have values[i], separated by commas.
// A node that lacks the item has the value "".
func (r row) groupBy(field func(api.InventoryItem) string) (values, nodes []string) {
	for _, node := range r.nodes {
		value := field(r.items[node])
		if i := slices.Index(values, value); i >= 0 {
			nodes[i] += ", " + node
		} else {
			values, nodes = append(values, value), append(nodes, node)
		}
	}
	return values, nodes
}

// describe says how the item differs, or returns "" if it does not.
func (r row) describe() string {
	if names, nodes := r.groupBy(func(x api.InventoryItem) string { return x.Name }); len(names) > 1 {
		// There are exactly two groups: the nodes that have the item, and those that lack it.
		present, absent := slices.Index(names, r.name), slices.Index(names, "")
		return fmt.Sprintf("%s exists on %s but not on %s", Noun(r.name), nodes[present], nodes[absent])
	}
	if values, nodes := r.groupBy(func(x api.InventoryItem) string { return x.Value }); len(values) > 1 {
		return r.describeValues(values, nodes)
	}
	if _, nodes := r.groupBy(func(x api.InventoryItem) string { return x.Access }); len(nodes) > 1 {
		return "the owner or mode of " + r.name + " differs between " + strings.Join(nodes, " and ")
	}
	return ""
}

func (r row) describeValues(values, nodes []string) string {
	if path.IsAbs(r.name) {
		return r.name + " differs between " + strings.Join(nodes, " and ")
	}
	for i := range values {
		values[i] += " on " + nodes[i]
	}
	if strings.HasPrefix(r.name, Package) {
		return Noun(r.name) + " has version " + strings.Join(values, " and ")
	}
	return Noun(r.name) + " has ID " + strings.Join(values, " and ")
}

// fingerprints returns Difference.Fingerprints. For a file it uses Revision, which changes with each edit. Unlike the
// hash in Value, that does not depend on the key, so an accepted difference survives a change of the key.
func (r row) fingerprints() (all []string) {
	for _, node := range r.nodes {
		all = append(all, Fingerprint(node, r.name, cmp.Or(r.items[node].Revision, r.items[node].Value)))
	}
	return all
}

// Noun returns the name of an item as a sentence has it, such as "user shop".
func Noun(name string) string {
	if path.IsAbs(name) {
		return name
	}
	return strings.Replace(name, ":", " ", 1)
}
