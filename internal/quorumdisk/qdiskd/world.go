// Package qdiskd is the daemon of the quorum disk, written once for two worlds: a real host (package qdiskdhost) and
// virtual time (internal/sim/disksim). So what simulations find is true of the daemon that ships.
//
//	d := qdiskd.New(world, setup)
//	if err := d.Start(); err != nil { … }
package qdiskd

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// World is the daemon's access to its surroundings. Only Leave and the action
// Unregister block. Both come at the end, and have a limit.
//
// Callbacks never overlap each other or the daemon's methods.
// They run only after the method has returned, and never after the process has
// ended.
type World interface {
	Now() quorumdisk.Time
	// After has do called in d, unless cancel is called before.
	After(d time.Duration, do func()) (cancel func())
	// Engine is the cluster engine of this node.
	Engine() cluster.Engine
	// Read reads all status blocks, and Write writes one, after all that was asked
	// before. The disk may never answer.
	Read(done func(*quorumdisk.Blocks))
	Write(w quorumdisk.WriteBlock, done func(error))
	// ReadFence reads all fence blocks, and WriteFence writes that of this node, in the same queue.
	ReadFence(done func(*quorumdisk.FenceBlocks, error))
	WriteFence(b quorumdisk.FenceBlock, done func(error))
	// Register makes the device known to the engine, in limit at most.
	Register(limit time.Duration, done func(error))
	// Vote tells the engine what the votes of the disk are worth here, after the votes before it. done is called when
	// the engine knows, and with an error if there is no longer an engine to vote in. It is not called if the engine
	// is silent, or if a newer vote has replaced this one.
	Vote(p quorumdisk.Poll, done func(error))
	// NodeQuorum asks the engine whether the nodes have quorum without the disk, for limit at most.
	NodeQuorum(limit time.Duration, done func(bool, error))
	// QueryQuorum asks the engine for its status, for limit at most.
	QueryQuorum(limit time.Duration, done func(cluster.Status, error))
	// Run runs a heuristic, for limit at most.
	Run(program string, limit time.Duration, ended func(error)) (kill func())
	// Leave stops the cluster engine of this node.
	Leave() error
	Log(level slog.Level, text string)
	// Do carries out Alive, Fenced, Kill, Publish, Reboot and Unregister.
	Do(a quorumdisk.Action)
	// End ends the process. Status 0 is an end without a fault.
	End(status int, reason string)
}
