// This file connects the core, a state machine that makes all decisions about the quorum disk, with the World, which
// has the disk, the timers and the cluster engine. Daemon turns what happens into events for the core, and carries out
// the actions that it returns. A heuristic is a program from cluster.conf whose result counts toward this node's
// score.

package qdiskd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// group is the engine's group for the messages between the daemons: reports of disk calls that hang, pings that
	// test whether the ring delivers, roll calls and their answers, evictions, and the signals of fence_qdisk. A
	// daemon tells them apart by their lengths, and ignores other lengths.
	group = "haobox:qdiskd"
	// hungCallSize and pingSize are the lengths of the first two kinds, in bytes.
	hungCallSize, pingSize = 4, 8
	// evictionSize is the length of an eviction: the victim's id, and the incarnation of its daemon.
	evictionSize = 1 + 8
	// rollCall and rollAnswer are its messages of 1 byte.
	rollCall, rollAnswer = "?", "!"
	// registerLimit bounds the attempts to register the device: a change of the
	// membership refuses it for some token timeouts.
	registerLimit = 60 * time.Second
	registerPause = 200 * time.Millisecond
	// quorumQueryLimit bounds a question for the engine's status, which takes dozens of calls. Our choice.
	quorumQueryLimit = 20 * time.Second
	// exitFailed is the status after a failure (qdiskd(8)).
	exitFailed = 255
)

// Daemon is the qdiskd of a node. It is not safe for concurrent use. The callbacks of World never overlap its methods.
type Daemon struct {
	world  World
	setup  quorumdisk.Setup
	core   *quorumdisk.Core
	scores *quorumdisk.Heuristics
	// killRuns has, for each heuristic, the function that kills its last run. It is nil before the first run.
	killRuns []func()
	group    cluster.Group
	report   quorumdisk.Report
	// casts counts the polls that gave this node the disk's votes. A poll tells the engine whether to count them.
	casts uint64
	// cancelTimer cancels the core's timer. It is nil before the first one.
	cancelTimer func()
	// ended is true once the daemon does nothing more.
	ended bool
	// stopRequested is true once somebody has asked the daemon to stop.
	stopRequested bool
	// leftCleanly is true if it then did, and took back its votes.
	leftCleanly bool
}

// New makes a daemon for Start.
func New(w World, s quorumdisk.Setup) *Daemon {
	d := &Daemon{world: w, setup: s, core: quorumdisk.New(s.Config), killRuns: make([]func(), len(s.Heuristics)),
		scores: quorumdisk.NewHeuristics(s.Heuristics, s.Interval, s.TKO)}
	d.scores.MaxPause = s.HeuristicPause
	return d
}

// Start joins the group of the other daemons and writes the first heartbeat.
func (d *Daemon) Start() (err error) {
	e := d.world.Engine()
	if d.group, err = e.Join(group, d.handleEngineEvent); err != nil {
		return fmt.Errorf("join the group of the other daemons: %w", err)
	}
	if _, err = e.Watch(d.handleEngineEvent); err != nil {
		return fmt.Errorf("watch the cluster: %w", err)
	}
	d.Step(quorumdisk.Start{})
	d.Tick()
	return nil
}

// Core returns the core. Callers only read it, as they do the results of Setup, Report and Scores.
func (d *Daemon) Core() *quorumdisk.Core { return d.core }

// Setup returns the daemon's current settings.
func (d *Daemon) Setup() *quorumdisk.Setup { return &d.setup }

// Report returns this node's state at the end of the last cycle.
func (d *Daemon) Report() *quorumdisk.Report { return &d.report }

// Scores returns the heuristics.
func (d *Daemon) Scores() *quorumdisk.Heuristics { return d.scores }

// Left reports whether the other nodes consider this node stopped, and so will not
// evict it, and do not rely on its watchdog.
func (d *Daemon) Left() bool {
	// The states below StateRunning are stopped, evicted and initializing.
	offTheDisk := d.leftCleanly || d.report.State < quorumdisk.StateRunning
	return offTheDisk && !d.core.MustStayArmed()
}

// maskOf returns the nodes that have a slot on the disk.
func maskOf(ids []cluster.NodeID) (m quorumdisk.Mask) {
	for _, id := range ids {
		if id <= quorumdisk.MaxNodes {
			m = m.With(int(id))
		}
	}
	return m
}

// handleEngineEvent takes an event of the engine.
func (d *Daemon) handleEngineEvent(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.Message:
		switch signal, is := quorumdisk.DecodeSignal(ev.Payload); {
		case is:
			d.Step(quorumdisk.Heard{From: int(ev.From.Node), Signal: signal})
		case string(ev.Payload) == rollCall:
			d.Step(quorumdisk.RollCall{})
		case string(ev.Payload) == rollAnswer:
			d.Step(quorumdisk.Answered{Node: int(ev.From.Node)})
		case len(ev.Payload) == hungCallSize:
			d.Step(quorumdisk.PeerHung{
				Node: int(ev.From.Node), Call: quorumdisk.Call(binary.BigEndian.Uint32(ev.Payload)),
			})
		case len(ev.Payload) == evictionSize:
			d.Step(quorumdisk.Eviction{
				By: int(ev.From.Node), Node: int(ev.Payload[0]), Incarnation: binary.BigEndian.Uint64(ev.Payload[1:]),
			})
		case len(ev.Payload) == pingSize && ev.From == d.group.Self():
			d.Step(quorumdisk.Echo{Sent: time.Duration(binary.BigEndian.Uint64(ev.Payload))})
		}
	case cluster.View:
		for _, c := range ev.Left {
			// A daemon that has left the group by its own decision does not hang, and may have given up on its disk.
			// So its end counts as an answer to a roll call, which allows the eviction of its node.
			if c.Reason == cluster.Left {
				d.Step(quorumdisk.Answered{Node: int(c.Node)})
			}
		}
	case cluster.Membership:
		d.Step(quorumdisk.Members{Ring: ev.Ring, Nodes: maskOf(ev.Members)})
		if d.setup.Fencing && len(ev.Joined) > 0 {
			d.Step(quorumdisk.Joined{Nodes: maskOf(ev.Joined)})
		}
	case cluster.Quorum:
		d.Step(quorumdisk.Quorum{Quorate: ev.Quorate})
	case cluster.Lost:
		d.Lost(ev.Err)
	}
}

// Lost ends the daemon because the engine is gone, or no longer accepts its votes.
func (d *Daemon) Lost(err error) {
	if !d.ended {
		d.log(quorumdisk.Critical, "the cluster manager is gone: %v", err)
		d.end(exitFailed, fmt.Sprintf("the cluster manager is gone: %v", err))
	}
}

// Reload takes over what can change while the daemon runs.
func (d *Daemon) Reload(conf *config.Config) {
	next, logs, removed := d.setup.Reloaded(conf)
	for _, l := range logs {
		d.world.Log(l.Level, l.Text)
	}
	if removed {
		d.Step(quorumdisk.Stop{})
		return
	}
	d.setup, d.scores.MaxPause = next, next.HeuristicPause
	d.Step(quorumdisk.Reload{Config: next.Config})
}

// Step passes an event to the core and carries out its actions.
func (d *Daemon) Step(ev quorumdisk.Event) {
	if d.ended {
		return
	}
	if ev == (quorumdisk.Stop{}) {
		d.stopRequested = true
	}
	for _, a := range d.core.Step(d.world.Now(), ev) {
		if !d.ended {
			d.act(a)
		}
	}
}

// vote passes a vote to the engine, and tells the core when the engine no longer counts the disk's votes.
func (d *Daemon) vote(p quorumdisk.Poll) {
	if p.Cast {
		d.casts++
	}
	casts := d.casts
	d.world.Vote(p, func(err error) {
		switch {
		case err != nil:
			d.Lost(err)
		case !p.Cast && d.casts == casts: // No later poll has given this node the votes again.
			d.Step(quorumdisk.Withdrawn{})
		}
	})
}

// act carries out an action.
func (d *Daemon) act(action quorumdisk.Action) {
	switch a := action.(type) {
	case quorumdisk.ReadDisk:
		d.world.Read(func(b *quorumdisk.Blocks) { d.Step(quorumdisk.Read{Blocks: b}) })
	case quorumdisk.WriteBlock:
		d.world.Write(a, func(err error) { d.Step(quorumdisk.Wrote{Node: a.Node, Err: err}) })
	case quorumdisk.SetTimer:
		if d.cancelTimer != nil {
			d.cancelTimer()
		}
		d.cancelTimer = d.world.After(max(a.At-d.world.Now().Mono, 0), func() { d.Step(quorumdisk.Timer{}) })
	case quorumdisk.Poll:
		d.vote(a)
	case quorumdisk.Register:
		d.register(d.world.Now().Mono + registerLimit)
	case quorumdisk.Announce:
		d.send(binary.BigEndian.AppendUint32(nil, uint32(a.Call)))
	case quorumdisk.Ping:
		d.send(binary.BigEndian.AppendUint64(nil, uint64(a.Sent)))
	case quorumdisk.Eviction:
		d.send(binary.BigEndian.AppendUint64([]byte{byte(a.Node)}, a.Incarnation))
	case quorumdisk.RollCall:
		d.send([]byte(rollCall))
	case quorumdisk.Answer:
		d.send([]byte(rollAnswer))
	case quorumdisk.Count:
		d.count(a.Sent)
	case quorumdisk.Log:
		d.world.Log(a.Level, a.Text)
	case quorumdisk.LeaveCluster:
		d.leave()
	case quorumdisk.Exit:
		d.leftCleanly = d.stopRequested && a.Code == 0
		d.log(quorumdisk.Info, "exiting: %s", a.Reason)
		d.end(a.Code, a.Reason)
	case quorumdisk.Publish:
		d.report = a.Report
		d.world.Do(action)
	case quorumdisk.Reboot:
		d.ended = true
		d.world.Do(action)
	default:
		d.actForFencing(action)
	}
}

// actForFencing carries out the actions of fence_qdisk, and leaves all others to the world.
func (d *Daemon) actForFencing(action quorumdisk.Action) {
	switch a := action.(type) {
	case quorumdisk.Signal:
		d.send(a.Encode())
	case quorumdisk.Alive: // The world feeds the watchdog.
		d.world.Do(action)
		if d.core.FedLate(d.world.Now()) {
			d.log(quorumdisk.Emergency, "qdiskd stalled while feeding the watchdog, "+
				"so other nodes may consider this node fenced - REBOOTING")
			d.act(quorumdisk.Reboot{Reason: "the watchdog was fed too late"})
		}
	case quorumdisk.ReadFence:
		d.world.ReadFence(func(b *quorumdisk.FenceBlocks, err error) {
			d.Step(quorumdisk.FenceRead{Blocks: b, Err: err})
		})
	case quorumdisk.WriteFence:
		d.world.WriteFence(a.Block, func(err error) { d.Step(quorumdisk.FenceWrote{Err: err}) })
	case quorumdisk.QueryQuorum:
		d.world.QueryQuorum(quorumQueryLimit, func(st cluster.Status, err error) {
			if err != nil {
				d.log(quorumdisk.Debug, "ask for the ring and its quorum: %v", err)
				return
			}
			// st.Quorate comes from an event, which may be older than the count of votes, so both must agree.
			d.Step(quorumdisk.QuorumReply{
				Sent: a.Sent, Ring: st.Ring, Quorate: st.Quorate && st.Total >= st.Needed, Needed: st.Needed,
			})
		})
	default:
		d.world.Do(action)
	}
}

func (d *Daemon) send(payload []byte) {
	if err := d.group.Send(payload); err != nil {
		d.log(quorumdisk.Debug, "tell the other nodes: %v", err)
	}
}

// count asks the engine whether the nodes have quorum without the disk. After an error the core gets no answer, and so
// does not feed the watchdog.
func (d *Daemon) count(sent time.Duration) {
	d.world.NodeQuorum(d.setup.ProofLimit(), func(quorate bool, err error) {
		if err != nil {
			d.log(quorumdisk.Debug, "count the votes of the nodes: %v", err)
			return
		}
		d.Step(quorumdisk.Counted{Sent: sent, Quorate: quorate})
	})
}

// register asks the engine to count the votes of the quorum device. It tries again up to the time until, unless the
// engine has refused or is gone. A failure ends the daemon.
func (d *Daemon) register(until time.Duration) {
	d.world.Register(until-d.world.Now().Mono, func(err error) {
		if d.ended {
			return
		}
		// An engine that is only silent may answer the next attempt.
		gone := errors.Is(err, cluster.ErrLost) && !errors.Is(err, cluster.ErrSilent)
		switch final := gone || errors.Is(err, cluster.ErrRefused); {
		case err == nil:
			d.Step(quorumdisk.Registered{})
		case !final && d.world.Now().Mono+registerPause < until:
			d.world.After(registerPause, func() { d.register(until) })
		default:
			if d.setup.StopCman {
				d.log(quorumdisk.Critical, "Telling CMAN to leave the cluster; qdisk is not available")
				d.leave()
			}
			d.end(exitFailed,
				fmt.Sprintf(
					"register the quorum device '%s': %v; quorum.device in corosync.conf must have model and votes, "+
						"and no other device may be registered (cman_tool join writes it)", d.setup.Name, err))
		}
	})
}

// leave takes this node out of the cluster; if it cannot, the node goes down.
func (d *Daemon) leave() {
	if err := d.world.Leave(); err != nil {
		d.log(quorumdisk.Critical, "Could not leave the cluster - rebooting: %v", err)
		d.act(quorumdisk.Reboot{Reason: "could not leave the cluster"})
	}
}

// end ends the daemon, with its heuristics.
func (d *Daemon) end(status int, reason string) {
	if !d.ended {
		d.Close()
		d.world.End(status, reason)
	}
}

// Close ends all heuristics. The daemon does nothing from then on.
func (d *Daemon) Close() {
	d.ended = true
	for _, kill := range d.killRuns {
		if kill != nil {
			kill()
		}
	}
}

// Tick runs the heuristics that are due. The world calls it every second if there
// are any.
func (d *Daemon) Tick() { d.actOnHeuristics(d.scores.Tick(d.world.Now().Mono)) }

func (d *Daemon) actOnHeuristics(all []quorumdisk.HeuristicAction) {
	for _, a := range all {
		if d.ended {
			return
		}
		switch a := a.(type) {
		case quorumdisk.Log:
			d.world.Log(a.Level, a.Text)
		case quorumdisk.ScoreOf:
			d.Step(quorumdisk.Score(a))
		case quorumdisk.EndHeuristic:
			d.killRuns[a.Index]() // Only a heuristic that is running is ended, so this is not nil.
		case quorumdisk.RunHeuristic:
			program, limit := d.scores.At(a.Index).Program, d.scores.LimitOf(a.Index)
			d.killRuns[a.Index] = d.world.Run(program, limit, func(err error) {
				if errors.Is(err, quorumdisk.ErrUnclear) {
					d.actOnHeuristics(d.scores.Unknown(a.Index, err.Error()))
					return
				}
				d.actOnHeuristics(d.scores.Ended(a.Index, err == nil, fmt.Sprint(err)))
			})
		}
	}
}

func (d *Daemon) log(level slog.Level, format string, args ...any) {
	d.world.Log(level, fmt.Sprintf(format, args...))
}
