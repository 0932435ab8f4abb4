package phasim

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/ksys"
)

// Sim runs PowerHA and the scripts over a World in virtual time: the code
// of production, with everything around it simulated. Each script is a
// coroutine that stands still while it waits, so nothing runs at the same time,
// and the same World and settings give the same Trace.
//
// "The manager" is the model of PowerHA's cluster manager in the field PowerHA. The scripts are those of package ksys,
// which start, stop and monitor its resource group. Times of type int64 are virtual milliseconds.
type Sim struct {
	World   *World
	PowerHA *PowerHA
	// Config is that of every script.
	Config ksys.Config
	// Trace has a line per event; Calls one per script that ended.
	Trace []string
	Calls []string
	// Watch, if set, is called after each event.
	Watch func(s *Sim)
	// Done, if set, is called for each script that ended by itself.
	Done func(s *Sim, c ScriptCall)

	queue []pending // sorted by time, then by arrival
	procs []*proc
	files map[string]disk
	spare map[string]disk // each node's ksys.SpareDir
	// scripts are the four scripts by their names. A test may put others in their place.
	scripts map[string]func(*ksys.Script, context.Context) int
}

// ScriptCall is one script that ended.
type ScriptCall struct {
	Node, Script string
	Code         int
	// Epoch is PowerHA.Epoch, the count of the group's placements, at the start of the script. Now is that count at
	// its end, and not a time.
	Epoch, Now int
}

// pending is something due at a time.
type pending struct {
	at int64
	do func()
}

// NewSim returns a simulation of the defined cluster of w.
func NewSim(w *World, s Settings, c ksys.Config) *Sim {
	sim := &Sim{World: w, PowerHA: &w.PowerHA, Config: c, files: map[string]disk{}, spare: map[string]disk{}}
	sim.scripts = map[string]func(*ksys.Script, context.Context) int{
		"startupmonksys": (*ksys.Script).Startup, "startksys": (*ksys.Script).Start,
		"longrunmonksys": (*ksys.Script).Longrun, "stopksys": (*ksys.Script).Stop,
	}
	for _, n := range w.Nodes {
		sim.files[n.Name], sim.spare[n.Name] = disk{}, disk{}
	}
	w.defineMonitor(s)
	w.PowerHA.Settings = s
	return sim
}

// at schedules do for the time t, behind all that is already scheduled for that time.
func (s *Sim) at(t int64, do func()) {
	s.queue = append(s.queue, pending{t, do})
	for i := len(s.queue) - 1; i > 0 && s.queue[i-1].at > t; i-- {
		s.queue[i-1], s.queue[i] = s.queue[i], s.queue[i-1]
	}
}

// RunUntil runs everything up to the virtual time t, or until stop says so.
func (s *Sim) RunUntil(t int64, stop func() bool) {
	for {
		// At the same time, the World goes first, and PowerHA's events go last.
		due, queued, event := s.World.nextDue(), int64(never), s.World.eventDue()
		if len(s.queue) > 0 {
			queued = s.queue[0].at
		}
		first := min(due, queued, event)
		s.World.AdvanceTo(min(first, t))
		if first > t {
			return
		}
		s.flush()
		s.killScriptsOfDeadNodes()
		if first != due && first == queued {
			next := s.queue[0]
			s.queue = s.queue[1:]
			next.do()
		} else if first != due {
			s.deliver(s.World.nextEvent())
		}
		s.flush()
		if s.Watch != nil {
			s.Watch(s)
		}
		if stop != nil && stop() {
			return
		}
	}
}

// flush moves the World's own trace into ours.
func (s *Sim) flush() {
	s.Trace = append(s.Trace, s.World.Trace...)
	s.World.Trace = nil
}

func (s *Sim) trace(format string, args ...any) {
	s.Trace = append(s.Trace, fmt.Sprintf("T+%06d ", s.World.Now/1000)+fmt.Sprintf(format, args...))
}

func (s *Sim) killScriptsOfDeadNodes() {
	for _, p := range s.procs {
		if !p.node.Up || p.node.Boots != p.boots {
			p.kill()
		}
	}
}

// deliver gives the manager an event and carries out what it wants.
func (s *Sim) deliver(ev Event) {
	run, changes := s.World.handle(ev)
	s.flush()
	for _, p := range changes {
		s.trace("group %s on %s", p.State, p.Node)
	}
	if run.ID != 0 {
		s.start(run)
	}
}

// start begins a script.
func (s *Sim) start(r RunScript) {
	n := s.World.Node(r.Node)
	if n == nil || !n.Up {
		return // the node is dead and PowerHA has not noticed: no answer comes
	}
	p := newProc(s, n, r)
	s.procs = append(slices.DeleteFunc(s.procs, func(p *proc) bool { return p.ended }), p)
	if r.Limit > 0 {
		s.at(s.World.Now+r.Limit.Milliseconds(), func() {
			if !p.ended {
				p.kill()
				s.trace("%s %s killed: no answer within %v", n.Name, p.script, r.Limit)
				s.deliver(Event{Kind: ScriptDone, ID: r.ID, Code: codeDown})
			}
		})
	}
	s.at(s.World.Now, func() { s.resume(p) })
}

// resume runs a script up to its next wait, or to its end.
func (s *Sim) resume(p *proc) {
	if p.ended {
		return
	}
	if wait, more := p.next(); more {
		s.at(s.World.Now+wait.Milliseconds(), func() { s.resume(p) })
		return
	}
	p.ended = true
	// The trace gets the output without its prefix, which ends at the first colon.
	_, line, _ := strings.Cut(strings.TrimSpace(p.out.String()), ": ")
	c := ScriptCall{Node: p.node.Name, Script: p.script, Code: p.code, Epoch: p.epoch, Now: s.PowerHA.Epoch}
	s.Calls = append(s.Calls, fmt.Sprintf("%s %s %d", c.Node, c.Script, c.Code))
	s.trace("%s %s rc=%d %q", c.Node, c.Script, c.Code, line)
	if s.Done != nil {
		s.Done(s, c)
	}
	s.deliver(Event{Kind: ScriptDone, ID: p.id, Code: c.Code})
}

// Close ends the scripts that still run.
func (s *Sim) Close() {
	for _, p := range s.procs {
		p.kill()
	}
}

// Status is the cluster as ksysstatus sees it.
func (s *Sim) Status() ksys.Report {
	const preconfig = false
	return ksys.Judge(s.World.Observe(), preconfig)
}
