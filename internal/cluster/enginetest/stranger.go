package enginetest

import (
	"sync"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// Stranger plays a process of another release in a group of replicas. It follows the replication protocol, but the
// test chooses its snapshot and its commands, and it ignores those of the others. It is safe for concurrent use.
type Stranger struct {
	t        testing.TB
	group    cluster.Group
	stop     func()
	snapshot []byte

	mu      sync.Mutex
	replica *cluster.Replica
	// early are events from before there was a replica.
	early []cluster.Event
	// ended says that it has left the group, or lost the engine.
	ended bool
	// askedForSum says that the replica has called Sum in the present step, because the members compare their states.
	askedForSum bool
}

// NewStranger joins a group. snapshot is what it gives to members that take over its state.
// It accepts the state of others without reading it.
func NewStranger(t testing.TB, e cluster.Engine, group string, snapshot []byte) *Stranger {
	t.Helper()
	s := &Stranger{t: t, snapshot: snapshot}
	g, err := e.Join(group, s.event)
	if err != nil {
		t.Fatal(err)
	}
	s.group = g
	stop, err := e.Watch(func(ev cluster.Event) {
		if _, is := ev.(cluster.Quorum); is {
			s.event(ev)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	s.stop = stop
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replica = cluster.NewReplica(stateOf{s}, g.Self())
	for _, ev := range s.early {
		s.step(ev)
	}
	return s
}

// event is called by the engine.
func (s *Stranger) event(ev cluster.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	if s.replica == nil {
		s.early = append(s.early, ev)
		return
	}
	s.step(ev)
}

// step gives an event to the replica, and sends what that returns. The caller holds s.mu.
func (s *Stranger) step(ev cluster.Event) {
	if _, lost := ev.(cluster.Lost); lost {
		s.ended = true
		return
	}
	send, err := s.replica.Step(ev)
	// The stranger withholds its checksum, so that the comparison never ends. Otherwise a member's state might be
	// replaced for differing from the stranger's.
	if s.askedForSum {
		s.askedForSum, send = false, nil
	}
	for _, b := range send {
		if err == nil {
			err = s.group.Send(b)
		}
	}
	if err != nil {
		s.t.Errorf("stranger: %v", err)
	}
}

// Members returns how many processes are in the group, or 0 while the stranger's replica is not up to date.
func (s *Stranger) Members() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.replica.Current() {
		return 0
	}
	return len(s.replica.View().Members)
}

// Send sends a command.
func (s *Stranger) Send(command []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.group.Send(s.replica.Command(command)); err != nil {
		s.t.Errorf("stranger: send: %v", err)
	}
}

// Leave leaves the group in order.
func (s *Stranger) Leave() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.stop()
	if err := s.group.Leave(); err != nil {
		s.t.Errorf("stranger: leave: %v", err)
	}
}

// stateOf is the Stranger as its replica sees it.
type stateOf struct{ s *Stranger }

func (stateOf) Apply(cluster.Member, []byte) {}
func (m stateOf) Snapshot() []byte           { return m.s.snapshot }
func (stateOf) Restore([]byte, bool)         {}
func (stateOf) Changed(cluster.View, bool)   {}
func (stateOf) Dropped([]byte)               {}

// Versions claims all versions, so that the others take the stranger in and get to see its bytes.
func (stateOf) Versions() (oldest, newest uint8) { return 1, 255 }
func (stateOf) Refused() []byte                  { return nil }
func (stateOf) Agreed(cluster.Agreement)         {}
func (stateOf) Differed([]cluster.Member)        {}

// Sum is called from within step, so s.mu is held.
func (m stateOf) Sum() uint64 {
	m.s.askedForSum = true
	return 0
}
