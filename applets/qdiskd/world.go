// Package qdiskd is the daemon of the quorum disk, written once for two worlds: a real host (package qdiskdhost) and
// virtual time (applets/qdiskd/disksim). So what simulations find is true of the daemon that ships.
//
//	d := qdiskd.New(world, setup)
//	if err := d.Start(); err != nil { … }
package qdiskd

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// World is the daemon's access to its surroundings: the clock, the disk, and the cluster engine, which is corosync on
// a real host. Its methods return at once, and report their results through callbacks. Only Leave, and Do with
// Unregister, block. Both are called when the daemon ends, and have a time limit.
//
// The daemon needs no locks, because callbacks never overlap each other or its own methods. A callback runs only after
// the method that was given it has returned, and never after the process has ended.
type World interface {
	Now() quorumdisk.Time
	// After calls do when d has passed, unless cancel is called first.
	After(d time.Duration, do func()) (cancel func())
	// Engine is the cluster engine of this node.
	Engine() cluster.Engine
	// Read reads the status blocks of all nodes, and Write writes one. Requests to the disk are carried out in order.
	// If the disk hangs, done is never called.
	Read(done func(*quorumdisk.Blocks))
	Write(w quorumdisk.WriteBlock, done func(error))
	// ReadFence reads all fence blocks, and WriteFence writes that of this node, in the same queue.
	ReadFence(done func(*quorumdisk.FenceBlocks, error))
	WriteFence(b quorumdisk.FenceBlock, done func(error))
	// Register registers the disk as a quorum device with the engine, and waits up to limit for that.
	Register(limit time.Duration, done func(error))
	// Vote tells the engine whether this node has the votes of the disk. Calls take effect in order. done is called
	// when the engine knows, and with an error if there is no longer an engine to vote in. It is not called if the
	// engine is silent, or if a newer vote has replaced this one.
	Vote(p quorumdisk.Poll, done func(error))
	// NodeQuorum asks the engine whether the nodes have quorum without the disk, and waits up to limit.
	NodeQuorum(limit time.Duration, done func(bool, error))
	// QueryQuorum asks the engine for its status, and waits up to limit.
	QueryQuorum(limit time.Duration, done func(cluster.Status, error))
	// Run runs a heuristic, which is an administrator's test of whether this node is fit, for up to limit.
	Run(program string, limit time.Duration, ended func(error)) (kill func())
	// Leave stops the cluster engine of this node.
	Leave() error
	Log(level slog.Level, text string)
	// Do carries out the actions that have no result: Alive, Fenced, Kill, Publish, Reboot and Unregister.
	Do(a quorumdisk.Action)
	// End ends the process. Status 0 is an end without a fault.
	End(status int, reason string)
}
