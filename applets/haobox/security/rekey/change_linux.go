// This file is the leader's part in changing corosync's key on a running cluster. Nodes with different keys cannot
// talk to each other, so the change has three steps:
//  1. Stage the new key on all members, next to the active one.
//  2. "Pause" the cluster: block changes of cluster.conf, and turn maintenance mode on so that no node is fenced.
//  3. Install the key everywhere, reload corosync, and wait until all members are in one ring (membership) again.
//
// Package longop runs the steps, and records their state on all members. If the leader is lost, another member becomes
// the leader, and has only that recorded state.

package rekey

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// keySize is what corosync-keygen(8) makes, in bytes.
	keySize = 256
	// margin is what a busy machine may add to a wait. Our choice.
	margin = 15 * time.Second
	// retryPause is the time between two attempts to reach a node or a whole ring. Our choice: a ring takes longer.
	retryPause = time.Second
)

// Handlers carries out the operations on a node.
type Handlers struct{ Node clusterops.Local }

// rotation is the recorded state of a change. The key itself is never recorded.
type rotation struct {
	// ID identifies the new key.
	ID string `json:"id"`
	// Nodes are the members that get the key.
	Nodes  []string  `json:"nodes"`
	Result KeyChange `json:"result"`

	key []byte
	run *longop.Run
	// resume is set while this leader has paused the cluster. It allows changes of cluster.conf again, and ends
	// maintenance mode.
	resume func() error
}

// Changing is the kind of long operation. If it fails or loses its leader before the first node has installed the key,
// it is undone. After that it only goes forward, and keeps out rolls, reboots and changes of cluster.conf until it has
// ended. Nodes can still be stopped and started, which may be the repair.
var Changing = longop.Kind[rotation]{
	Policy: longop.Policy{Name: api.KeyOperation, Permission: access.ChangeNodes, OnLoss: longop.Fail, Offline: true},
	Plan: func(run *longop.Run, s *rotation) longop.Plan {
		s.run = run
		return longop.Plan{Steps: []longop.Step{
			{Name: "the distribution of the key", Do: s.stage, Undo: s.discard},
			{Name: "the start of maintenance mode", Do: s.pause, Check: s.checkMembers, Undo: s.endPause},
			{Name: "the switch to the new key", NoReturn: true, Do: s.switchAll},
		}}
	},
	Unblock: endLostPause,
}

// Change makes a new key for corosync. A running cluster switches to it without downtime.
func (h Handlers) Change(ctx context.Context, in Request) (KeyChange, error) {
	conf, err := h.runningCluster(ctx)
	// The key must be copied by hand to any node whose corosync is down. conf is nil if this node's is.
	mayNeedCopy := conf == nil || in.Force
	switch {
	case err != nil:
		return KeyChange{}, err
	case mayNeedCopy && rpc.OriginOf(ctx).Console != "": // Only root could copy the key to the others.
		return KeyChange{}, errors.New(`through luci, the key can change only while corosync is running on all ` +
			`nodes; otherwise run "haobox security key" on a node`)
	case conf == nil:
		return KeyChange{}, WriteFirst(ctx, h.Node.Env, in.Force)
	}
	const first = false // A person's key is never handed to a node that has only cluster.conf.
	return h.change(ctx, conf, in, first)
}

// change switches a running cluster to a new key. first says that it is a first key; see localnode.FirstKeyPrefix.
func (h Handlers) change(ctx context.Context, conf *config.Config, in Request, first bool) (KeyChange, error) {
	s, err := Changing.Start(ctx, h.Node, "a key change", func(ctx context.Context, s *rotation) error {
		if err := h.Node.CheckReload(ctx); err != nil {
			return fmt.Errorf("the cluster's key was not changed: %w", err)
		}
		if err := s.chooseNodes(ctx, h.Node.Env, conf, in); err != nil {
			return err
		}
		s.key = newKey(first)
		s.ID = localnode.KeyID(s.key)
		if localnode.HasSecret(h.Node.Env, conf) {
			return nil
		}
		return h.offer(ctx, conf, s)
	})
	pauseErr := s.endPause(ctx) // A deposed leader runs no undo. Start returns s even after an error.
	return s.Result, cmp.Or(err, pauseErr)
}

// runningCluster returns the configuration with which corosync is running, or nil. It fails if haobox must not change
// the key of that corosync.
func (h Handlers) runningCluster(ctx context.Context) (*config.Config, error) {
	e, err := engine.OpenCorosync(ctx, corosync.Config{})
	if errors.Is(err, cluster.ErrNotRunning) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	e.Close()
	// The first key may come before cluster.conf. So an unreadable configuration is no error if corosync is running
	// only the sample cluster that its package has started.
	conf, unreadable := localnode.RunningConfig(h.Node.Env)
	// Fit compares corosync with conf, which may be nil. match.Connect fails if they differ too much.
	conf, match, err := localnode.Fit(ctx, h.Node.Env, conf, corosync.Config{})
	if match.Sample {
		return nil, nil
	}
	if err := cmp.Or(err, unreadable); err != nil {
		return nil, err
	}
	if err := match.Connect(); err != nil {
		return nil, err
	}
	if localnode.KeepsCorosyncConf(h.Node.Env) {
		return nil, fmt.Errorf("%s and its key are maintained by hand: remove %s on all nodes to let haobox "+
			"manage both", corosyncconf.Path, corosyncconf.KeepPath)
	}
	file, named := corosyncconf.KeyFile(conf, corosyncconf.Options{})
	if named || !conf.Totem.SecAuth {
		return nil, fmt.Errorf("cluster.conf says keyfile=%q, secauth=%v: "+
			`remove both with "haobox config edit", and try again`, file, conf.Totem.SecAuth)
	}
	return conf, nil
}

func newKey(first bool) []byte {
	key := make([]byte, keySize)
	rand.Read(key) // It never fails.
	if first {
		copy(key, localnode.FirstKeyPrefix)
	}
	return key
}

// WriteFirst makes the key of a cluster that is not running.
func WriteFirst(ctx context.Context, env platform.Env, force bool) error {
	_, err := secrets.ReadFile(env.FS, corosyncconf.KeyPath)
	lost := errors.Is(err, secrets.ErrLost)
	if lost && !force {
		return fmt.Errorf("%w; if no node has it, --force creates a new one", err)
	}
	if !errors.Is(err, fs.ErrNotExist) && !force {
		return fmt.Errorf("there is a key %s, and the cluster is not running; --force replaces it",
			corosyncconf.KeyPath)
	}
	record, err := secrets.Load(env.FS)
	if err != nil {
		return err
	}
	// If all nodes have lost the key, they still share the passwords in cluster.conf. With those, the others can fetch
	// a first key from this node.
	conf, err := localnode.RunningConfig(env)
	key := newKey(lost && err == nil && localnode.PasswordSecret(conf) != nil)
	// If the record of secrets has no key yet, only the file is written: until the first start, a person may still
	// copy another key here. Otherwise the record must change with the file.
	if !record.Get(secrets.KeyID).Exists() {
		return write(env, corosyncconf.KeyPath, key)
	}
	store, by := keystore.Store{Env: env}, rpc.OriginOf(ctx).User
	err = store.SetKey(ctx, key, store.Origin(ctx, by))
	if err == nil {
		store.Log(ctx, by, "haobox security key --force")
	}
	return err
}

// offer stages the key on members that share no secret, so that they can call each other for the rest of the change.
func (h Handlers) offer(ctx context.Context, conf *config.Config, s *rotation) error {
	self := rpc.Table{peer.OfferKey.Handle(h.Stage)}
	nodes := peer.Client{Env: h.Node.Env, Conf: conf, Local: self, FirstContact: true}
	for _, r := range peer.CallAll(ctx, nodes, s.Nodes, peer.OfferKey, peer.ClusterKey{Key: s.key}) {
		if errors.Is(r.Err, peer.ErrOtherSecret) {
			r.Err = errors.New("it takes no first key; update haobox there, and compare its cluster.conf")
		}
		if r.Err != nil { // A staged key expires by itself.
			return fmt.Errorf("the cluster's key was not changed: node %s: %w", r.Node, r.Err)
		}
	}
	return nil
}

// chooseNodes makes the present members the nodes of the change. It fails if another node is down, unless the request
// is forced, or lists that node in Gone because it is meant to be left without the key.
func (s *rotation) chooseNodes(ctx context.Context, env platform.Env, conf *config.Config, in Request) (err error) {
	if s.Nodes, err = members(ctx, env); err != nil {
		return err
	}
	for _, n := range conf.Nodes {
		if !slices.Contains(s.Nodes, n.Name) && !slices.Contains(in.Gone, n.Name) {
			s.Result.Absent = append(s.Result.Absent, n.Name)
		}
	}
	if s.Result.Absent != nil && !in.Force {
		return fmt.Errorf(
			"%s cannot get the key now: start it first, or use --force and copy %s there before it starts",
			strings.Join(s.Result.Absent, ", "), corosyncconf.KeyPath)
	}
	return nil
}

// members returns the names of the nodes in this node's ring.
func members(ctx context.Context, env platform.Env) ([]string, error) {
	ring, err := localnode.Status(ctx, env)
	return namesIn(ring), err
}

func namesIn(ring cluster.Status) (names []string) {
	for _, id := range ring.Members() {
		node, _ := ring.Node(id)
		names = append(names, node.Name)
	}
	return names
}

// callAll calls all nodes of the change, and returns those that have failed, with the error of the first.
func callAll[In any](
	ctx context.Context, s *rotation, op rpc.Operation[In, rpc.None], in In,
) (failed []string, err error) {
	h := Handlers{s.run.Node}
	conf, err := localnode.RunningConfig(h.Node.Env)
	if err != nil {
		return s.Nodes, err
	}
	self := rpc.Table{
		Stage.Handle(h.Stage), Discard.Handle(h.Discard), Install.Handle(h.Install), Await.Handle(h.Await),
	}
	for _, r := range peer.CallAll(ctx, peer.Client{Env: h.Node.Env, Conf: conf, Local: self}, s.Nodes, op, in) {
		if r.Err != nil {
			failed = append(failed, r.Node)
			err = cmp.Or(err, fmt.Errorf("node %s: %w", r.Node, r.Err))
		}
	}
	return failed, err
}

func (s *rotation) stage(ctx context.Context) error {
	if _, err := callAll(ctx, s, Stage, peer.ClusterKey{Key: s.key}); err != nil {
		return fmt.Errorf("the cluster's key was not changed: %w", err)
	}
	return nil
}

func (s *rotation) discard(ctx context.Context) error {
	// Only members have had this key, and the next change replaces it on a node that misses this.
	_, _ = callAll(ctx, s, Discard, Staged{s.ID})
	return nil
}

// switchLimit bounds the time from a new key file until all members talk with that key. A node that has dropped out
// needs two new memberships. Our choice: twice that, plus one margin for the attempts to install the key and one for a
// busy machine.
func switchLimit(env platform.Env) (time.Duration, error) {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return 0, err
	}
	twoMemberships := 2 * (conf.Totem.Token + conf.Totem.Consensus)
	return 2 * (twoMemberships + margin), nil
}

// pause blocks changes of cluster.conf, which would reload corosync while the key files differ. It also turns
// maintenance mode on. Each corosync switches keys without waiting for the others, so one lost packet can cut a
// healthy node off until the token times out. Without maintenance mode, that node would be fenced.
func (s *rotation) pause(ctx context.Context) error {
	limit, err := switchLimit(s.run.Node.Env)
	if err != nil {
		return err
	}
	if s.resume != nil {
		return nil // This leader has paused the cluster already.
	}
	release, err := s.run.Node.TakeTurn(ctx) // Only the holder of the turn may change cluster.conf.
	if err != nil {
		return err
	}
	endMaintenance := func() error { return nil }
	if len(s.Nodes) > 1 {
		lasting := context.WithoutCancel(ctx)
		endMaintenance, err = s.run.Node.Daemons.SetMaintenance(lasting, limit+margin, pauseReason)
	}
	if err != nil {
		release()
		return fmt.Errorf("turn on maintenance mode for the key change: %w", err)
	}
	s.resume = func() error {
		defer release() // A change that is waiting for the turn must not find maintenance mode on.
		return endMaintenance()
	}
	return nil
}

// endPause ends this leader's pause.
func (s *rotation) endPause(context.Context) error {
	resume := s.resume
	if resume == nil {
		return nil
	}
	s.resume = nil
	return resume()
}

// checkMembers is the last check before the point of no return.
func (s *rotation) checkMembers(ctx context.Context) error {
	now, err := members(ctx, s.run.Node.Env)
	if err == nil && !slices.Equal(now, s.Nodes) {
		err = errors.New("its members have changed in the meantime; try again")
	}
	if err == nil {
		err = s.run.Node.CheckReload(ctx)
	}
	if err != nil {
		return fmt.Errorf("the cluster's key was not changed: %w", err)
	}
	return nil
}

// switchAll has all nodes install the key, and corosync load it. It is one step, because the ring may break
// in between.
func (s *rotation) switchAll(ctx context.Context) (err error) {
	limit, err := switchLimit(s.run.Node.Env)
	if err != nil {
		return err
	}
	if err := s.pause(ctx); err != nil { // A new leader needs a pause of its own.
		return err
	}
	defer func() {
		pauseErr := s.endPause(ctx) // The pause also ends after a failure.
		err = cmp.Or(err, pauseErr)
	}()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	if err := s.installAll(ctx); err != nil {
		return fmt.Errorf("not all nodes have installed the new key, so none may restart: %w", err)
	}
	if err := s.run.Node.ReloadCorosync(ctx); err != nil {
		return fmt.Errorf("all nodes have the key, but corosync did not load it: %w", err)
	}
	if _, err := callAll(ctx, s, Await, Ring{s.Nodes}); err != nil {
		return fmt.Errorf("all nodes have the new key, but not all are back: %w", err)
	}
	keystore.Store{Env: s.run.Node.Env}.Log(ctx, rpc.OriginOf(ctx).User, "haobox security key")
	s.Result.Switched = len(s.Nodes)
	return nil
}

// installAll tries for a while until all nodes have installed the key. It succeeds if all current members have the
// key. Nodes that have left without the key are moved from s.Nodes to s.Result.Absent.
func (s *rotation) installAll(ctx context.Context) error {
	var failed []string
	var failure error
	for range platform.Poll(ctx, s.run.Node.Env.Clock, retryPause, margin) {
		failed, failure = callAll(ctx, s, Install, Staged{s.ID})
		if failure == nil {
			break
		}
	}
	now, err := members(ctx, s.run.Node.Env)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return cmp.Or(failure, err)
	}
	installed := slices.DeleteFunc(slices.Clone(s.Nodes), func(n string) bool { return slices.Contains(failed, n) })
	if !containsAll(installed, now) {
		return cmp.Or(failure, errors.New("a node has joined with the old key; stop the cluster on it"))
	}
	for _, name := range failed {
		s.run.Sayf("%s has left during the switch. Copy %s to it before it starts.", name, corosyncconf.KeyPath)
	}
	s.Nodes = installed
	s.Result.Absent = append(s.Result.Absent, failed...)
	return nil
}

func containsAll(all, some []string) bool {
	return !slices.ContainsFunc(some, func(name string) bool { return !slices.Contains(all, name) })
}
