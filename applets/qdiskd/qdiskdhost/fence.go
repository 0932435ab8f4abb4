//go:build linux

package qdiskdhost

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// This file has the host's part of fencing through the quorum disk (fence_qdisk). Each node has a fence block on that
// disk, in which it tells other nodes to go down and announces its own boot.
//
// The state of qdiskd belongs to one goroutine, the loop (s.d.Loop). Calls of the disk can hang, so they run in
// another one (s.io), which owns s.disk and s.buf. Each callback done runs in the loop.

// bootID returns a number that differs after each boot, or 0 if the kernel does not tell. fromUnit is systemd's
// boot ID, or "". It comes first, because in a container the unit's sandbox shows the ID of the host.
func bootID(files platform.FS, fromUnit string) uint64 {
	text, err := files.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(fromUnit) == 32 {
		// systemd gives 32 hexadecimal digits. They get the kernel's format, so that both sources hash alike.
		id := fromUnit
		text, err = fmt.Appendf(nil, "%s-%s-%s-%s-%s\n", id[:8], id[8:12], id[12:16], id[16:20], id[20:]), nil
	}
	if err != nil || len(text) == 0 {
		return 0
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// ReadFence reads the fence blocks, however long that takes.
func (s *shell) ReadFence(done func(*quorumdisk.FenceBlocks, error)) {
	s.io.Post(func() {
		b, err := quorumdisk.ReadFenceBlocks(s.disk, s.buf)
		s.d.Loop.Post(func() { done(b, err) })
	})
}

// WriteFence writes this node's fence block.
func (s *shell) WriteFence(b quorumdisk.FenceBlock, done func(error)) {
	node := s.Setup().Node
	s.io.Post(func() {
		err := quorumdisk.WriteFenceBlock(s.disk, node, b)
		s.d.Loop.Post(func() { done(err) })
	})
}

// QueryQuorum asks the engine, which may hang.
func (s *shell) QueryQuorum(limit time.Duration, done func(cluster.Status, error)) {
	go func() {
		ctx, cancel := context.WithTimeout(s.ctx, limit)
		defer cancel()
		st, err := s.engine.Status(ctx)
		s.d.Loop.Post(func() { done(st, err) })
	}()
}

// serveFence answers when the node is off, or cannot be fenced. If the client leaves, the fencing goes on.
func (s *shell) serveFence(ctx context.Context, in api.DiskFence) error {
	return s.awaitAnswer(ctx, in.Node, func(id int, result chan<- error) {
		// The result is sent when the core reports the end of this fencing. The channel has room for it, so a client
		// that has left does not block the loop.
		s.fencers[id] = append(s.fencers[id], result)
		s.Step(quorumdisk.Fence{Node: id})
	})
}

// serveFenceCheck answers whether a node could be fenced now. It fences nothing.
func (s *shell) serveFenceCheck(ctx context.Context, in api.DiskFence) error {
	return s.awaitAnswer(ctx, in.Node, func(id int, result chan<- error) { result <- s.Core().CheckFence(id) })
}

// awaitAnswer calls ask in the loop with the id of a node, and waits for the one result.
func (s *shell) awaitAnswer(ctx context.Context, node string, ask func(id int, result chan<- error)) error {
	n := s.d.Conf().Node(node)
	if n == nil {
		return unixhttp.Refuse(http.StatusBadRequest, fmt.Errorf("cluster.conf has no node %q", node))
	}
	result := make(chan error, 1)
	err := s.d.Loop.Do(ctx, func() { ask(n.ID, result) })
	if err != nil {
		return err
	}
	select {
	case err = <-result:
	case <-ctx.Done():
		err = ctx.Err()
	case <-s.ctx.Done():
		err = errors.New("qdiskd on this node has exited")
	}
	switch {
	case errors.Is(err, quorumdisk.ErrNotReady):
		return unixhttp.Refuse(http.StatusServiceUnavailable, err)
	case err != nil:
		return unixhttp.Refuse(http.StatusConflict, err)
	}
	return nil
}
