//go:build linux

// This file keeps a service away from its disk while a copy uses that. A disk that is new to the cluster needs none of
// this. One that a service has could be mounted by any node at any time, which would destroy it under a copy.
//
// So the service is frozen before a copy writes. Whoever thaws it, also after the loss of the leader, first makes sure
// that no node is copying: each copy has a lock on its node, and looks at the service only once it has that.

package appdata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const (
	copyLock = "/run/haobox/copy.lock"
	// holdPause is the time between two looks at a service that a copy depends on. Our choice.
	holdPause = 500 * time.Millisecond
	// thawLimit is how long a thaw waits for the end of a copy, or for the fencing of its node. Our choice.
	thawLimit = 5 * time.Minute
)

// Idle is a member's proof that it is not copying.
var Idle = rpc.Operation[rpc.None, rpc.None]{
	Name: "data.idle", Permission: access.Root, ReadOnly: true,
	Summary: "Fail if this node is copying to or from the disk of a service.",
}

// Hold names the service whose disk a copy uses. The copy ends if it no longer holds.
type Hold struct {
	// Service is the full name. It must be stopped, and with Frozen also frozen.
	Service string `json:"service"`
	Frozen  bool   `json:"frozen,omitempty"`
	// Leader is the node that waits for the copy. It must be a member.
	Leader string `json:"leader"`
}

// check returns why a status does not allow the copy, or nil.
func (h Hold) check(st *api.Status) error {
	s, leader := st.Service(h.Service), st.Node(h.Leader)
	switch {
	case !st.Quorate:
		return errors.New("the node has lost quorum")
	case leader == nil || !leader.Online:
		return fmt.Errorf("%s has left the cluster", h.Leader)
	case s == nil || !IsAtRest(s):
		return errors.New("the service is no longer stopped")
	case h.Frozen && s.Flags&api.FlagFrozen == 0:
		return errors.New("the service was thawed")
	}
	return nil
}

// IsAtRest reports whether a service has been stopped cleanly.
func IsAtRest(s *api.Service) bool {
	return (s.State == api.ServiceStopped || s.State == api.ServiceDisabled) && !s.StopFailed()
}

func (n Node) lockCopies() (release func(), err error) {
	f, err := n.Env.FS.OpenFile(copyLock, os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		return nil, err
	}
	release, err = proc.Hold(n.Env.FS.Path(copyLock))
	if errors.Is(err, proc.ErrLocked) {
		return nil, errors.New("a copy is still running")
	}
	return release, err
}

// Idle is the handler of the operation Idle.
func (n Node) Idle(context.Context, rpc.None) (rpc.None, error) {
	release, err := n.lockCopies()
	if err == nil {
		release()
	}
	return rpc.None{}, err
}

// whileHeld calls do with a context that ends when h no longer holds. A nil h always holds.
func (n Node) whileHeld(ctx context.Context, h *Hold, do func(context.Context) error) error {
	if h == nil {
		return do(ctx)
	}
	release, err := n.lockCopies()
	if err != nil {
		return err
	}
	defer release()
	check := func() error {
		st, err := api.GetStatus.Call(ctx, api.NewClient(n.Env.FS))
		if err != nil {
			return err
		}
		return h.check(st)
	}
	// The leader has seen the service stop and freeze, but this node may hear of that a moment later.
	for range platform.Poll(ctx, n.Env.Clock, holdPause/10, holdPause*4) {
		err = check()
		if err == nil {
			break
		}
	}
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	held, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() {
		for n.Env.Clock.Sleep(held, holdPause) == nil {
			if err := check(); err != nil {
				end(err)
			}
		}
	}()
	if err := do(held); err != nil {
		return cmp.Or(context.Cause(held), err)
	}
	return nil
}

// request sends rgmanager a request about a service, and fails unless it is carried out.
func request(ctx context.Context, env platform.Env, id, action string) error {
	a, err := api.RequestService.Call(ctx, api.NewClient(env.FS), api.Request{Service: id, Action: action})
	if err == nil && a.Code != api.ResultOK {
		err = errors.New(cmp.Or(a.Reason, a.Text))
	}
	return err
}

// Thaw ends the freeze of a service that was held for a copy, as soon as no node can be copying any longer.
func Thaw(ctx context.Context, env platform.Env, conf *config.Config, id string) (err error) {
	h := &Handover{peers: peersOf(env, conf)}
	for range platform.Poll(ctx, env.Clock, holdPause, thawLimit) {
		err = h.checkIdle(ctx)
		if err == nil {
			err = request(ctx, env, id, "unfreeze")
		}
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf(`%s stays frozen, because a node may still be writing to its disk: %w; `+
		`when none is, use "haobox service thaw" and "haobox service start"`, id, cmp.Or(err, ctx.Err()))
}

// checkIdle fails unless each node has no copy running, or is known to be off.
func (h *Handover) checkIdle(ctx context.Context) error {
	var absent []cluster.NodeID
	for _, r := range peer.CallMembers(ctx, h.peers, h.allNodes(), Idle, rpc.None{}) {
		if errors.Is(r.Err, cluster.ErrNotMember) {
			absent = append(absent, cluster.NodeID(h.peers.Conf.Node(r.Node).ID))
		} else if r.Err != nil {
			return fmt.Errorf("%s: %w", r.Node, r.Err)
		}
	}
	if absent == nil {
		return nil
	}
	return h.checkFenced(ctx, absent...)
}
