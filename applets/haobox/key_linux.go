package haobox

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
)

// keySize is what corosync-keygen(8) makes.
const keySize = 256

// runKey makes a key. A running cluster switches to it without a pause.
func (t tool) runKey(ctx context.Context, force bool) error {
	key := make([]byte, keySize)
	rand.Read(key) // never fails
	e, err := engine.OpenCorosync(ctx, corosync.Config{})
	if errors.Is(err, cluster.ErrNotRunning) {
		return t.firstKey(key, force)
	}
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	defer e.Close()
	conf, unreadable := localnode.RunningConfig(t.env) // the first key may come before cluster.conf
	conf, m, err := localnode.Fit(ctx, t.env, conf, corosync.Config{})
	if m.Sample {
		return t.firstKey(key, force)
	}
	if err = cmp.Or(err, unreadable, m.Connect()); err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	if file, named := corosyncconf.KeyFile(conf, corosyncconf.Options{}); named || !conf.Totem.SecAuth {
		return cmdline.Fail("haobox key: cluster.conf says keyfile=%q, secauth=%v: "+
			"remove both, activate that with \"cman_tool version -r\", and try again", file, conf.Totem.SecAuth)
	}
	s, err := e.Status(ctx)
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	var others []cluster.Node
	var down []string
	for _, n := range s.Nodes {
		switch {
		case n.ID == s.Local:
		case n.State == cluster.NodeMember:
			others = append(others, n.Node)
		case conf.Node(n.Name) != nil: // corosync remembers nodes that were removed
			down = append(down, n.Name)
		}
	}
	if len(down) > 0 && !force {
		return cmdline.Fail("haobox key: %s cannot get the key now: start it first, "+
			"or use --force and copy %s there before it starts", strings.Join(down, ", "), corosyncconf.KeyPath)
	}
	if err := t.switchKey(ctx, e, localnode.Secret(t.env, conf), key, others); err != nil {
		return err
	}
	text := "this node uses a new key now\n"
	if len(others) > 0 {
		text = fmt.Sprintf("%d nodes use a new key now\n", len(others)+1)
	}
	for _, n := range down {
		text += fmt.Sprintf("copy %s to %s before it starts, mode 0400\n", corosyncconf.KeyPath, n)
	}
	return cmdline.Print(t.env.Stdout, text)
}

// switchKey gives the key to this node and the others, and makes corosync load it.
func (t tool) switchKey(ctx context.Context, e cluster.Engine, secret, key []byte, others []cluster.Node) error {
	if err := rollout.StageKey(t.env)(key); err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	if len(others) > 0 {
		if err := channel.HandKey(ctx, e, secret, key, others); err != nil {
			return cmdline.Fail("haobox key: the cluster keeps its key: %v", err)
		}
	}
	if err := rollout.UseKey(ctx, t.env)(); err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	c, err := corosync.DialCfg(ctx, corosync.Config{})
	if err == nil {
		defer c.Close()
		err = c.Reload(ctx)
	}
	if err != nil {
		return cmdline.Fail("haobox key: all nodes have the key, but corosync did not load it; "+
			"run \"corosync-cfgtool -R\": %v", err)
	}
	return nil
}

// firstKey makes the key of a cluster that does not run yet.
func (t tool) firstKey(key []byte, force bool) error {
	if _, err := t.env.FS.Stat(corosyncconf.KeyPath); !errors.Is(err, fs.ErrNotExist) && !force {
		return cmdline.Fail("haobox key: there is a key %s, and the cluster is not running; --force replaces it",
			corosyncconf.KeyPath)
	}
	err := t.env.FS.MkdirAll("/etc/corosync", 0o755)
	if err == nil {
		err = t.env.FS.WriteFile(corosyncconf.KeyPath, key, 0o400)
	}
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	return cmdline.Print(t.env.Stdout,
		"made "+corosyncconf.KeyPath+"; copy it to all nodes, mode 0400, before you start them\n")
}
