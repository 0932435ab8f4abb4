package preflight

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// A check that starts a program is repeated when a file that it may depend on has changed, and otherwise only after
// one of these times. All are our choice.
const (
	// keepFailure is how long a failure counts without another look.
	keepFailure = 15 * time.Second
	// keepDisk is the same for a disk that was fine. Nothing but a read shows that it no longer answers, and a read
	// may hang, so it needs a program.
	keepDisk = 45 * time.Second
	// keepValidation is the same for a validate-all that has passed.
	keepValidation = 10 * time.Minute
)

// Watch repeats the checks of a preflight for services that are active, to find out before a failover whether this
// node could start them. It is for one configuration, and for one goroutine at a time.
type Watch struct {
	node Node
	// services has those that were checked in the last round.
	services map[string]*watched
	// tops has the root of each service's resource tree, by its ID.
	tops map[string]*resource.Node
	// required names the systemd units that must be installed, each with the services that use it.
	required []rivals.Claim
	// points are the mount points of all services.
	points []string

	firewall firewallMemory
}

// watched is what a Watch remembers of a service.
type watched struct {
	candidate
	// running says that a check has not returned yet. The other fields belong to that check.
	running atomic.Bool
	results map[check]result
}

// result is the outcome of a check. It counts until a time, and while the files have the same stamp (see stampOf).
type result struct {
	// why says why the resource could not start, or is "" if the check has passed.
	why   string
	stamp string
	until time.Time
}

// NewWatch returns a watch for the services of n.Current.
func NewWatch(n Node) *Watch {
	w := &Watch{node: n, tops: map[string]*resource.Node{}}
	for _, top := range n.Current.Tree {
		w.tops[top.ID()] = top
		top.All(func(x *resource.Node) {
			if point := x.Resource.Value("mountpoint"); point != "" {
				w.points = append(w.points, point)
			}
		})
	}
	w.required = slices.DeleteFunc(rivals.Claims(n.Current, ""), func(c rivals.Claim) bool { return !c.Required })
	return w
}

// Check runs one round of checks, and returns what this node lacks for some services (its shortfalls). nodes are the
// names of all nodes. What cannot be found out is not a shortfall.
func (w *Watch) Check(ctx context.Context, services, nodes []string) []api.Shortfall {
	found := w.node.checkRoom()
	programs := stampOf(w.node.Env.FS, agents.ProgramFolders()...)
	last := w.services
	w.services = make(map[string]*watched, len(services))
	for _, name := range services {
		s := last[name]
		if s == nil && w.tops[name] != nil {
			s = &watched{candidate: w.candidate(w.tops[name], nodes), results: map[check]result{}}
		}
		if s != nil {
			w.services[name] = s
			found = append(found, w.checkService(ctx, s, programs)...)
		}
	}
	return append(found, w.checkUnits(ctx)...)
}

func (w *Watch) candidate(top *resource.Node, nodes []string) candidate {
	c := candidate{Service: Service{Nodes: nodes}, top: top, active: true}
	// A service that depends on another one may use devices and files that exist only while that other service is
	// running. borrowed lists the folders in which something that is missing now is therefore no fault.
	var borrowed []string
	for _, relation := range []string{"depend", "require", "after"} {
		if top.Resource.Value(relation) != "" {
			borrowed = append([]string{"/dev"}, w.points...)
		}
	}
	c.prepare(nil, borrowed) // No other services are being replaced, so nothing is held by them.
	return c
}

// checkService checks a service in a goroutine of its own, because a look at a file may hang. The service is left out
// until that goroutine has returned.
func (w *Watch) checkService(ctx context.Context, s *watched, programs string) []api.Shortfall {
	if ctx.Err() != nil || !s.running.CompareAndSwap(false, true) {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late, stop := w.node.Env.Clock.After(checkLimit)
	defer stop()
	done := make(chan []api.Shortfall, 1)
	go func() {
		found := w.findShortfalls(ctx, s, programs)
		s.running.Store(false)
		done <- found
	}()
	select {
	case found := <-done:
		return found
	case <-late:
	case <-ctx.Done():
	}
	return nil
}

// findShortfalls runs the checks of a service, or reuses their results. programs is the stamp of the folders that hold
// programs, so a result is dropped when a program is installed or removed.
func (w *Watch) findShortfalls(ctx context.Context, s *watched, programs string) []api.Shortfall {
	found := w.checkHealthFile(s.top)
	recall := func(k check, run func() string) string { return w.recall(s, k, programs, run) }
	for _, x := range w.node.examine(ctx, s.candidate, recall) {
		if x.why != "" {
			found = append(found, api.Shortfall{Service: s.top.ID(), Resource: x.resource.ID(), Text: x.why})
		}
	}
	return found
}

// recall returns the last result of a check while that still counts, and otherwise runs the check.
func (w *Watch) recall(s *watched, k check, programs string, run func() string) string {
	files := stampOf(w.node.Env.FS, filesOf(k.resource, w.points)...)
	keep := k.keep()
	if keep == 0 {
		return run()
	}
	if k.resource.Traits().SharedDisk { // A rescan of the disk counts at once.
		for _, f := range storage.OnDisks(k.resource) {
			files += fmt.Sprint(";", f.DeviceSize(w.node.Env))
		}
	}
	now, last := w.node.Env.Clock.Now(), s.results[k]
	if last.stamp == programs+files && now.Before(last.until) {
		return last.why
	}
	why := run()
	if why != "" {
		keep = keepFailure
	}
	s.results[k] = result{why: why, stamp: programs + files, until: now.Add(keep)}
	return why
}

// keep returns how long a check that has passed need not be repeated. It is 0 for those that start no program.
func (k check) keep() time.Duration {
	switch {
	case k.validation && k.resource.Resource.Rule.Type != "script":
		return keepValidation
	case k.resource.Traits().SharedDisk:
		return keepDisk
	}
	return 0
}

// filesOf returns the files that a resource names, except for those at or below the mount points.
func filesOf(x *resource.Node, points []string) (files []string) {
	for _, a := range x.Resource.Attrs {
		file := a.Value
		if agent, ok := resource.ParseOCFAgent(file); ok && a.Name == "agent" {
			file = agent.File()
		}
		mounted := func(point string) bool { return strings.HasPrefix(file+"/", path.Clean(point)+"/") }
		if path.IsAbs(file) && !slices.ContainsFunc(points, mounted) {
			files = append(files, file)
		}
	}
	return files
}

// stampOf returns a text that changes when one of some files does.
func stampOf(files platform.FS, names ...string) string {
	var stamp []byte
	for _, name := range names {
		stamp = append(stamp, ';')
		if info, err := files.Stat(name); err == nil {
			stamp = fmt.Append(stamp, uint32(info.Mode()), info.Size(), info.ModTime().UnixNano())
		}
	}
	return string(stamp)
}

// checkUnits returns the units that are missing for the services of this round.
func (w *Watch) checkUnits(ctx context.Context) (found []api.Shortfall) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	wanted := func(service string) bool { return w.services[service] != nil }
	claims := slices.DeleteFunc(slices.Clone(w.required), func(c rivals.Claim) bool {
		return !slices.ContainsFunc(c.Services, wanted)
	})
	missing := w.node.MissingUnits(ctx, claims)
	for _, c := range claims {
		f, isMissing := missing[c.Resource]
		for _, service := range c.Services {
			if isMissing && wanted(service) {
				found = append(found, api.Shortfall{
					Service: service, Resource: c.Resource, Text: strings.TrimSuffix(f.Text+"; "+f.Remedy, "; "),
				})
			}
		}
	}
	return found
}

// checkRoom returns a shortfall if the daemons could not write their state.
func (n Node) checkRoom() []api.Shortfall {
	for _, folder := range stateFolders {
		room, err := n.Room(n.Env.FS.Path(folder))
		if err == nil && room < minRoom {
			return []api.Shortfall{{Text: "there is no space left for the cluster's state in " + folder +
				": its disk is full or read-only"}}
		}
	}
	return nil
}
