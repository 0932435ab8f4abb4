// Package fenced is the fence daemon. It reaches its surroundings only through the interface World, so the same code
// runs on a real host (fencedhost) and in virtual time (feature/simulate). What simulations find is therefore true
// of the daemon that ships.
//
//	d := fenced.New(world, nil)
//	if err := d.Start(before); err != nil { … }
//	d.Step(fencing.Join{})
//
// The decisions are made by the "core", the state machine of package fencing, which turns events into actions. The
// daemon feeds it the events in order, and carries out its actions. It also runs the fence agents, asks the other
// daemons of the node, and shuts itself down in the right order. The "engine" is corosync.
package fenced

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// World is what surrounds a daemon. None of its methods may block. Its callbacks must not run concurrently with each
// other or with a method of the daemon, and must stop once the daemon's process has ended.
type World interface {
	Now() time.Time
	// After calls do when d has passed.
	After(d time.Duration, do func())
	// Engine is the cluster engine of this node.
	Engine() cluster.Engine
	// Conf is the newest configuration.
	Conf() *config.Config
	// Run starts a fence agent, and calls ended when that has exited.
	Run(agent method.Start, ended func(method.Ended)) (kill func())
	// IsBuiltin reports whether an agent is part of this binary, and not a third party's program.
	IsBuiltin(agent string) bool
	// Ask puts a question to another daemon or to the system of this node. Each type of Question says what n means.
	// answer may be called before Ask returns, but is not called after cancel.
	Ask(q Question, answer func(n uint32, err error)) (cancel func())
	// Checker returns the process ID of a fence_check that is running on this node, or 0.
	Checker() int
	// Save keeps the members of the fence domain for the next daemon of this node,
	// as long as its engine lives.
	Save(domain []cluster.NodeID)
	Log(level slog.Level, text string)
	// Do gets every action of the core except Send and Log, before the daemon acts on it. It also gets an Attempted at
	// the end of each attempt to fence. The world must carry out these actions itself, and may ignore the others:
	// Kill, Override, StopCheck, MaintenanceDecision, Proofs, Identities, Refusals, MayLogin, OwedLogons and
	// NodeEvent.
	Do(a fencing.Action)
	// Changed is called when the results of the daemon's Core or Status may have changed.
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
	// Weight asks rgmanager what the services on this node are worth, which decides who fences first in a split. It is
	// a long poll: while the weight still equals Known, rgmanager holds the answer back for up to Wait.
	Weight struct {
		Known uint32
		Wait  time.Duration
	}
	// DiskMaster asks qdiskd for the node ID of the master of the quorum disk.
	DiskMaster struct{}
	// DiskNext asks qdiskd whether this node is next in line for the votes of the quorum
	// disk (quorumdisk.Core.NextInLine): 1 if it is.
	DiskNext struct{}
	// DiskWitness asks qdiskd whether a member has fallen silent on the quorum disk too (quorumdisk.Core.Abandoned).
	// The answer is the node ID of the disk's master if it has, and otherwise 0.
	DiskWitness struct{ Node cluster.NodeID }
	// HandOver asks rgmanager to hand its services over to other nodes and to end.
	// It answers at once; ErrNotRunning says that it has ended.
	HandOver struct{}
	// Linked asks the engine whether its network reaches a node: 1 if it does.
	Linked struct{ Node cluster.NodeID }
	// Witnesses asks other members whether they miss a node too. The answer is the votes of those that do.
	Witnesses fencing.AskWitnesses
	// SpareVotes asks the engine how many votes this node can lose and keep quorum.
	SpareVotes struct{}
	// InUse asks whether something on this node relies on fencing, such as a lock
	// space. The error says what.
	InUse struct{}
	// UsesDLM asks whether this node has a lock space, a cluster file system or a dlm_controld: 1 if it has.
	UsesDLM struct{}
	// Busy asks whether a service may be running on this node: not 0 if so. The answer comes from the list that
	// rgmanager saves for its next start, so rgmanager need not be running.
	Busy struct{}
	// Idle asks whether rgmanager has ended in order with all services stopped, and has not started since: 1 if so.
	Idle struct{}
	// Restarting asks whether this process is ended only to be started again: 1 if
	// it is. Without an answer, the daemon assumes that it is not, which is safer.
	Restarting struct{}
)

// Answer returns the answer that follows from qdiskd's status.
func (q DiskWitness) Answer(disk api.DiskStatus) uint32 {
	if !slices.Contains(disk.Abandoned, int(q.Node)) {
		return 0
	}
	return uint32(disk.Master)
}

// AskLimit bounds each question to another daemon. For Weight, it is added to Wait. Our choice.
const AskLimit = 2 * time.Second

func (Weight) question()      {}
func (DiskMaster) question()  {}
func (DiskNext) question()    {}
func (DiskWitness) question() {}
func (HandOver) question()    {}
func (Linked) question()      {}
func (Witnesses) question()   {}
func (SpareVotes) question()  {}
func (InUse) question()       {}
func (UsesDLM) question()     {}
func (Busy) question()        {}
func (Idle) question()        {}
func (Restarting) question()  {}

// These errors say that a question was not answered. Any other means that the daemon has answered with a refusal.
var (
	ErrNotRunning = errors.New("the daemon is not running")
	ErrNoAnswer   = errors.New("the daemon does not answer")
)
