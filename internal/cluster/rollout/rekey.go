//go:build linux

// This file changes corosync's key on all members; see docs/adr/0020.

package rollout

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// keySize is what corosync-keygen(8) makes, in bytes.
	keySize = 256
	// stagedKeyPath is where a key waits until all members have it.
	stagedKeyPath = corosyncconf.KeyPath + ".new"
)

// NewKey makes a key for corosync. A running cluster switches to it without a pause. Unless force is true,
// NewKey refuses while a node is down, and keeps the key of a cluster that is not running. Nodes that are
// down and named in gone are meant to be left without the key.
func (n *Node) NewKey(ctx context.Context, force bool, gone ...string) (KeyChange, error) {
	key := make([]byte, keySize)
	rand.Read(key) // It never fails.
	e, err := engine.OpenCorosync(ctx, corosync.Config{})
	if errors.Is(err, cluster.ErrNotRunning) {
		return KeyChange{}, n.writeFirstKey(key, force)
	}
	if err != nil {
		return KeyChange{}, err
	}
	defer e.Close()
	conf, unreadable := localnode.RunningConfig(n.Env) // The first key may come before cluster.conf.
	conf, match, err := localnode.Fit(ctx, n.Env, conf, corosync.Config{})
	if match.Sample {
		return KeyChange{}, n.writeFirstKey(key, force)
	}
	if err == nil {
		err = unreadable
	}
	if err == nil {
		err = match.Connect()
	}
	if err != nil {
		return KeyChange{}, err
	}
	if localnode.KeepsCorosyncConf(n.Env) {
		return KeyChange{}, fmt.Errorf("you maintain %s, and so its key: "+
			"remove %s on all nodes to leave both to haobox", corosyncconf.Path, corosyncconf.KeepPath)
	}
	file, named := corosyncconf.KeyFile(conf, corosyncconf.Options{})
	if named || !conf.Totem.SecAuth {
		return KeyChange{}, fmt.Errorf("cluster.conf says keyfile=%q, secauth=%v: "+
			`remove both with "haobox config edit", and try again`, file, conf.Totem.SecAuth)
	}
	err = n.CheckReload(ctx)
	if err != nil {
		return KeyChange{}, fmt.Errorf("the cluster keeps its key: %w", err)
	}
	status, err := e.Status(ctx)
	if err != nil {
		return KeyChange{}, err
	}
	var others []cluster.Node
	var absent []string
	for _, node := range status.Nodes {
		if node.ID == status.Local {
			continue
		}
		if node.State == cluster.NodeMember {
			others = append(others, node.Node)
		} else if conf.Node(node.Name) != nil && !slices.Contains(gone, node.Name) { // corosync remembers old ones.
			absent = append(absent, node.Name)
		}
	}
	if len(absent) > 0 && !force {
		return KeyChange{}, fmt.Errorf("%s cannot get the key now: start it first, "+
			"or use --force and copy %s there before it starts", strings.Join(absent, ", "), corosyncconf.KeyPath)
	}
	err = n.switchKey(ctx, e, conf, key, others)
	if err != nil {
		return KeyChange{}, err
	}
	return KeyChange{Switched: len(others) + 1, Absent: absent}, nil
}

// switchKey gives the key to this node and the others, and makes corosync load it.
//
// Each corosync begins to send with the new key, and drops the old one, without waiting for the others. One lost
// packet then cuts a node off until the token is lost. So the cluster is disarmed for the switch.
func (n *Node) switchKey(
	ctx context.Context, e cluster.Engine, conf *config.Config, key []byte, others []cluster.Node,
) error {
	err := n.StageKey(key)
	if err != nil {
		return err
	}
	if len(others) == 0 {
		err = n.UseKey(ctx)
		if err != nil {
			return err
		}
		return n.loadKey(ctx)
	}
	// From UseKey on, an interruption would leave the nodes with different keys.
	ctx = context.WithoutCancel(ctx)
	handover, err := channel.HandKey(ctx, e, localnode.Secret(n.Env, conf), key, others)
	if err != nil {
		return fmt.Errorf("the cluster keeps its key: %w", err)
	}
	defer handover.Close()
	limit := KeySwitchLimit(conf)
	arm, err := n.Daemons.Disarm(ctx, limit+channel.Limit, "the key changes")
	if err != nil {
		return fmt.Errorf("the cluster keeps its key: disarm it for the switch: %w", err)
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err = n.switchAll(limited, handover)
	return errors.Join(err, arm())
}

// switchAll is the part of switchKey that cannot be undone.
func (n *Node) switchAll(ctx context.Context, handover *channel.KeyHandover) error {
	err := n.UseKey(ctx)
	if err == nil {
		err = handover.Use(ctx)
	}
	if err != nil {
		return fmt.Errorf(`the nodes may have different key files: copy %s from this node to the others, mode 0400, `+
			`and run "haobox key" again: %w`, corosyncconf.KeyPath, err)
	}
	err = n.loadKey(ctx)
	if err != nil {
		return err
	}
	err = handover.AwaitAll(ctx)
	if err != nil {
		return fmt.Errorf(`all nodes have the new key, but not all are back; see "haobox status": %w`, err)
	}
	return nil
}

// KeySwitchLimit bounds the time from a new key file until all members talk with that key. A node that has dropped
// out needs two new memberships. Our choice: twice that, and a margin for a busy machine.
func KeySwitchLimit(conf *config.Config) time.Duration {
	return 4*(conf.Totem.Token+conf.Totem.Consensus) + channel.Limit
}

// loadKey makes corosync read the key file on all nodes of this node's ring.
func (n *Node) loadKey(ctx context.Context) error {
	err := n.ReloadCorosync(ctx)
	if err != nil {
		return fmt.Errorf(`all nodes have the key, but corosync did not load it: %w; then run "haobox key" again`, err)
	}
	return nil
}

// FollowKey brings this node back if its corosync misses the reload with which the others switch to a new key: it
// could never read them again. Until ctx ends, it reloads corosync in each ring that lacks one of the present members.
// All those must have the key file already.
func (n *Node) FollowKey(ctx context.Context, e cluster.Engine) {
	const lookEvery = time.Second // Our choice: a new ring takes several.
	last, err := e.Status(ctx)
	if err != nil {
		return // The engine is gone, which the daemon notices elsewhere.
	}
	all := len(last.Members())
	for n.Env.Clock.Sleep(ctx, lookEvery) == nil {
		now, err := e.Status(ctx)
		if err == nil && now.Ring != last.Ring && len(now.Members()) < all && n.loadKey(ctx) == nil {
			last = now
		}
	}
}

// writeFirstKey writes the key of a cluster that does not run yet.
func (n *Node) writeFirstKey(key []byte, force bool) error {
	_, err := n.Env.FS.Stat(corosyncconf.KeyPath)
	if !errors.Is(err, fs.ErrNotExist) && !force {
		return fmt.Errorf("there is a key %s, and the cluster is not running; --force replaces it",
			corosyncconf.KeyPath)
	}
	return n.write(corosyncconf.KeyPath, key, 0o400)
}

// StageKey keeps a key beside the one in use.
func (n *Node) StageKey(key []byte) error { return n.Env.FS.WriteFile(stagedKeyPath, key, 0o400) }

// UseKey installs the staged key and writes a matching corosync.conf, within channel.Limit. corosync keeps the
// old key until all nodes reload.
func (n *Node) UseKey(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, channel.Limit)
	defer cancel()
	err := n.Env.FS.Rename(stagedKeyPath, corosyncconf.KeyPath)
	if err != nil {
		return err
	}
	status, err := localnode.Status(ctx, n.Env)
	if err != nil {
		return err
	}
	running, err := n.loadRunning()
	if err != nil {
		return err
	}
	local, _ := status.Node(status.Local)
	return n.begin(Options{}).rewriteCorosync(ctx, running, local.Name)
}
