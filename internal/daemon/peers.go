//go:build linux

package daemon

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
)

// answerStarters tells nodes that start which configuration this one runs with.
// One daemon of a node does it: the port is free for the first. A node that
// waits for quorum with an older file takes the newer one of a node that starts.
func (d *Daemon) answerStarters(e cluster.Engine) {
	conf := d.Conf()
	if conf == nil {
		return
	}
	state := new(atomic.Int64)
	state.Store(int64(rollout.Waiting))
	stop, err := e.Watch(func(ev cluster.Event) {
		if q, is := ev.(cluster.Quorum); is && q.Quorate {
			state.Store(int64(rollout.Quorate))
		} else if is {
			state.Store(int64(rollout.Waiting))
		}
	})
	if err != nil {
		return // the engine is gone, which others notice
	}
	ctx, cancel := context.WithCancel(context.Background())
	newer := make(chan struct{}, 1)
	known := d.known(e.Local().Name, state)
	p, err := rollout.OpenPeers(rollout.PeerPort(conf), known, func(q rollout.Packet) {
		if own := known().Own; own.State == rollout.Waiting && q.Version > own.Version {
			select {
			case newer <- struct{}{}:
			default:
			}
		}
	})
	if err != nil {
		cancel()
		stop()
		return // another daemon has the port
	}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-newer:
				if err := rollout.Prepare(ctx, d.Env); err != nil {
					d.Log.Warnf("a node that starts has a newer cluster.conf, which this one could not take: %v", err)
				}
			}
		}
	}()
	d.OnStop(func() { cancel(); p.Close(); stop() })
}

// hearOfKeys lets "haobox key" of a member change the key of this node. While
// corosync changes it, a busy node can be unable to talk to the others until it
// has lost the token: it is given the time to come back before it is fenced.
func (d *Daemon) hearOfKeys(e cluster.Engine) {
	const settled = time.Minute // after that, the change is over
	ctx, cancel := context.WithCancel(context.Background())
	secret := func() []byte { return localnode.Secret(d.Env, d.Conf()) }
	stop, err := channel.ListenForKeys(e, secret, rollout.StageKey(d.Env), rollout.UseKey(ctx, d.Env), func() {
		conf := d.Conf()
		patient := *conf
		if least := 2*(conf.Totem.Token+conf.Totem.Consensus) +
			10*time.Second; conf.FenceDaemon.PostFailDelay >= 0 && conf.FenceDaemon.PostFailDelay < least {
			patient.FenceDaemon.PostFailDelay = least
		}
		_ = d.take(&patient, false) // writes nothing, so it cannot fail
		d.Log.Infof("corosync changes its key: a node that fails now is fenced after %v",
			patient.FenceDaemon.PostFailDelay)
		go func() {
			if d.Env.Clock.Sleep(ctx, settled) == nil && d.Conf() == &patient {
				_ = d.take(conf, false)
			}
		}()
	})
	if err != nil {
		cancel()
		d.Log.Warnf("\"haobox key\" of other members cannot reach this node: %v", err)
		return
	}
	d.OnStop(func() { cancel(); stop() })
}

// known returns a function that says what this node runs with. It makes keys
// only when a file changed: they cost time on purpose.
func (d *Daemon) known(name string, state *atomic.Int64) func() rollout.PeerState {
	var conf *config.Config
	var key fileID
	var k rollout.PeerState
	return func() rollout.PeerState {
		d.Refresh()
		var id fileID
		now := d.Conf()
		file, _ := corosyncconf.KeyFile(now, corosyncconf.Options{})
		if info, err := d.Env.FS.Stat(file); err == nil {
			id = fileID{info.Size(), info.ModTime()}
		}
		if now != conf || id != key {
			conf, key = now, id
			k = rollout.PeerState{
				Keys: rollout.KeysOf(d.Env, now), File: now.Doc.Bytes(), Own: rollout.OwnPacket(d.Env, name, now),
			}
		}
		k.Own.State = rollout.JoinState(state.Load())
		return k
	}
}
