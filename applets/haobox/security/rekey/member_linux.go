// This file is each member's part in a change of corosync's key. The leader of the change calls Stage on all members,
// then Install, then reloads corosync, and calls Await. If the change fails before Install, it calls Discard. A ring
// is corosync's current membership.

package rekey

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// These are the operations that the leader calls on each member. All may be repeated.
var (
	Stage = rpc.Operation[peer.ClusterKey, rpc.None]{
		Name: "key.stage", Permission: access.Root, Summary: "Stage a new key next to the active one.",
	}
	Discard = rpc.Operation[Staged, rpc.None]{
		Name: "key.discard", Permission: access.Root, Summary: "Remove the staged key.",
	}
	Install = rpc.Operation[Staged, rpc.None]{
		Name: "key.install", Permission: access.Root, Summary: "Install the staged key for corosync's next reload.",
	}
	Await = rpc.Operation[Ring, rpc.None]{
		Name: "key.await", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Wait until corosync talks to all members with the new key.",
	}
)

// Staged is the input of Discard and Install.
type Staged struct {
	// ID identifies the key, so that a late call cannot act on that of another change.
	ID string `json:"id"`
}

// Target implements rpc.Targeted.
func (in Staged) Target() string { return in.ID }

// Ring is the input of Await.
type Ring struct {
	// Nodes have all installed the key.
	Nodes []string `json:"nodes"`
}

// Target implements rpc.Targeted.
func (in Ring) Target() string { return strings.Join(in.Nodes, ", ") }

// holds reports whether a file contains the key with this ID.
func (h Handlers) holds(file, id string) bool {
	key, err := h.Node.Env.FS.ReadFile(file)
	return err == nil && localnode.KeyID(key) == id
}

func write(env platform.Env, file string, key []byte) error {
	if err := env.FS.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	return env.FS.WriteFile(file, key, 0o400)
}

// Stage keeps a key beside the one in use. Until the change ends, this node accepts both from its peers.
func (h Handlers) Stage(_ context.Context, in peer.ClusterKey) (none rpc.None, err error) {
	if len(in.Key) != keySize {
		return none, fmt.Errorf("the new key has %d bytes instead of %d", len(in.Key), keySize)
	}
	if err := write(h.Node.Env, localnode.StagedKeyPath, in.Key); err != nil {
		return none, err
	}
	return none, write(h.Node.Env, localnode.StagedIDPath, []byte(localnode.KeyID(in.Key)))
}

// Discard removes the staged key.
func (h Handlers) Discard(_ context.Context, in Staged) (none rpc.None, err error) {
	if h.holds(localnode.StagedKeyPath, in.ID) {
		_ = h.Node.Env.FS.Remove(localnode.StagedIDPath) // It may have expired.
		err = h.Node.Env.FS.Remove(localnode.StagedKeyPath)
	}
	return none, err
}

// Install records the key, and writes a matching corosync.conf. corosync keeps the old key until it reloads.
func (h Handlers) Install(ctx context.Context, in Staged) (none rpc.None, err error) {
	store := keystore.Store{Env: h.Node.Env}
	// If the call is repeated, the staged key is gone, because it has already become the node's current key.
	key, _ := h.Node.Env.FS.ReadFile(localnode.StagedKeyPath)
	if localnode.KeyID(key) != in.ID {
		key = localnode.SecretKey(h.Node.Env, nil)
	}
	if localnode.KeyID(key) != in.ID {
		return none, fmt.Errorf("it does not have the new key: stop the cluster on it, and copy %s there from a node "+
			"that has it", corosyncconf.KeyPath)
	}
	const noUser = "" // The origin has only the time and the node.
	err = store.SetKey(ctx, key, store.Origin(ctx, noUser))
	if err == nil {
		_, err = h.Discard(ctx, in)
	}
	if err != nil {
		return none, err
	}
	return none, h.Node.UseKey(ctx)
}

// Await waits after the reload until the token passes through all nodes. A corosync that has missed the reload could
// never read the others again, so Await reloads it in each ring that lacks one of them, even if the leader is lost.
func (h Handlers) Await(ctx context.Context, in Ring) (none rpc.None, err error) {
	limit, err := switchLimit(h.Node.Env)
	if err != nil {
		return none, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	var reloaded cluster.RingID
	for range platform.Poll(ctx, h.Node.Env.Clock, retryPause, platform.NoLimit) {
		ring, err := workingRing(ctx)
		if err != nil || containsAll(namesIn(ring), in.Nodes) {
			return none, err
		}
		// One reload for each ring is enough. One that fails is repeated in the next round.
		if ring.Ring != reloaded && h.Node.ReloadCorosync(ctx) == nil {
			reloaded = ring.Ring
		}
		// Keep waiting only while a missing node still answers over the node API.
		if !mayReturn(ctx, h.Node.Env, namesIn(ring), in.Nodes...) {
			return none, errors.New("a node has left the cluster, and does not answer")
		}
	}
	return none, fmt.Errorf("a node is still missing after %v", phrase.Duration(limit))
}

// workingRing returns this node's ring after the token has gone round several times. corosync reports the old members
// until the token is lost, so only a message that comes back shows that the ring works.
func workingRing(ctx context.Context) (ring cluster.Status, err error) {
	// corosync's switch takes three turns of the token, and each message waits for at least one.
	const rounds = 5
	e, err := engine.OpenCorosync(ctx, corosync.Config{})
	if err != nil {
		return ring, err
	}
	defer e.Close()
	// This process is alone in a group with a random name, so each message is its own echo. The callback is the only
	// sender on back, and checks for room first, so it never blocks the engine.
	back := make(chan struct{}, rounds)
	g, err := e.Join("haobox:echo:"+rand.Text()[:8], func(ev cluster.Event) {
		if _, is := ev.(cluster.Message); is && len(back) < rounds {
			back <- struct{}{}
		}
	})
	if err != nil {
		return ring, err
	}
	for range rounds {
		if err := g.Send([]byte("echo")); err != nil {
			return ring, err
		}
		select {
		case <-back:
		case <-ctx.Done():
			return ring, fmt.Errorf("wait for corosync's token: %w", ctx.Err())
		}
	}
	return e.Status(ctx)
}
