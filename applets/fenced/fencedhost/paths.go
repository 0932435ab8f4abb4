//go:build linux

// This file tries this node's network path to the fence devices of the other members, without a login. A "proof" is
// the full test of a device, with a login. Only one node proves each device, but any node may have to fence.

package fencedhost

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
)

// These times are our choice.
const (
	// reachEvery is the pause between two tries of the paths. reachAgain takes its place while one fails.
	reachEvery = time.Minute
	reachAgain = 10 * time.Second
	// reachGrace is how long a path must fail before the node reports it. A restart of the server is shorter.
	reachGrace = 20 * time.Second
)

// pathWatch is what this node knows of its paths to the fence devices.
type pathWatch struct {
	// failingSince is when the first of the failed tries began, by the name of the device. Only update uses it.
	failingSince map[string]time.Time
	// someDown has the devices that are reached at only some of their addresses. Whether that matters is for a proof
	// to say, because the other systems may be down. Only update uses it.
	someDown map[string]guestwatch.SomeDownError
	// lost are the devices that this node reports. Any goroutine may read it. It is nil before the first try.
	lost atomic.Pointer[[]selfcheck.Device]
}

func (w *pathWatch) devices() []selfcheck.Device {
	if lost := w.lost.Load(); lost != nil {
		return *lost
	}
	return nil
}

// update takes the result of one try, which lasted from began to ended. faults has the devices that were not reached.
// It reports whether a path has begun to fail or is back.
func (w *pathWatch) update(began, ended time.Time, faults map[string]error) (changed bool) {
	since, someDown := map[string]time.Time{}, map[string]guestwatch.SomeDownError{}
	var lost []selfcheck.Device
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		if down, is := errors.AsType[guestwatch.SomeDownError](faults[name]); is {
			someDown[name] = down
			continue
		}
		first, known := w.failingSince[name]
		if !known {
			first, changed = began, true
		}
		since[name] = first
		if known && ended.Sub(first) >= reachGrace { // One failed try is never enough, however long it took.
			lost = append(lost, selfcheck.Device{Name: name, Unreachable: true, PathFault: faults[name].Error()})
		}
	}
	changed = changed || len(since) != len(w.failingSince) // Without a new fault, another count means a path is back.
	changed = changed || !maps.EqualFunc(someDown, w.someDown, slices.Equal)
	w.failingSince, w.someDown = since, someDown
	w.lost.Store(&lost)
	return changed
}

// watchPaths tries the paths until the daemon ends. A path that changes calls for new proofs.
func (h *daemonHost) watchPaths() {
	for pause := reachEvery; h.d.Env.Clock.Sleep(h.ctx, pause) == nil; {
		var members []cluster.NodeID
		err := h.inLoop(h.ctx, func() { members = h.Core().Info().Members })
		if err != nil {
			continue // The daemon is shutting down, so the next Sleep ends the loop.
		}
		conf, began := h.d.Conf(), h.Now()
		// If cluster.conf switches the proofs off, no node is left. The empty try then clears the earlier faults.
		others := slices.DeleteFunc(slices.Clone(conf.Nodes), func(n config.Node) bool {
			id := cluster.NodeID(n.ID)
			isOtherMember := id != h.engine.Local().ID && slices.Contains(members, id)
			return !conf.FenceDaemon.Prove || !isOtherMember
		})
		faults := h.opts.Drivers.Reach(h.ctx, h.agentEnv, conf, others)
		if h.paths.update(began, h.Now(), faults) {
			h.d.Loop.Post(func() { h.Step(fencing.ProveAgain{}) })
		}
		pause = reachEvery
		if len(h.paths.failingSince) > 0 {
			pause = reachAgain
		}
	}
}
