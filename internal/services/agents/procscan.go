package agents

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// scanWait is how long a scan waits for each other stop that is under way, so that
// those can join it. Our choice: nothing for a single stop, and 32 ms for rgmanager's 64.
const scanWait = 500 * time.Microsecond

// ProcessScanner lets the calls of one machine share their scans of all its processes. Each stop
// ends with such a scan, which costs more than a short script. A call only gets a scan
// that began after it had asked, so it proves as much as its own. Safe for concurrent use.
type ProcessScanner struct {
	stops atomic.Int64 // that are under way

	mu   sync.Mutex
	next *scanRound // has not begun; nil if nobody has asked
}

// scanRound is one shared scan.
type scanRound struct {
	done chan struct{}
	// found is nil after done if the result is uncertain.
	found *processTable
}

// processTable are the processes of a machine that may belong to a resource. It is not to be changed.
type processTable struct {
	// byCgroup are those in the control group of a resource, by its platform.GroupName.
	byCgroup map[string][]int
	// ungrouped are those without a control group of version 2.
	ungrouped []int
}

// announceStop notes a stop that will ask soon, until done is called. s may be nil.
func (s *ProcessScanner) announceStop() (done func()) {
	if s == nil {
		return func() {}
	}
	s.stops.Add(1)
	return func() { s.stops.Add(-1) }
}

// scan returns the processes as they were at some time during this call. s may be nil.
func (s *ProcessScanner) scan(c *Call) *processTable {
	if s == nil || c.uncertainty == nil {
		return c.scanProcesses()
	}
	s.mu.Lock()
	r, joined := s.next, s.next != nil
	if !joined {
		r = &scanRound{done: make(chan struct{})}
		s.next = r
	}
	s.mu.Unlock()
	if !joined {
		return s.runRound(c, r)
	}
	<-r.done
	if r.found == nil {
		return c.scanProcesses() // each call must record its own uncertainty
	}
	return r.found
}

// runRound does the scan of a round.
func (s *ProcessScanner) runRound(c *Call, r *scanRound) *processTable {
	defer close(r.done)
	// A stop that is interrupted still serves the others.
	_ = c.Sleep(context.Background(), time.Duration(s.stops.Load()-1)*scanWait)
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	found := c.scanProcesses()
	if c.uncertainty.cause() == nil {
		r.found = found
	}
	return found
}

// scanProcesses reads the control group of every process.
func (c *Call) scanProcesses() *processTable {
	p := &processTable{byCgroup: map[string][]int{}}
	p.ungrouped = c.PIDs(func(pid int) bool {
		group := c.cgroupOf(ProcFile(pid, ""))
		if name := CgroupResource(group); name != "" {
			p.byCgroup[name] = append(p.byCgroup[name], pid)
		}
		return group == ""
	})
	return p
}
