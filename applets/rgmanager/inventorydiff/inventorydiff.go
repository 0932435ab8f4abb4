// Package inventorydiff finds the differences between the inventories that the nodes have taken of an application,
// and puts them into words. Package inventory takes them. The preflight and the status both ask this package.
//
// An inventory lists what an application uses on one node: files, accounts, packages and systemd units. Its items are
// divided into buckets by their names. A node reports one hash for each bucket (Sums), and lists the items only of
// those buckets whose hashes differ on another node. A set of buckets, such as Listed, is a bit mask.
package inventorydiff

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// These prefixes begin the names of everything but files.
const (
	User    = "user:"
	Group   = "group:"
	Package = "package:"
	Unit    = "unit:"
)

const (
	// buckets is the number of bits in api.Inventory.Listed.
	buckets    = 16
	allBuckets = 1<<buckets - 1
	// sumSize is the length of a bucket's hash in bytes. Our choice: one difference in four billion goes unnoticed.
	sumSize = 4
	// hashSize is the length of all other hashes in bytes. Our choice: that makes eight characters.
	hashSize = 6
	// itemBudget is how many bytes the listed items of all services may take in a node's report. Our choice: that is
	// enough for a hundred differences between applications of 300 files each.
	itemBudget = 128 << 10
	// itemOverhead is what an item takes besides its name and value, in bytes.
	itemOverhead = 26
)

// Nodes has the inventories of one service, by the names of their nodes.
type Nodes map[string]api.Inventory

// Reports has what the working members have reported, by their names.
type Reports map[string]api.Inventories

// Of returns the inventories of a service.
func (r Reports) Of(service string) Nodes {
	all := Nodes{}
	for node, report := range r {
		// Report has sorted the services by name.
		if i, found := slices.BinarySearchFunc(report.Services, api.Inventory{Service: service}, byService); found {
			all[node] = report.Services[i]
		}
	}
	return all
}

func byService(a, b api.Inventory) int { return strings.Compare(a.Service, b.Service) }

// Uses returns the units, accounts and files that any of the nodes has found the application to use.
func (n Nodes) Uses() (names []string) {
	for _, x := range n {
		names = append(names, x.Uses...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Fingerprint returns a short hash of some values. It has no key, so they must not be secret.
func Fingerprint(values ...any) string {
	h := sha256.New()
	fmt.Fprintln(h, values...)
	return Shorten(h.Sum(nil))
}

// Shorten returns the beginning of a hash as text.
func Shorten(sum []byte) string { return base64.RawURLEncoding.EncodeToString(sum[:hashSize]) }

func bucketOf(name string) int { return int(sha256.Sum256([]byte(name))[0]) % buckets }

// inBuckets returns those items that belong to a set of buckets.
func inBuckets(items []api.InventoryItem, set uint16) (found []api.InventoryItem) {
	if set == 0 {
		return nil
	}
	for _, item := range items {
		if set&(1<<bucketOf(item.Name)) != 0 {
			found = append(found, item)
		}
	}
	return found
}

// WithItems returns x as a complete inventory of the items: it lists all buckets, and has their hashes. The keys of
// the map become the names of the items.
func WithItems(x api.Inventory, items map[string]api.InventoryItem) api.Inventory {
	x.Listed, x.Items, x.Sums = allBuckets, nil, nil
	var contents [buckets][]byte
	for _, name := range slices.Sorted(maps.Keys(items)) {
		item, bucket := items[name], bucketOf(name)
		item.Name = name
		x.Items = append(x.Items, item)
		contents[bucket] = fmt.Appendln(contents[bucket], name, item.Value, item.Access)
	}
	for _, content := range contents {
		sum := sha256.Sum256(content)
		x.Sums = append(x.Sums, sum[:sumSize]...)
	}
	return x
}

// inScope returns the inventories that have the given scope and a hash for each bucket. The scope is a hash of what
// was examined and of the key that was used, so only those can be compared with each other.
func (n Nodes) inScope(scope string) Nodes {
	same := maps.Clone(n)
	maps.DeleteFunc(same, func(_ string, x api.Inventory) bool {
		return x.Scope != scope || len(x.Sums) != buckets*sumSize
	})
	return same
}

// differingFrom returns the set of buckets in which any of the inventories differs from x. n must be a result of
// inScope, so that all Sums have the full length.
func (n Nodes) differingFrom(x api.Inventory) (set uint16) {
	for _, other := range n {
		for i := range x.Sums {
			if x.Sums[i] != other.Sums[i] {
				set |= 1 << (i / sumSize)
			}
		}
	}
	return set
}

// Report returns what a node tells the others about its own inventories, which must come from WithItems. A service
// whose differing items do not fit into the rest of itemBudget is reported with its hashes alone.
func Report(own []api.Inventory, others Reports) (r api.Inventories) {
	room := itemBudget
	for _, x := range slices.SortedFunc(slices.Values(own), byService) {
		x.Listed = others.Of(x.Service).inScope(x.Scope).differingFrom(x)
		x.Items = inBuckets(x.Items, x.Listed)
		size := 0
		for _, item := range x.Items {
			size += len(item.Name) + len(item.Value) + itemOverhead
		}
		if size > room {
			x.Listed, x.Items, x.Truncated = 0, nil, true
		} else {
			room -= size
		}
		r.Services = append(r.Services, x)
		r.Digest = Fingerprint(r.Digest, x)
	}
	return r
}

// View is what a node needs to know of the cluster to take its own inventories.
type View struct {
	// Others has the reports of the other nodes.
	Others Reports
	// Started has the services that are started on this node.
	Started map[string]bool
}

// Equal reports whether two views lead to the same inventories.
func (v View) Equal(w View) bool {
	return maps.Equal(v.Started, w.Started) &&
		maps.EqualFunc(v.Others, w.Others, func(a, b api.Inventories) bool { return a.Digest == b.Digest })
}
