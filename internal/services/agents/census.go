package agents

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// censusWait is how long a census waits for each other stop that is under way, so that
// those can join it. Our choice: nothing for a single stop, and 32 ms for rgmanager's 64.
const censusWait = 500 * time.Microsecond

// Census lets the calls of one machine share their looks at all its processes. Each stop
// ends with such a look, which costs more than a short script. A call only gets a look
// that began after it had asked, so it proves as much as its own. Safe for concurrent use.
type Census struct {
	stops atomic.Int64 // that are under way

	mu   sync.Mutex
	next *round // has not begun; nil if nobody has asked
}

// round is one shared look.
type round struct {
	done chan struct{}
	// found is nil after done if the look is in doubt.
	found *population
}

// population are the processes of a machine that may belong to a resource. It is not to be changed.
type population struct {
	// named are those in the control group of a resource, by its platform.GroupName.
	named map[string][]int
	// ungrouped are those without a control group of version 2.
	ungrouped []int
}

// expect notes a stop that will ask soon, until done is called. s may be nil.
func (s *Census) expect() (done func()) {
	if s == nil {
		return func() {}
	}
	s.stops.Add(1)
	return func() { s.stops.Add(-1) }
}

// take returns the processes as they were at some time during this call. s may be nil.
func (s *Census) take(c *Call) *population {
	if s == nil || c.doubt == nil {
		return c.population()
	}
	s.mu.Lock()
	r, joined := s.next, s.next != nil
	if !joined {
		r = &round{done: make(chan struct{})}
		s.next = r
	}
	s.mu.Unlock()
	if !joined {
		return s.lead(c, r)
	}
	<-r.done
	if r.found == nil {
		return c.population() // each call must come to its own doubt
	}
	return r.found
}

// lead takes the look of a round.
func (s *Census) lead(c *Call, r *round) *population {
	defer close(r.done)
	// A stop that is broken off still serves the others.
	_ = c.Sleep(context.Background(), time.Duration(s.stops.Load()-1)*censusWait)
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	found := c.population()
	if c.doubt.reason() == nil {
		r.found = found
	}
	return found
}

// population reads the control group of every process.
func (c *Call) population() *population {
	p := &population{named: map[string][]int{}}
	p.ungrouped = c.pids(func(pid int) bool {
		group := c.group(procFile(pid, ""))
		if name := groupInstance(group); name != "" {
			p.named[name] = append(p.named[name], pid)
		}
		return group == ""
	})
	return p
}
