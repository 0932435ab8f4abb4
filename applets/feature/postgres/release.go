// This file gives the data of a removed service back to the administrator. While the cluster manages a data folder, a
// guard (guard.go) makes every start by hand fail. Each node keeps a record of its guarded folders. When a folder is
// no longer in cluster.conf, Release sets it up as a primary or a standby, and then removes the guard.

package postgres

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"sync"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// guardedFolder has a file for each Guarded of this node. packaging/scriptlet reads them too.
const guardedFolder = "/var/lib/haobox/postgres"

// Guarded is a data folder in which this node has installed a guard. The record outlasts the resource, because a node
// may be off while its service is removed.
type Guarded struct {
	// Data, Name, User and Config are parameters of the resource.
	Data   string `json:"data"`
	Name   string `json:"name"`
	User   string `json:"user"`
	Config string `json:"config_file,omitempty"`
	// Service is the name of the service with the instances, and Node is that of this node.
	Service string `json:"service"`
	Node    string `json:"node"`
	// WasPrimary says that the data were not those of a standby when the cluster first started them.
	WasPrimary bool `json:"was_primary,omitempty"`
}

// guardLocks has a *sync.Mutex for each data folder. It orders a start and a release.
var guardLocks sync.Map

func (g guard) lock() (unlock func()) {
	entry, _ := guardLocks.LoadOrStore(g.recordFile(), new(sync.Mutex))
	mu, _ := entry.(*sync.Mutex)
	mu.Lock()
	return mu.Unlock
}

func (g guard) recordFile() string {
	return fmt.Sprintf("%s/%.8x.json", guardedFolder, sha256.Sum256([]byte(g.data)))
}

// claimFile returns the file that shows that the cluster is using the data folder. It holds that folder's path, from
// before the start of a server until the stop of the resource.
func (g guard) claimFile() string { return g.run + "/claimed" }

// claim prepares a start by the cluster. A guard that cannot be written does not keep the database down; each check
// tries again, and reports it.
func (g guard) claim() error {
	defer g.lock()()
	g.call.Warn(g.register())
	g.call.Warn(g.install())
	return g.call.WriteText(g.claimFile(), g.data, 0o644)
}

func readGuarded(files platform.FS, name string) (x Guarded, ok bool) {
	text, err := files.ReadFile(name)
	ok = err == nil && json.Unmarshal(text, &x) == nil && path.IsAbs(x.Data)
	return x, ok
}

// register writes the record of the guard, unless it is up to date.
func (g guard) register() error {
	old, known := readGuarded(g.call.Env.FS, g.recordFile())
	firstStart := !known && g.call.Action == "start"
	startsAsPrimary := firstStart && !g.call.Exists(g.data+"/standby.signal")
	now := Guarded{
		Data: g.data, Name: g.call.Name, User: g.call.Param("user"), Config: g.call.Param("config_file"),
		Service: cmp.Or(g.meta("service"), old.Service), Node: cmp.Or(g.meta("on_node"), old.Node),
		WasPrimary: old.WasPrimary || startsAsPrimary,
	}
	if now == old {
		return nil
	}
	text, _ := json.Marshal(now) // It has only texts and a boolean.
	return g.call.WriteText(g.recordFile(), string(text)+"\n", 0o644)
}

// ListGuarded returns the guarded data folders of this node. One whose record cannot be read keeps its guard.
func ListGuarded(files platform.FS) (all []agents.Guarded) {
	entries, _ := files.ReadDir(guardedFolder) // Most nodes have none.
	for _, e := range entries {
		if x, ok := readGuarded(files, guardedFolder+"/"+e.Name()); ok && path.Ext(e.Name()) == ".json" {
			all = append(all, agents.Guarded{
				Data: x.Data, Service: x.Service, Node: x.Node, WasPrimary: x.WasPrimary,
				Configured: x.Configured, Release: x.Release,
			})
		}
	}
	return all
}

// Configured reports whether any service of a cluster.conf uses the data folder, and whether the service or the
// resource of x is still there. A service also counts if it has a fault, or may no longer run on this node.
func (x Guarded) Configured(doc *xmldoc.Document) (data, service bool) {
	rm := doc.Root.Child("rm")
	if rm == nil {
		return false, false
	}
	var names []string // of the resources with this data folder
	rm.Walk(func(e *xmldoc.Element) {
		if e.Name == "postgres" && path.Clean(e.Get("data")) == x.Data {
			names = append(names, e.Get("name"))
		}
	})
	for _, top := range rm.ChildrenNamed("service") {
		top.Walk(func(e *xmldoc.Element) {
			if name := cmp.Or(e.Get("ref"), e.Get("name")); e.Name == "postgres" {
				data = data || slices.Contains(names, name)
				service = service || name == x.Name || top.Get("name") == x.Service
			}
		})
	}
	return data, service
}

// Release removes the guard, and returns a line for the administrator. The next start of the server is that of a
// primary if writable is set, and that of a standby otherwise. The line is "" if there was nothing to do.
func (x Guarded) Release(env platform.Env, m agents.Machine, writable bool) (string, error) {
	p, err := openInstance(env, m, x.Name, []agents.Param{
		{Name: "data", Value: x.Data}, {Name: "user", Value: x.User}, {Name: "config_file", Value: x.Config},
	})
	done := false
	if err == nil {
		done, err = newGuard(p.action).release(x, writable)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("release the server in %s on %s: %w; it does not start while %[1]s/%[4]s exists",
			x.Data, x.Node, err, guardName)
	case !done:
		return "", nil
	case writable:
		return fmt.Sprintf("the server in %s on %s can be started by hand again, as the primary", x.Data, x.Node), nil
	}
	return fmt.Sprintf("the server in %s on %s can be started by hand again, as a standby", x.Data, x.Node), nil
}

// release reports false if the record has changed or gone since x was read, or if the guard was already removed by
// hand. It syncs standby.signal before it removes the guard, so that a crash cannot leave a standby that would start
// as a primary.
func (g guard) release(x Guarded, writable bool) (done bool, err error) {
	defer g.lock()()
	now, _ := readGuarded(g.call.Env.FS, g.recordFile()) // A missing record is zero, and so differs from x.
	if now != x {
		return false, nil
	}
	if _, err := g.call.Env.FS.Stat(g.data + "/PG_VERSION"); err != nil {
		return false, err // Its disk may be mounted later.
	}
	if g.call.ReadText(g.claimFile()) == g.data {
		return false, agents.ErrInUse
	}
	if _, err := g.call.Env.FS.Stat(g.data + "/" + guardName); errors.Is(err, os.ErrNotExist) {
		return false, g.call.Env.FS.Remove(g.recordFile()) // A person has removed it, and chosen the role.
	}
	// After a shortage of memory or descriptors, the list of the processes in the data folder may be incomplete.
	if len(processes{g.action}.list().InData()) > 0 || g.call.Shortage() != nil {
		return false, agents.ErrInUse
	}
	if writable {
		err = g.dir.writeData("standby.signal", "") // An empty text removes the file.
	} else {
		err = g.dir.markStandby()
	}
	if err != nil {
		return false, err
	}
	if err := g.dir.syncFolder(g.data); err != nil {
		return false, err
	}
	if err := g.lift(); err != nil { // This removes the guard.
		return false, err
	}
	if err := g.dir.syncFolder(g.data); err != nil {
		return false, err
	}
	return true, g.call.Env.FS.Remove(g.recordFile())
}
