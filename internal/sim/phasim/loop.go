// This file plays the part of PowerHA, IBM's cluster manager for AIX, with real programs as its scripts. The World is
// the simulated cluster, and its Now is the virtual time in milliseconds. A Dir keeps the World in a folder, so that
// the scripts can share it. Dir.With locks and loads it, calls a function, and saves it.
//
// With a Dir.Speed of 0, virtual time jumps to whatever is due next. Otherwise it follows real time by that factor.

package phasim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/ksys"
	"github.com/haobox/haobox/platform"
)

// Loop calls the scripts of a Dir's nodes as PowerHA would. One script runs at a time, and the events that become due
// meanwhile are delivered after it has ended.
type Loop struct {
	Dir *Dir
	Env platform.Env
	// Out gets the event log.
	Out io.Writer
	// Normalize leaves the times out of the log.
	Normalize bool
	// Calls has a line per script that ended, as Sim.Calls.
	Calls []string

	powerha PowerHA         // the state machine that decides which script runs
	timers  []SetTimer      // those that it has set, and that are not due yet
	known   map[string]bool // for each node, whether it was a member at the last look
	lost    []lostNode
}

// lostNode is a node that has died, and the virtual time at which PowerHA will notice that.
type lostNode struct {
	name string
	at   int64
}

// scriptTimeout bounds one script in real time. Our choice: with virtual time a
// script takes well under a second.
const scriptTimeout = 5 * time.Minute

// pollPause is the real time between two looks at the World, if Dir.Speed is not 0.
const pollPause = 10 * lockPause

// Run runs for the number of virtual seconds in until, or until stop returns true. stop may be nil.
func (l *Loop) Run(ctx context.Context, until int, stop func(w *World) bool) error {
	l.known = map[string]bool{}
	var up []string
	start := int64(0)
	err := l.Dir.With(func(w *World) error {
		if w.Cluster == nil {
			w.Define()
		}
		w.Cluster.Online = true
		start = w.Now
		l.powerha.Settings = w.monitorSettings()
		l.powerha.Nodes, up = w.names()
		for _, name := range up {
			l.known[name] = true
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := l.deliver(ctx, ClusterOnline{Up: up}); err != nil {
		return err
	}
	end := start + int64(until)*1000
	for {
		next, done := end, false
		err := l.Dir.With(func(w *World) error {
			for _, t := range l.timers {
				next = min(next, l.virtualMillis(w, t.At))
			}
			for _, n := range l.lost {
				next = min(next, n.at)
			}
			next = min(next, max(w.nextDue(), w.Now))
			if l.Dir.Speed == 0 {
				w.AdvanceTo(next)
			}
			done = w.Now >= end
			if !done && stop != nil {
				done = stop(w)
			}
			return nil
		})
		if err != nil || done {
			return err
		}
		if err := l.deliverDue(ctx); err != nil {
			return err
		}
		if l.Dir.Speed > 0 {
			if err := l.Dir.Clock.Sleep(ctx, pollPause); err != nil {
				return err
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// virtualMillis converts a time of the World's clock to the scale of World.Now.
func (l *Loop) virtualMillis(w *World, t time.Time) int64 {
	return w.Now + t.Sub(w.Clock()).Milliseconds()
}

// deliverDue tells PowerHA of the nodes that have joined, of the dead ones that it notices now, and of due timers.
func (l *Loop) deliverDue(ctx context.Context) error {
	var events []any
	err := l.Dir.With(func(w *World) error {
		for _, n := range w.Nodes {
			joined := n.Up && n.Manager == "ST_STABLE" // This is the state of PowerHA's daemon on a member.
			if l.known[n.Name] == joined {
				continue
			}
			l.known[n.Name] = joined
			if joined {
				events = append(events, NodeJoined{n.Name})
			} else if !n.Up {
				l.lost = append(l.lost, lostNode{n.Name, w.Now + l.powerha.Settings.Detect.Milliseconds()})
			}
		}
		l.lost = slices.DeleteFunc(l.lost, func(n lostNode) bool {
			if n.at <= w.Now {
				w.event("NODE_DOWN_COMPLETE on node " + fmt.Sprint(w.Node(n.name).Number))
				events = append(events, NodeLost{n.name})
			}
			return n.at <= w.Now
		})
		l.timers = slices.DeleteFunc(l.timers, func(t SetTimer) bool {
			due := l.virtualMillis(w, t.At) <= w.Now
			if due {
				events = append(events, TimerDue{t.ID})
			}
			return due
		})
		return nil
	})
	if err != nil {
		return err
	}
	for _, ev := range events {
		if err := l.deliver(ctx, ev); err != nil {
			return err
		}
	}
	return nil
}

// deliver gives PowerHA an event, and carries out the actions that follow. The end of a script is a further event.
func (l *Loop) deliver(ctx context.Context, ev any) error {
	queue := []any{ev}
	for len(queue) > 0 {
		var now time.Time
		if err := l.Dir.With(func(w *World) error { now = w.Clock(); return nil }); err != nil {
			return err
		}
		actions := l.powerha.Step(now, queue[0])
		queue = queue[1:]
		for _, a := range actions {
			switch a := a.(type) {
			case SetTimer:
				l.timers = append(l.timers, a)
			case SetState:
				err := l.Dir.With(func(w *World) error {
					w.Place(ksys.ResourceGroup, a.Node, a.State)
					return l.log(w, "group %s on %s", a.State, a.Node)
				})
				if err != nil {
					return err
				}
			case RunScript:
				done, ended, err := l.script(ctx, a)
				if err != nil {
					return err
				}
				if ended {
					queue = append(queue, done)
				}
			}
		}
	}
	return nil
}

func (l *Loop) log(w *World, format string, args ...any) error {
	text := fmt.Sprintf(format, args...) + "\n"
	if !l.Normalize {
		text = fmt.Sprintf("T+%06d ", w.Now/1000) + text
	}
	_, err := io.WriteString(l.Out, text)
	return err
}

// script runs a node's script as a program. ended is false when its node
// died, because then no answer comes.
func (l *Loop) script(ctx context.Context, r RunScript) (done ScriptDone, ended bool, err error) {
	var began int64
	var nodeUp bool
	err = l.Dir.With(func(w *World) error {
		nodeUp, began = w.Node(r.Node).Up, w.Now
		return nil
	})
	if err != nil || !nodeUp {
		return done, false, err
	}
	var out strings.Builder
	args := []string{"phasim", "exec", "--speed", strconv.FormatFloat(l.Dir.Speed, 'g', -1, 64), r.Node, r.Script}
	res, err := l.Env.Runner.Run(ctx,
		platform.Cmd{Path: path.Join(l.Dir.Path, "bin/phasim"), Args: args, Env: l.Dir.NodeEnv(r.Node),
			Dir: "/", Stdout: &out, Stderr: &out, Limit: scriptTimeout})
	if err != nil {
		return done, false, fmt.Errorf("run %s on %s: %w", r.Script, r.Node, err)
	}
	if res.TimedOut {
		return done, false, errors.Join(ctx.Err(), fmt.Errorf("run %s on %s: it does not end", r.Script, r.Node))
	}
	done, ended = ScriptDone{ID: r.ID, Code: res.ExitCode}, true
	err = l.Dir.With(func(w *World) error {
		n := w.Node(r.Node)
		if !n.Up {
			ended = false
			return l.log(w, "%s %s gone with its node", r.Node, r.Script)
		}
		took := time.Duration(w.Now-began) * time.Millisecond
		if r.Limit > 0 && took > r.Limit {
			done.Code = codeDown // PowerHA would have killed it, and this is the status after SIGKILL.
		}
		l.Calls = append(l.Calls, fmt.Sprintf("%s %s %d", r.Node, r.Script, res.ExitCode))
		text := ksys.FirstLine(out.String())
		if l.Normalize {
			// The output is left out, because it has process IDs and the like, which differ from run to run.
			return l.log(w, "%s %s rc=%d", r.Node, r.Script, res.ExitCode)
		}
		return l.log(w, "%s %s rc=%d %q", r.Node, r.Script, res.ExitCode, text)
	})
	return done, ended, err
}
