//go:build linux

// This file keeps the mark on the disk: a summary of the configuration with which the cluster last had quorum.
// A node that boots with an old configuration learns from it that the cluster has gone on, even if it reaches no other
// node. The mark also sums up the node's record (lineage.Record), a file with the history of the cluster.

package qdiskdhost

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/blockdev"
)

// markPause is the pause between two checks of the mark. It is shorter than any election of a master.
const markPause = time.Second

// catchUpPause is the pause before a failed attempt to catch up with a mark is repeated. Our choice.
const catchUpPause = 30 * time.Second

// These are the values of the last argument of configapply.MarkOf.
const (
	// asOfCluster counts the configuration as one with which the cluster has had quorum.
	asOfCluster = true
	// asRecorded claims no more than the node's record shows.
	asRecorded = false
)

// marker reads the mark while this node waits for its first quorum. It then writes the mark while the node has quorum,
// and once more when the daemon ends. It has its own goroutine and its own descriptor, so the heartbeat never waits
// for it.
type marker struct {
	d    *daemon.Daemon
	node *configapply.Node
	disk quorumdisk.Disk
	// quorate says that the node has quorum now.
	quorate atomic.Bool
	// conf and recordedAt are what the last mark was made from. conf is nil before the first one.
	conf       *config.Config
	recordedAt time.Time
	// last is the mark that was last read or written.
	last []byte
	// retryAt is when the mark in last is checked again, after a failure to catch up with it. Otherwise it is zero.
	retryAt time.Time
}

// keepMark runs a marker until the daemon ends.
func (b *boot) keepMark(ctx context.Context, e cluster.Engine) {
	m := &marker{d: b.d, node: b.ConfigApply}
	_, err := e.Watch(func(ev cluster.Event) { // The watch ends with the engine.
		if q, is := ev.(cluster.Quorum); is {
			m.quorate.Store(q.Quorate)
		}
	})
	if err != nil {
		return // The daemon notices elsewhere that the engine is gone.
	}
	disk, err := blockdev.Open(b.diskPath, blockdev.Options{Write: true})
	if err != nil {
		b.d.Warnf("the quorum disk cannot tell an old node to stay out: %v", err)
		return
	}
	defer disk.Close()
	m.disk = disk
	done := make(chan struct{})
	defer close(done)
	b.d.OnStop(func() {
		select {
		case <-done:
		case <-time.After(endLimit):
		}
	})
	for err == nil {
		if m.quorate.Load() {
			m.update()
		} else if m.conf == nil {
			m.check(ctx)
		}
		err = b.d.Env.Clock.Sleep(ctx, markPause)
	}
	// A change that removes the disk ends the daemon before the next update, and may cost quorum, so it is written
	// here. A node that has merely lost quorum still has the mark that it wrote last, and write skips that one. So it
	// does not overwrite the newer mark of a cluster that has gone on, unless its own files have changed since.
	if m.conf != nil {
		m.write(b.d.Conf())
	}
}

// update writes the mark if the configuration or the node's record has changed.
func (m *marker) update() {
	var recordedAt time.Time
	if info, err := m.d.Env.FS.Stat(lineage.Path); err == nil {
		recordedAt = info.ModTime()
	}
	conf := m.d.Conf()
	if conf == m.conf && recordedAt.Equal(m.recordedAt) {
		return
	}
	if m.write(conf) {
		m.conf, m.recordedAt = conf, recordedAt
	}
}

// write puts the mark of conf on the disk, and reports whether it is there. A node that is staying out of the cluster
// writes none. An error of the disk is not logged here, because the heartbeat reports the faults of the disk.
func (m *marker) write(conf *config.Config) bool {
	mark := configapply.MarkOf(m.d.Env, conf, asOfCluster).Encode()
	if bytes.Equal(mark, m.last) {
		return true
	}
	if stayout.Current(m.d.Env.FS) != nil || quorumdisk.WriteMark(m.disk, mark) != nil {
		return false
	}
	m.last = mark
	return true
}

// check reads the mark. If it is new, and shows that the cluster has gone on with a later configuration, check
// repeats the boot preparation of this node, so that the node catches up or stays out.
func (m *marker) check(ctx context.Context) {
	text := quorumdisk.ReadMark(m.disk)
	mark, err := lineage.Decode(text)
	if err != nil || !m.needsCheck(text, m.d.Env.Clock.Now()) { // A new or unreadable disk has no mark.
		return
	}
	m.last, m.retryAt = text, time.Time{}
	own := configapply.MarkOf(m.d.Env, m.d.Conf(), asRecorded)
	if !configapply.DiskSupersedes(m.d.Conf(), mark, own) {
		return
	}
	err = m.node.PrepareBoot(ctx, configapply.Options{})
	if err != nil {
		m.d.Warnf("catch up with the cluster: %v", err)
		m.scheduleRetry(err, m.d.Env.Clock.Now())
	}
}

// needsCheck reports whether a mark is new, or due to be checked again.
func (m *marker) needsCheck(mark []byte, now time.Time) bool {
	retryIsDue := !m.retryAt.IsZero() && !now.Before(m.retryAt)
	return retryIsDue || !bytes.Equal(mark, m.last)
}

// scheduleRetry takes the error of a boot preparation. If that is a reason to stay out, the mark has had its effect.
// After any other error the node still has its old configuration, and the mark must be checked again.
func (m *marker) scheduleRetry(err error, now time.Time) {
	if !errors.As(err, new(*stayout.Reason)) {
		m.retryAt = now.Add(catchUpPause)
	}
}
