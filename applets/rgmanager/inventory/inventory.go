// Package inventory examines what the application of a service consists of on this node: its units, accounts, packages
// and configuration files. It also finds what this node lacks to start it. It changes nothing, and no content of a
// file leaves it. Package inventorydiff finds the differences between the nodes.
//
//	inventory.go  the Collector, and one survey of one application
//	units.go      what the units name, and what they cannot start without
//	packages.go   what dpkg or rpm has installed
//	files.go      which files count, and their hashes
//	named.go      the files that the configuration names
//	mentions.go   how a path is found in a configuration file
//	accounts.go   users and groups, and how to change their IDs
//	data.go       who runs the application, and who owns its data
//	watch.go      the repeated surveys of a running rgmanager
package inventory

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// Application is what cluster.conf says about a service that has units or init scripts.
type Application struct {
	// Service is the full name of the service.
	Service string `json:"service"`
	// Nodes are the nodes that may run it.
	Nodes []string `json:"nodes"`
	// Units has at least one element.
	Units []Unit `json:"units"`
	// Points are the mount points of its file systems.
	Points []string `json:"points,omitempty"`
	// LateFiles says that another resource or service may provide its files, except in the system's own directories.
	LateFiles bool `json:"late_files,omitempty"`
	// Exclude matches what is neither compared nor required.
	Exclude resource.Exclusions `json:"exclude,omitempty"`
}

// Unit is a unit that a resource runs.
type Unit struct {
	Name string `json:"name"`
	// Resource is "type:name".
	Resource string `json:"resource"`
	// Required is false for the unit of an init script, which may also run without it.
	Required bool `json:"required,omitempty"`
}

// Applications returns the applications of a configuration, and the mount points of all its services. nodes are the
// names of all nodes.
func Applications(set *resource.Set, nodes []string) (all []Application, points []string) {
	units := map[string][]Unit{}
	const anyNode = ""
	for _, c := range rivals.Claims(set, anyNode) {
		// A claim is what only the cluster may start. Own marks that of a <systemd> or <script>, which has one unit.
		if !c.Own {
			continue
		}
		for _, service := range c.Services {
			units[service] = append(units[service], Unit{Name: c.Units[0], Resource: c.Resource, Required: c.Required})
		}
	}
	for _, top := range set.Tree {
		a := Application{Service: top.ID(), Units: units[top.ID()], Exclude: top.Exclusions()}
		providers := 0 // These are resources whose start may bring disks that cluster.conf does not name.
		top.All(func(x *resource.Node) {
			if point := x.Resource.Value("mountpoint"); path.IsAbs(point) {
				a.Points = append(a.Points, path.Clean(point))
			}
			if x != top && catalog.MayProvide(x.Resource.Rule.Type) {
				providers++
			}
		})
		points = append(points, a.Points...)
		if a.Units != nil {
			// One provider may be the application's own resource. A second one, or a service that this one depends on,
			// may bring files that are missing until the start.
			a.LateFiles = providers > 1 || set.Relations(top).Depend != nil
			a.Nodes = slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !set.Allows(top, node) })
			all = append(all, a)
		}
	}
	return all, points
}

// Request asks for the inventory of an application.
type Request struct {
	Application
	// Uses are the units, accounts and files that the other nodes have found it to use.
	Uses []string `json:"uses,omitempty"`
	// Reference has the IDs of the users and groups that own the data, and the files that the application needs.
	Reference Reference `json:"reference,omitzero"`
	// Data says what the mount points have on this node.
	Data DataState `json:"-"`
}

// Reference is what the node reports that runs the service or has its data, or that did so last.
type Reference struct {
	Node string `json:"node"`
	// Owners is its api.Inventory.DataOwners, and Files are its NamedFiles.
	Owners []api.InventoryItem `json:"owners,omitempty"`
	Files  []string            `json:"files,omitempty"`
}

// NamedFiles returns the files that a node has, and that its configuration names.
func NamedFiles(x api.Inventory) []string {
	return slices.DeleteFunc(slices.Clone(x.Uses), func(use string) bool { return !path.IsAbs(use) })
}

// Result is the answer to a Request.
type Result struct {
	// Inventory lists all its items.
	Inventory api.Inventory
	// Lacks is what would make a start on this node fail.
	Lacks []api.Shortfall
}

// Collector takes inventories. It reads a file, or starts a program, only if what it remembers may be out of date. It
// is for one goroutine at a time.
type Collector struct {
	node     rivals.Node
	packages *Packages
	files    files
	accounts accounts
	// usage is indexed by service.
	usage map[string]*usage
}

// NewCollector returns a collector for a node. Several of them may share the packages.
func NewCollector(node rivals.Node, packages *Packages) *Collector {
	return &Collector{
		node: node, packages: packages, files: files{fs: node.Env.FS}, accounts: accounts{env: node.Env},
		usage: map[string]*usage{},
	}
}

// Begin begins a round of calls of Take. secret is that of the cluster; with nil, no content is compared. points are
// the mount points of all services, below which no file is touched.
func (c *Collector) Begin(secret []byte, points []string) {
	c.files.begin(deriveKey(secret), points)
	c.accounts.begin()
}

// deriveKey returns the key for the hashes of files, which is used for nothing else.
func deriveKey(secret []byte) []byte {
	if secret == nil {
		return nil
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("haobox inventory"))
	return mac.Sum(nil)
}

// method counts the changes to what an inventory covers. While the nodes are updated, those with different releases
// would otherwise seem to differ.
const method = 2

// survey is one call of Take.
type survey struct {
	*Collector
	Request
	items map[string]api.InventoryItem
	// roots are the files and directories to compare.
	roots map[string]bool
	// mentions are the paths that the units name.
	mentions []mention
	// uses has the units, accounts and files that were found, and becomes api.Inventory.Uses. The value is true only
	// for an account with which the application itself runs.
	uses map[string]bool
	// running names the units that are active, and processes are theirs.
	running   []string
	processes []int
	lacks     []api.Shortfall
	// lacking has the item of each of lacks.
	lacking []string
	// spareID is the last unused user or group ID that a piece of advice has proposed.
	spareID int
	// err is the first thing that could not be found out.
	err error
}

// Take examines an application. If anything could not be found out, it returns an error, and the result must not be
// used: a partial inventory would look like a difference.
func (c *Collector) Take(ctx context.Context, r Request) (Result, error) {
	s := &survey{
		Collector: c, Request: r,
		items: map[string]api.InventoryItem{}, roots: map[string]bool{}, uses: map[string]bool{},
	}
	s.addUnits(ctx)
	s.addFiles(ctx)
	s.addNamed()
	owners := s.dataOwners(ctx)
	inv := api.Inventory{Service: r.Service, Uses: slices.Sorted(maps.Keys(s.uses)), Running: s.running != nil}
	// Every node examines all that any node has found, so that the inventories can be compared.
	uses := slices.Compact(slices.Sorted(slices.Values(slices.Concat(inv.Uses, r.Uses))))
	s.addAccounts(ctx, uses)
	s.compareNamed(ctx, uses)
	s.checkIDs(ctx)
	maps.DeleteFunc(s.items, func(name string, _ api.InventoryItem) bool { return r.Exclude.Match(name) })
	for _, name := range owners {
		if item, exists := s.items[name]; exists {
			inv.DataOwners = append(inv.DataOwners, api.InventoryItem{Name: name, Value: item.Value})
		}
	}
	// Only inventories with the same scope are compared. It covers the key of the hashes, and what was examined.
	inv.Scope = c.files.hash(fmt.Sprint(method, uses, r.Points, r.Exclude))
	return Result{Inventory: inventorydiff.WithItems(inv, s.items), Lacks: s.lacks}, cmp.Or(s.err, ctx.Err())
}

// fail notes an error, which may be nil.
func (s *survey) fail(err error) { s.err = cmp.Or(s.err, err) }

// lack notes that a resource cannot start because of an item. Each item is reported once.
func (s *survey) lack(resourceID, item, text string) {
	if slices.Contains(s.lacking, item) || s.Exclude.Match(item) {
		return
	}
	s.lacking = append(s.lacking, item)
	text = inventorydiff.Noun(item) + " " + text
	s.lacks = append(s.lacks, api.Shortfall{Service: s.Service, Resource: resourceID, Text: text})
}
