package agents

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// scanWait is how long a scan is put off for each other stop that is under way, so that those stops can join it. Our
// choice: a single stop does not wait, and the 64 that rgmanager may run at once wait 32 ms.
const scanWait = 500 * time.Microsecond

// ProcessScanner lets the agent calls of one machine share their scans of /proc. The stop of a program ends with such
// a scan for leftover processes, which costs more than a short script. A call only gets a scan that began after it had
// asked, so a shared scan proves as much as one of its own. It is safe for concurrent use.
type ProcessScanner struct {
	stops atomic.Int64 // that are under way

	mu   sync.Mutex
	next *scanRound // has not begun; nil if nobody has asked
}

// scanRound is one shared scan.
type scanRound struct {
	done chan struct{}
	// found may be read once done is closed. It is nil if the scan may be incomplete, because the call that made it
	// has run short of something, such as file descriptors. Call.uncertainty records that.
	found *processTable
}

// processTable has the processes of a machine that may belong to a resource. It is shared, and must not be changed.
type processTable struct {
	// byCgroup are those in the control group of a resource or of its sessions, by its platform.GroupName.
	byCgroup map[string][]int
	// ungrouped are those without a control group of version 2.
	ungrouped []int
}

// announceStop counts a stop that will soon ask for a scan, until done is called. s may be nil.
func (s *ProcessScanner) announceStop() (done func()) {
	if s == nil {
		return func() {}
	}
	s.stops.Add(1)
	return func() { s.stops.Add(-1) }
}

// scan returns the processes as they were at some time during this call. s may be nil.
func (s *ProcessScanner) scan(c *Call) *processTable {
	// A call outside an agent's action has no c.uncertainty, so it could not tell others whether its scan is complete.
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
		return c.scanProcesses() // If this scan is incomplete too, c.uncertainty records that for this call.
	}
	return r.found
}

// runRound waits for other stops to join a round, closes it to newcomers, and scans for all that have joined.
func (s *ProcessScanner) runRound(c *Call, r *scanRound) *processTable {
	defer close(r.done)
	// The others depend on this scan, so it goes on even if the caller is interrupted. If no stop is
	// under way, the time is negative and Sleep returns at once.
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
		if name := c.resourceOf(group); name != "" {
			p.byCgroup[name] = append(p.byCgroup[name], pid)
		}
		return group == ""
	})
	return p
}
