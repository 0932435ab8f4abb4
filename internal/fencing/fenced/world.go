// Package fenced is the fence daemon, written once for two worlds: a real host
// (fenced/fencedhost) and virtual time (internal/sim). What simulations
// find is therefore true of the daemon that ships.
//
//	d := fenced.New(world, nil)
//	if err := d.Start(before); err != nil { … }
//	d.Step(fencing.Join{})
//
// The core of internal/fencing decides. The daemon around it owns the order of
// events and actions, the attempts with their agents, what is asked of the other
// daemons of the node, and the order of its own end. All else is the World.
package fenced

import (
	"errors"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
)

// World is what surrounds a daemon. None of its methods waits. What it calls
// back comes one at a time, also beside the other methods of the daemon, and no
// longer once the daemon's process has ended.
type World interface {
	Now() time.Time
	// After has do called in d.
	After(d time.Duration, do func())
	// Engine is the cluster engine of this node.
	Engine() cluster.Engine
	// Conf is the newest configuration.
	Conf() *config.Config
	// Run is a method.Program: it runs a fence agent.
	Run(agent method.Start, ended func(method.Ended)) (kill func())
	// IsBuiltin is a method.IsBuiltin: it reports whether Run would start this program for an agent.
	IsBuiltin(agent string) bool
	// Ask asks something on this node. The answer may come before Ask returns.
	// cancel takes the question back: no answer comes.
	Ask(q Question, answer func(n uint32, err error)) (cancel func())
	// Checker is the process of the fence_check that runs on this node, or 0.
	Checker() int
	// Save keeps the members of the fence domain for the next daemon of this node,
	// as long as its engine lives.
	Save(domain []cluster.NodeID)
	Log(level slog.Level, text string)
	// Do hears of every action of the core, except Send and Log, before the daemon
	// carries it out, and then of Attempted. Kill, Override, StopCheck, MaintenanceDecision, Proofs,
	// Identities, Refusals, MayLogin and NodeEvent are for the world alone to carry out.
	Do(a fencing.Action)
	// Changed says that the daemon's Core or Status may say something new.
	Changed()
	// End ends the process. With silently, the engine reports a failure and not a leave: the
	// others wait for the next daemon of this node, and then fence it.
	End(silently bool)
}

// Attempted is the end of an attempt to fence a node.
type Attempted struct {
	fencing.Fence
	Result fencing.Result
	// Canceled says that the core no longer wanted the attempt.
	Canceled bool
}

// Question is what a daemon asks on its node.
type Question interface{ question() }

type (
	// Weight asks rgmanager what the services here are worth. It may answer late,
	// after Wait at most, while that is still Known.
	Weight struct {
		Known uint32
		Wait  time.Duration
	}
	// DiskMaster asks qdiskd for the master of the quorum disk.
	DiskMaster struct{}
	// DiskNext asks qdiskd whether this node is next in line for the votes of the quorum
	// disk (quorumdisk.Core.NextInLine): 1 if it is.
	DiskNext struct{}
	// HandOver asks rgmanager to hand its services over to other nodes and to end.
	// It answers at once; ErrNotRunning says that it has ended.
	HandOver struct{}
	// Linked asks the engine whether its network reaches a node: 1 if it does.
	Linked struct{ Node cluster.NodeID }
	// SpareVotes asks the engine how many votes this node can lose and keep quorum.
	SpareVotes struct{}
	// InUse asks whether something on this node relies on fencing, such as a lock
	// space. The error says what.
	InUse struct{}
	// UsesDLM asks whether this node has a lock space, a cluster file system or a dlm_controld: 1 if it has.
	UsesDLM struct{}
	// Busy asks whether rgmanager's list for its next process has any service: not 0
	// if it does. rgmanager need not be running.
	Busy struct{}
	// Idle asks whether rgmanager has ended in order with all services stopped, and has not started since: 1 if so.
	Idle struct{}
	// Restarting asks whether this process is ended only to be started again: 1 if
	// it is. Without an answer it is not, which is the careful side.
	Restarting struct{}
)

// AskLimit bounds each question to another daemon, Weight beyond its Wait. Our choice.
const AskLimit = 2 * time.Second

func (Weight) question()     {}
func (DiskMaster) question() {}
func (DiskNext) question()   {}
func (HandOver) question()   {}
func (Linked) question()     {}
func (SpareVotes) question() {}
func (InUse) question()      {}
func (UsesDLM) question()    {}
func (Busy) question()       {}
func (Idle) question()       {}
func (Restarting) question() {}

// Errors of answers. All others mean that the daemon answered, and refused.
var (
	ErrNotRunning = errors.New("the daemon is not running")
	ErrNoAnswer   = errors.New("the daemon does not answer")
)
