//go:build linux

// Package engine makes a cluster.Engine from the corosync daemon of this node, or from the embedded engine. It also
// reads and writes the values that haobox keeps in corosync.
//
// An engine never reconnects. When corosync exits, all groups and watches receive Lost. The node has then lost its
// membership, and the others may be about to fence it, so the daemon has to decide what to do before it opens a new
// engine.
package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// openPause is the pause between two attempts of Wait.
const openPause = 200 * time.Millisecond

// Wait opens an engine as soon as there is one. open is tried again while it
// says cluster.ErrNotRunning; ctx ends that.
func Wait(
	ctx context.Context, clock platform.Clock, open func(context.Context) (cluster.Engine, error),
) (cluster.Engine, error) {
	for {
		e, err := open(ctx)
		if err == nil || !errors.Is(err, cluster.ErrNotRunning) {
			return e, err
		}
		if clock.Sleep(ctx, openPause) != nil {
			return nil, err
		}
	}
}

// watches are the subscribers of an engine: the functions that were given to cluster.Engine.Watch.
type watches struct {
	// mu guards the fields below. It is never held while an event is delivered.
	mu sync.Mutex
	// all is only appended to or replaced by a copy, so publish can go through it without the lock.
	all []*watch
	// membership and quorum are the last such events, which a new watch gets first.
	membership cluster.Membership
	quorum     cluster.Quorum
	// endedBy says why the engine has ended. It is nil until then.
	endedBy error
}

// watch is one function that Watch was given. Its lock is held while deliver runs.
type watch struct {
	mu      sync.Mutex
	stopped bool
	deliver func(cluster.Event)
}

func (w *watch) notify(ev cluster.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stopped {
		w.deliver(ev)
	}
}

// add subscribes and delivers the present state. The function that it returns ends the watch. That function waits for
// a running call of deliver, so deliver must not call it.
func (s *watches) add(deliver func(cluster.Event)) (func(), error) {
	w := &watch{deliver: deliver}
	w.mu.Lock() // Later events wait until the present membership and quorum are delivered.
	defer w.mu.Unlock()
	s.mu.Lock()
	if s.endedBy != nil {
		s.mu.Unlock()
		return nil, s.endedBy
	}
	s.all = append(s.all, w)
	m, q := s.membership, s.quorum
	s.mu.Unlock()
	m.Joined, m.Left = nil, nil // That change happened before this watch began.
	deliver(m)
	deliver(q)
	return func() { s.remove(w) }, nil
}

// remove ends one watch. Its function is not called after remove has returned.
func (s *watches) remove(w *watch) {
	w.mu.Lock()
	w.stopped = true
	w.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, o := range s.all {
		if o == w {
			s.all = append(s.all[:i:i], s.all[i+1:]...) // The capped slice leaves the old array as it is.
			return
		}
	}
}

// publish keeps and delivers an event.
func (s *watches) publish(ev cluster.Event) {
	s.mu.Lock()
	switch ev := ev.(type) {
	case cluster.Membership:
		s.membership = ev
	case cluster.Quorum:
		s.quorum = ev
	}
	all := s.all[:len(s.all):len(s.all)]
	s.mu.Unlock()
	for _, w := range all {
		w.notify(ev)
	}
}

// end ends all watches. If lost is true, each gets cluster.Lost first.
func (s *watches) end(err error, lost bool) {
	s.mu.Lock()
	if s.endedBy != nil {
		s.mu.Unlock()
		return
	}
	s.endedBy = err
	all := s.all
	s.all = nil
	s.mu.Unlock()
	for _, w := range all {
		if lost {
			w.notify(cluster.Lost{Err: err})
		}
		w.mu.Lock()
		w.stopped = true
		w.mu.Unlock()
	}
}

// state returns the last membership and quorum.
func (s *watches) state() (cluster.Membership, cluster.Quorum, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.membership, s.quorum, s.endedBy
}

// asLost returns cluster.ErrLost with the text of err as its reason. It does not wrap err.
func asLost(err error) error { return fmt.Errorf("%w (%v)", cluster.ErrLost, err) }
