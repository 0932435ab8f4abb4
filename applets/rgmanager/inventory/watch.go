package inventory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/pkglock"
)

// An inventory describes what an application consists of on this node: its units, accounts, packages and configuration
// files. This file takes the inventories of all services again and again, in rounds. The "reference" of a service is
// the node that runs it, together with the IDs of the accounts that own its data, and the files that it needs.

// roundLimit is how long the other checks of readiness wait for a round. Our choice: it normally takes milliseconds.
const roundLimit = 10 * time.Second

// updateLimit is how long the results from before a package transaction stay. Our choice: an update that takes longer
// is waiting for a person, and must not hide a fault for days.
const updateLimit = 30 * time.Minute

// Watch keeps taking the inventories of the services that this node may run. It is for one goroutine at a time.
type Watch struct {
	// last is the outcome of the last round that has ended.
	last Outcome
	// pending delivers that of the round that is under way, which owns the fields below. It is nil between rounds.
	pending chan Outcome

	collector *Collector
	// services has those of the last round.
	services map[string]watched
	// updateBegan is when the current package transaction was first seen. It is zero without one.
	updateBegan time.Time
}

// watched is what a Watch remembers of a service.
type watched struct {
	Result
	reference Reference
}

// Round is what the cluster looks like at one moment.
type Round struct {
	// Applications are the services that have units or init scripts. Points are the mount points of all services.
	Applications []Application
	Points       []string
	// Secret is that of the cluster, or nil.
	Secret []byte
	inventorydiff.View
}

// Outcome is what a round has found.
type Outcome struct {
	// Report is for the other nodes.
	Report api.Inventories
	// Lacks is what would make a start on this node fail.
	Lacks []api.Shortfall
	// Fault says why a service has kept its earlier result, or is "".
	Fault string
}

// NewWatch returns a watch that uses a collector.
func NewWatch(c *Collector) *Watch { return &Watch{collector: c} }

// Check runs a round. If that is slow or hangs, it returns the earlier outcome. The round goes on in its
// goroutine, and the next call ignores its own r and waits for that round again.
func (w *Watch) Check(ctx context.Context, r Round) Outcome {
	if w.pending == nil {
		done := make(chan Outcome, 1)
		w.pending = done
		go func() { done <- w.run(ctx, r) }()
	}
	late, stop := w.collector.node.Env.Clock.After(roundLimit)
	defer stop()
	select {
	case w.last = <-w.pending:
		w.pending = nil
	case <-late:
	}
	return w.last
}

func (w *Watch) run(ctx context.Context, r Round) (out Outcome) {
	c, earlier := w.collector, w.services
	w.services = map[string]watched{}
	if len(r.Applications) > 0 {
		c.Begin(r.Secret, r.Points)
	}
	var all []api.Inventory
	for _, a := range r.Applications {
		if !slices.Contains(a.Nodes, c.node.Name) {
			continue
		}
		s, err := w.examine(ctx, a, r.View, earlier[a.Service])
		if err != nil {
			out.Fault = a.Service + ": " + err.Error()
		}
		w.services[a.Service] = s
		out.Lacks = append(out.Lacks, s.Lacks...)
		if s.Inventory.Service != "" { // Otherwise no inventory of it has been taken yet.
			all = append(all, s.Inventory)
		}
	}
	maps.DeleteFunc(c.usage, func(service string, _ *usage) bool {
		_, stays := w.services[service]
		return !stays
	})
	out.Report = inventorydiff.Report(all, r.Others)
	return out
}

// examine takes the inventory of one application. s is what the last round has found, and its result stays after an
// error.
func (w *Watch) examine(ctx context.Context, a Application, view inventorydiff.View, s watched) (watched, error) {
	others := view.Others.Of(a.Service)
	r := Request{Application: a, Uses: others.Uses()}
	// Where the service runs, its data can be examined. Elsewhere, the reference says what a start needs.
	if view.Started[a.Service] {
		r.Data = DataMounted
	} else {
		r.Reference = s.reference.follow(others)
	}
	var err error
	s.Result, err = w.renew(ctx, r, s.Result)
	s.reference = r.Reference
	s.Inventory.Running = view.Started[a.Service]
	return s, err
}

// renew returns a new result, or else the earlier one. Files and accounts come and go during a package transaction,
// which may also begin while the inventory is taken.
func (w *Watch) renew(ctx context.Context, r Request, earlier Result) (Result, error) {
	if w.updating() {
		return earlier, nil
	}
	result, err := w.collector.Take(ctx, r)
	if err != nil || w.updating() {
		return earlier, err
	}
	return result, nil
}

// updating reports whether a package manager has been at work for less than updateLimit.
func (w *Watch) updating() bool {
	env := w.collector.node.Env
	if pkglock.Transaction(env.FS) == "" {
		w.updateBegan = time.Time{}
		return false
	}
	w.updateBegan = cmp.Or(w.updateBegan, env.Clock.Now())
	return env.Clock.Now().Sub(w.updateBegan) < updateLimit
}

// follow returns the reference after new reports of the other nodes. If the reference node no longer reports, its last
// report is kept. That is needed most after that node has failed, to decide which node can take the service.
func (r Reference) follow(others inventorydiff.Nodes) Reference {
	for _, node := range slices.Sorted(maps.Keys(others)) {
		if others[node].Running {
			r.Node = node
		}
	}
	if x, reports := others[r.Node]; reports {
		r.Owners, r.Files = x.DataOwners, NamedFiles(x)
	}
	return r
}
