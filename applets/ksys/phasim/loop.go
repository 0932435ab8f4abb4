// This file plays the part of PowerHA, IBM's cluster manager for AIX, with real programs as its scripts. The World is
// the simulated cluster, and its Now is the virtual time in milliseconds. A Dir keeps the World in a folder, so that
// the scripts can share it. Dir.With locks and loads it, calls a function, and saves it.
//
// With a Dir.Speed of 0, virtual time jumps to whatever is due next. Otherwise it follows real time by that factor.

package phasim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/ksys"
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
}

// scriptTimeout bounds one script in real time. Our choice: with virtual time a
// script takes well under a second.
const scriptTimeout = 5 * time.Minute

// pollPause is the real time between two looks at the World, if Dir.Speed is not 0.
const pollPause = 10 * lockPause

// Run goes on where the last Loop has ended, for the number of virtual seconds in until, or until stop returns true.
func (l *Loop) Run(ctx context.Context, until int, stop func(w *World) bool) error {
	var end int64
	var run RunScript
	err := l.Dir.With(func(w *World) error {
		if w.Cluster == nil {
			w.Define()
		}
		w.PowerHA.Settings = w.monitorSettings()
		// A script is still awaited if the last Loop was interrupted, or if the script's node has died.
		if !slices.ContainsFunc(w.Events, func(ev Event) bool { return ev.Kind == NodeLost }) {
			run = w.PowerHA.Awaited
		}
		end = w.Now + int64(until)*1000
		return nil
	})
	for done := false; err == nil && !done; {
		if run.ID != 0 {
			run, err = l.script(ctx, run)
			continue
		}
		idle := false
		err = l.Dir.With(func(w *World) (err error) {
			if l.Dir.Speed == 0 && !stop(w) {
				w.AdvanceTo(min(end, w.eventDue(), w.nextDue()))
			}
			done, idle = w.Now >= end || stop(w), w.eventDue() > w.Now
			if !done && !idle {
				run, err = l.deliver(w, w.nextEvent())
			}
			return err
		})
		if err == nil && idle && l.Dir.Speed > 0 {
			err = l.Dir.Clock.Sleep(ctx, pollPause)
		}
		err = cmp.Or(err, ctx.Err())
	}
	return err
}

// deliver gives PowerHA an event, and returns the script that it wants to run, if its ID is not 0.
func (l *Loop) deliver(w *World, ev Event) (RunScript, error) {
	run, changes := w.handle(ev)
	for _, p := range changes {
		if err := l.log(w, "group %s on %s", p.State, p.Node); err != nil {
			return run, err
		}
	}
	return run, nil
}

func (l *Loop) log(w *World, format string, args ...any) error {
	text := fmt.Sprintf(format, args...) + "\n"
	if !l.Normalize {
		text = fmt.Sprintf("T+%06d ", w.Now/1000) + text
	}
	_, err := io.WriteString(l.Out, text)
	return err
}

// script runs a node's script as a program, and returns the next one, as deliver does. If the node dies, no answer
// comes.
func (l *Loop) script(ctx context.Context, r RunScript) (next RunScript, err error) {
	var began int64
	var nodeUp bool
	err = l.Dir.With(func(w *World) error {
		nodeUp, began = w.Node(r.Node).Up, w.Now
		return nil
	})
	if err != nil || !nodeUp {
		return next, err
	}
	var out strings.Builder
	status, err := l.Dir.runProgram(ctx, l.Env, Call{Node: r.Node, Argv: []string{r.Script}}, &out)
	if err != nil {
		return next, err
	}
	err = l.Dir.With(func(w *World) (err error) {
		if !w.Node(r.Node).Up {
			return l.log(w, "%s %s gone with its node", r.Node, r.Script)
		}
		done := Event{Kind: ScriptDone, ID: r.ID, Code: status}
		took := time.Duration(w.Now-began) * time.Millisecond
		if r.Limit > 0 && took > r.Limit {
			done.Code = codeDown // PowerHA would have killed it, and this is the status after SIGKILL.
		}
		l.Calls = append(l.Calls, fmt.Sprintf("%s %s %d", r.Node, r.Script, status))
		text := fmt.Sprintf(" %q", ksys.FirstLine(out.String()))
		if l.Normalize {
			text = "" // The output has process IDs and the like, which differ from run to run.
		}
		if err := l.log(w, "%s %s rc=%d%s", r.Node, r.Script, status, text); err != nil {
			return err
		}
		next, err = l.deliver(w, done)
		return err
	})
	return next, err
}

// runProgram runs one of our programs on a node, and returns its exit status.
func (d *Dir) runProgram(ctx context.Context, env platform.Env, c Call, out io.Writer) (int, error) {
	args := append([]string{"phasim", "exec", "--speed", strconv.FormatFloat(d.Speed, 'g', -1, 64), c.Node}, c.Argv...)
	res, err := env.Runner.Run(ctx, platform.Cmd{
		Path: path.Join(d.Path, "bin/phasim"), Args: args, Env: d.NodeEnv(c.Node), Dir: "/",
		Stdout: out, Stderr: out, Limit: scriptTimeout,
	})
	if err != nil {
		return 0, fmt.Errorf("run %s on %s: %w", c.Argv[0], c.Node, err)
	}
	if res.TimedOut {
		return 0, errors.Join(ctx.Err(), fmt.Errorf("run %s on %s: it does not end", c.Argv[0], c.Node))
	}
	return res.ExitCode, nil
}

// settle runs the scripts that a command has asked for, because the real clmgr returns only when PowerHA has finished.
func (d *Dir) settle(ctx context.Context, env platform.Env) error {
	const patience = 900 // seconds
	var log strings.Builder
	err := (&Loop{Dir: d, Env: env, Out: &log}).Run(ctx, patience, (*World).settled)
	return errors.Join(err, d.put("log/events.log", os.O_APPEND, log.String()))
}
