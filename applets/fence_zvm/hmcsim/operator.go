// This file lets a test act on the simulated Hardware Management Console (HMC) as an operator would, inject faults,
// and read the true state. A CPC is a machine, and an LPAR is one of its partitions. A task, such as "activate",
// changes the state of a partition. A code such as 409.2 is an HTTP status with the HMC's reason code.

package hmcsim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// The faults. Each happens once, at the next chance.
const (
	faultBusy       = "busy"        // An operation gets 409.2.
	faultExpire     = "expire"      // All sessions end.
	faultJobFails   = "job-fails"   // A job does nothing, and ends with 500.263.
	faultJobLies    = "job-lies"    // A job does nothing, and reports success.
	faultLostAnswer = "lost-answer" // An operation is done, but its request gets no answer.
	faultTerminated = "terminated"  // A stop ends the system, but the partition keeps its resources.
)

// Faults returns the names of the faults.
func Faults() []string {
	return []string{faultBusy, faultExpire, faultJobFails, faultJobLies, faultLostAnswer, faultTerminated}
}

// happens reports whether a fault is due, and uses it up. It is called with mu held.
func (h *HMC) happens(fault string) bool {
	if h.faults[fault] == 0 {
		return false
	}
	h.faults[fault]--
	return true
}

// Command is something that a person or a fault does.
type Command struct {
	// Do is one of [Tasks], "pause", "resume", "status" or "fault".
	Do string `json:"do"`
	// Target is CPC/PARTITION. For "status" it may be a CPC, and for "fault" it is one of [Faults].
	Target string `json:"target"`
	// Status is what the target shows from now on. "" is the true one.
	Status string `json:"status,omitempty"`
}

// Do carries out a command at once, and returns when it has had its effect.
func (h *HMC) Do(ctx context.Context, c Command) error {
	l, err := h.accept(c)
	if l == nil { // The command has failed, or is complete.
		return err
	}
	return h.finish(ctx, l)
}

// accept does the part of a command that needs mu. If the command is a task, it reserves the partition and
// returns it, and the caller must call finish. Otherwise the partition is nil.
func (h *HMC) accept(c Command) (*lpar, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if c.Do == "fault" {
		if !slices.Contains(Faults(), c.Target) {
			return nil, fmt.Errorf("fault %q is not one of %s", c.Target, strings.Join(Faults(), ", "))
		}
		h.faults[c.Target]++
		return nil, nil
	}
	machine := slices.IndexFunc(h.cpcs, func(m *cpc) bool { return m.Name == c.Target })
	if machine >= 0 && c.Do == "status" {
		h.setCPC(h.cpcs[machine], c.Status)
		return nil, nil
	}
	i := slices.IndexFunc(h.lpars, func(l *lpar) bool { return l.plug() == c.Target })
	if i < 0 {
		return nil, fmt.Errorf("there is no partition %q; the form is CPC/PARTITION", c.Target)
	}
	switch l := h.lpars[i]; {
	case c.Do == "status":
		l.forced = c.Status
		h.note(l)
		return nil, nil
	case !l.cpc.has(c.Do) && !slices.Contains([]string{"pause", "resume"}, c.Do):
		return nil, fmt.Errorf("%q is not status, fault, pause, resume, or a task of this machine: "+
			"activate, load and deactivate in classic mode, start and stop with DPM", c.Do)
	case l.task != "":
		return nil, errors.New("the partition is busy with the task " + l.task)
	default:
		h.begin(l, c.Do)
		return l, nil
	}
}

// setCPC sets the status of a machine. Two statuses mean that the HMC has lost its link to it. Clients then keep
// seeing the statuses that its partitions had at that time. It is called with mu held.
func (h *HMC) setCPC(m *cpc, status string) {
	// Clients see the oldest status in the history of a partition. Bring that up to date before m.lost changes.
	for _, l := range h.lpars {
		h.trimHistory(l)
	}
	m.status = status
	switch {
	case status != "not-communicating" && status != "status-check":
		m.lost = time.Time{}
	case m.lost.IsZero():
		m.lost = h.clock.Now()
	}
}

// Status is the state of the simulation.
type Status struct {
	Partitions []PartitionStatus `json:"partitions"`
	// Sessions and Jobs count those that clients have not removed.
	Sessions int `json:"sessions"`
	Jobs     int `json:"jobs"`
	Counts
}

// Counts says what clients have done since the start.
type Counts struct {
	// Operations counts the requests to change a partition, also those that were refused.
	Operations int `json:"operations"`
	// Refused counts the logons with a wrong user or password.
	Refused int `json:"refused_logons"`
}

// PartitionStatus is the state of a partition.
type PartitionStatus struct {
	// Name is CPC/PARTITION.
	Name string `json:"name"`
	// Status and CPCStatus are what clients see.
	Status    string `json:"status"`
	CPCStatus string `json:"cpc_status"`
	// Loaded is the truth: there is a system in the partition.
	Loaded bool `json:"loaded"`
	// Member is as in [LPAR].
	Member string `json:"member,omitempty"`
}

// Status returns the state of the simulation.
func (h *HMC) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.expire() // Sessions that have timed out must not be counted.
	s := Status{Partitions: []PartitionStatus{}, Sessions: len(h.sessions), Jobs: len(h.jobs), Counts: h.counts}
	for _, l := range h.lpars {
		s.Partitions = append(s.Partitions, PartitionStatus{
			Name: l.plug(), Status: h.shown(l), CPCStatus: l.cpc.shown(), Loaded: l.loaded, Member: l.Member,
		})
	}
	return s
}
