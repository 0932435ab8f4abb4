// Package watch tells at once when something may have happened to a resource: an address or a link (rtnetlink(7)), a
// process (pidfd_open(2)), a mount (proc_pid_mountinfo(5), poll(2)), a unit of systemd (org.freedesktop.systemd1(5),
// PropertiesChanged). An event is only a hint, so the caller has to check the resource to learn what has happened. The
// periodic checks continue, so a lost event only delays the detection of a failure.
//
//	w, err := watch.Open(watch.Config{})
//	w.Set("ip:10.0.0.1", []watch.Target{{Kind: watch.Address, Name: "10.0.0.1"}})
//	for range w.Changed() {
//		for _, key := range w.Take() { check(key) }
//	}
package watch

import (
	"slices"
	"sync"
)

// Kind is the type of a Target.
type Kind uint8

const (
	// Address is an IP address of this machine: removed, found to be a
	// duplicate, the first one of its network, or its link or any other changed its carrier.
	Address Kind = iota + 1
	// Process is a process id: it ended.
	Process
	// Mount is a mount point: it is no longer in the table.
	Mount
	// Unit is a unit of systemd: it is no longer active.
	Unit
)

// Target is something to watch. PID is set for a Process. For the other kinds, Name is the address, the mount point or
// the unit.
type Target struct {
	Kind Kind
	Name string
	PID  int
}

// MissesEarlierLoss reports whether a Watcher stays silent if the target is gone before it is watched. For a process
// or a mount, it reports that at once.
func (t Target) MissesEarlierLoss() bool { return t.Kind == Address || t.Kind == Unit }

// MaxTargets bounds the targets of one Watcher. Our choice: 1,000 services with a
// few resources each stay far below it; each process costs a descriptor.
const MaxTargets = 16384

// pending collects the keys given to Watcher.Set whose targets have had an event, until they are taken. However many
// events come, it holds each key once. Watcher embeds it, and so gets Changed and Take.
type pending struct {
	mu   sync.Mutex
	keys map[string]bool
	c    chan struct{}
}

func newPending() *pending { return &pending{keys: map[string]bool{}, c: make(chan struct{}, 1)} }

func (p *pending) add(key string) {
	p.mu.Lock()
	p.keys[key] = true
	p.mu.Unlock()
	select {
	case p.c <- struct{}{}:
	default:
	}
}

// Changed returns a channel that receives a value after an event. Call Take then. Its result may be empty, if an
// earlier call has already returned the key.
func (p *pending) Changed() <-chan struct{} { return p.c }

// Take returns the keys for which something may have happened, sorted, each once.
func (p *pending) Take() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]string, 0, len(p.keys))
	for k := range p.keys {
		out = append(out, k)
	}
	clear(p.keys)
	slices.Sort(out)
	return out
}
