//go:build linux

// This file sees to it that only the nodes know corosync's key. It has ricci's worker replace a key that is made from
// the cluster's name, or that a removed node knows. That waits until fenced is running on all nodes, because a node
// that is down would be locked out. The node with the lowest ID does it.

package fencedhost

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/rpc"
)

// The pause after an attempt doubles from firstKeyPause up to maxKeyPause. From then on a failure is a problem. Ours.
const (
	firstKeyPause = time.Second
	maxKeyPause   = 32 * time.Second
)

// keyKeeper is the state of keepKey. Any goroutine may use it.
type keyKeeper struct {
	due chan struct{}
	// domain has the fenced of each node that is running one.
	domain atomic.Pointer[[]cluster.Member]
	// failure is why the key cannot be replaced, or nil.
	failure atomic.Pointer[error]
}

func newKeyKeeper() *keyKeeper {
	k := &keyKeeper{due: make(chan struct{}, 1)}
	k.domain.Store(new([]cluster.Member))
	return k
}

// request has the key looked at, and does not wait.
func (k *keyKeeper) request() {
	select {
	case k.due <- struct{}{}:
	default:
	}
}

func (k *keyKeeper) observe(ev cluster.Event) {
	if v, is := ev.(cluster.View); is && !v.Transitional {
		k.domain.Store(&v.Members)
		k.request()
	}
}

// keepKey runs until the daemon ends. While nothing is left to do, no timer runs.
func (h *daemonHost) keepKey() {
	pause := firstKeyPause
	for h.ctx.Err() == nil {
		done, err := h.renewKey()
		// A worker that is not installed or not running has a problem of its own.
		if err == nil || api.IsNotRunning(err) {
			h.key.failure.Store(nil)
		} else if pause == maxKeyPause && h.key.failure.Swap(&err) == nil {
			h.d.Warnf("replace the cluster's key: %v", err)
		}
		var again <-chan time.Time
		stop := func() {}
		if done {
			pause = firstKeyPause
		} else {
			again, stop = h.d.Env.Clock.After(pause)
			pause = min(2*pause, maxKeyPause)
		}
		select {
		case <-h.key.due:
		case <-again:
		case <-h.ctx.Done():
		}
		stop()
	}
}

// renewKey makes one attempt. done says that only an event can bring more work.
func (h *daemonHost) renewKey() (done bool, err error) {
	env, conf := h.d.Env, h.d.Conf()
	if !localnode.StackOf(env).GeneratesCorosyncConf() {
		return true, nil
	}
	members := h.domainNodes(conf)
	if err := h.keystore().NoteHolders(h.ctx, conf, members); err != nil {
		return false, err
	}
	needsKey := func() bool { return localnode.LacksKey(env, conf) || localnode.KeyIsExposed(env, conf) }
	leads := len(members) > 0 && members[0] == h.engine.Local().Name
	if !leads || len(members) < len(conf.Nodes) || !needsKey() {
		return true, nil
	}
	worker := rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		return api.NewClient(env.FS).Dial(ctx, api.NodeAPI)
	})
	_, err = keystore.RenewKey.Run(h.ctx, worker, rpc.None{}, rpc.Dialog{User: "haobox"})
	if errors.Is(err, keystore.ErrOwnKey) {
		return true, nil
	}
	if needsKey() {
		return false, err
	}
	// An operation that is left unfinished shows in the status by itself.
	err = h.keystore().NoteHolders(h.ctx, conf, h.domainNodes(conf))
	return err == nil, err
}

// domainNodes returns the names of the nodes on which fenced is running, in the order of their IDs.
func (h *daemonHost) domainNodes(conf *config.Config) (names []string) {
	for _, m := range *h.key.domain.Load() {
		n := conf.NodeByID(int(m.Node))
		if n != nil && (names == nil || names[len(names)-1] != n.Name) { // A restart may show two of one node.
			names = append(names, n.Name)
		}
	}
	return names
}

// keyProblems returns why others than the nodes know the key. A key from the cluster's name has a remark anyway.
func (h *daemonHost) keyProblems() []finding.Finding {
	if err := h.key.failure.Load(); err != nil {
		return selfcheck.KeyNotReplaced(h.engine.Local().Name, *err)
	}
	if localnode.KeyIsExposed(h.d.Env, h.d.Conf()) {
		return selfcheck.KeyExposed()
	}
	return nil
}
