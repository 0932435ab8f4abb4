//go:build linux

// This file serves the nodes that start.

package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
)

// prepareLimit bounds taking the file of a node that starts. Our choice: the other nodes get 10 s to answer.
const prepareLimit = 30 * time.Second

// serveStartingNodes tells nodes that start which configuration this one runs with. One daemon of a node does
// that: the port is free for the first. A node that waits for quorum with an older file takes the newer one of a
// node that starts.
func (d *Daemon) serveStartingNodes(e cluster.Engine) {
	conf := d.Conf()
	if conf == nil {
		return
	}
	quorate := new(atomic.Bool)
	stopWatching, err := e.Watch(func(ev cluster.Event) {
		quorum, isQuorum := ev.(cluster.Quorum)
		if isQuorum {
			quorate.Store(quorum.Quorate)
		}
	})
	if err != nil {
		return // The engine is gone, which the daemon notices elsewhere.
	}
	newer := make(chan struct{}, 1)
	state := d.peerState(e.Local().Name, quorate)
	peers, err := rollout.OpenPeers(rollout.PeerPort(conf), state, func(question rollout.Packet) {
		own := state().Own
		if own.State != rollout.Waiting || question.Version <= own.Version {
			return
		}
		select {
		case newer <- struct{}{}:
		default: // One look is pending already.
		}
	})
	if err != nil {
		stopWatching()
		return // Another daemon has the port.
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-newer:
				d.takeNewerFile(ctx)
			}
		}
	}()
	d.OnStop(func() { cancel(); peers.Close(); stopWatching() })
}

// takeNewerFile has this node take the newest cluster.conf of the others, as at a boot.
func (d *Daemon) takeNewerFile(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	err := d.cfg.Rollout.PrepareBoot(ctx, rollout.Options{})
	if err != nil {
		d.Log.Warnf("a node that starts has a newer cluster.conf, which this one could not take: %v", err)
	}
}

// peerState returns a function that says what this node runs with. It makes keys only when a file has changed,
// because they cost time on purpose.
func (d *Daemon) peerState(name string, quorate *atomic.Bool) func() rollout.PeerState {
	var lastConf *config.Config
	var lastKey fileID
	var state rollout.PeerState
	return func() rollout.PeerState {
		d.Refresh()
		conf := d.Conf()
		var key fileID
		file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		info, err := d.Env.FS.Stat(file)
		if err == nil {
			key = fileID{info.Size(), info.ModTime()}
		}
		if conf != lastConf || key != lastKey {
			lastConf, lastKey = conf, key
			state = rollout.NewPeerState(d.Env, name, conf)
		}
		state.Own.State = rollout.Waiting
		if quorate.Load() {
			state.Own.State = rollout.Quorate
		}
		return state
	}
}
