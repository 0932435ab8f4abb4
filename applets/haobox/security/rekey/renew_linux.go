// This file has the changes of the key that no person asks for, and hands a first key to a new node. The cluster
// replaces a key that is made from its name, and one that a removed node knows.

package rekey

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/corosync"
)

// settingsLimit bounds the question to corosync for its settings. Our choice.
const settingsLimit = 10 * time.Second

// Renew is the handler of keystore.RenewKey. It never goes on without a node, which would be locked out. In
// maintenance mode it does nothing, and fenced asks again.
func (h Handlers) Renew(ctx context.Context, _ rpc.None) (none rpc.None, err error) {
	env := h.Node.Env
	conf, err := h.runningCluster(ctx)
	if conf == nil {
		return none, err
	}
	domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(env.FS))
	if err != nil || !domain.MaintenanceUntil.IsZero() {
		return none, err
	}
	// A restart of fenced must not cancel the change.
	ctx, release, err := longop.Lock(context.WithoutCancel(ctx), env, longop.Unasked+"key change")
	if errors.Is(err, longop.ErrBusy) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	defer release()
	// The holder of the lock may have changed the key, or have been interrupted in that.
	first := localnode.LacksKey(env, conf)
	if Changing.Available(env) != nil || !first && !localnode.KeyIsExposed(env, conf) {
		return none, nil
	}
	if err := checkSettings(ctx, conf, first); err != nil {
		return none, err
	}
	_, err = h.change(ctx, conf, Request{}, first)
	return none, err
}

// checkSettings refuses a corosync that was started with options of its own, such as those of "cman_tool join". The
// change makes corosync.conf from cluster.conf, and so would undo them.
func checkSettings(ctx context.Context, conf *config.Config, first bool) error {
	cmap := engine.NewConfigCache(corosync.Config{Limit: settingsLimit})
	defer cmap.Close()
	_, running, err := cmap.Read(ctx)
	if err != nil {
		return err
	}
	if first && running.Secret() {
		return keystore.ErrOwnKey
	}
	if differences := running.Differences(conf); differences != nil {
		return fmt.Errorf("corosync does not match cluster.conf: %s", strings.Join(differences, "; "))
	}
	return nil
}

// Give is the handler of peer.FetchKey. The listener has checked that the caller is at the address of a newcomer.
func (h Handlers) Give(ctx context.Context, _ rpc.None) (peer.ClusterKey, error) {
	env := h.Node.Env
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return peer.ClusterKey{}, err
	}
	if localnode.Newcomers(env, conf) == nil {
		return peer.ClusterKey{}, errors.New("no node of this cluster may fetch its key")
	}
	note := fmt.Sprintf("gave the key to the new node %.80q", rpc.OriginOf(ctx).Node)
	keystore.Store{Env: env}.Log(ctx, "haobox", note)
	return peer.ClusterKey{Key: localnode.SecretKey(env, conf)}, nil
}
