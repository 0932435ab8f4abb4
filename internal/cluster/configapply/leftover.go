//go:build linux

// This file keeps an edit of cluster.conf that nobody has activated from taking effect when all nodes boot, as after a
// power failure. Nothing has checked such a "leftover", and nobody is watching. An edit counts as before if it is made
// while the cluster is stopped on this node, or if somebody restarts the cluster without a boot, as in RHEL 6.

package configapply

import (
	"errors"
	"io/fs"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
)

const (
	// seenPath has the checksum that cluster.conf had when the cluster stopped on this node. It is empty while the
	// cluster is running, and so after a crash.
	seenPath = "/var/lib/haobox/cluster.conf.seen"
	// leftoverPath has the checksum of a file that this boot has found to be a leftover, until the cluster stops.
	leftoverPath = "/run/haobox/cluster.conf.leftover"
)

// NoteRunning records that the cluster is running on this node, so that an edit needs an activation from now on.
func (n *Node) NoteRunning() error { return n.write(seenPath, nil, 0o600) }

// NoteStopped records that the cluster has stopped on this node, so that a later edit counts at its next start.
func (n *Node) NoteStopped() error {
	_ = n.Env.FS.Remove(leftoverPath) // Usually there is none.
	conf, err := n.loadOwn()
	if err != nil { // Whatever replaces a broken file is a later edit.
		return n.Env.FS.Remove(seenPath)
	}
	return n.write(seenPath, []byte(confchange.Sum(conf)), 0o600)
}

// isLeftover reports whether file, which is not what this node has used last, is a leftover. A yes is recorded, so
// that it holds for the further preparations of this boot, and so that a new edit counts if this one fails.
func (n *Node) isLeftover(file *config.Config) bool {
	if choice(n.Env).From != "" { // A person has said whose file counts.
		return false
	}
	sum := confchange.Sum(file)
	if known, err := n.Env.FS.ReadFile(leftoverPath); err == nil {
		return string(known) == sum
	}
	_, err := n.Env.FS.Stat(config.RunningPath)
	firstStart := errors.Is(err, fs.ErrNotExist)
	seen, err := n.Env.FS.ReadFile(seenPath)
	editedSince := len(seen) > 0 && string(seen) != sum
	if !firstStart || err != nil || editedSince {
		return false
	}
	for _, record := range []string{leftoverPath, seenPath} {
		_ = n.write(record, []byte(sum), 0o600) // A full disk must not keep the node out.
	}
	return true
}
