//go:build linux

package qdiskd

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// slowRing is an engine whose join arrives in the next ring. Like the real ones, it
// delivers the first events of a watch before Watch returns.
type slowRing struct {
	cluster.Engine
	cluster.Group
	left []cluster.NodeID
}

func (slowRing) Leave() error { return nil }

func (slowRing) Watch(deliver func(cluster.Event)) (func(), error) {
	deliver(cluster.Membership{Ring: cluster.RingID{Seq: 4}})
	deliver(cluster.Quorum{Ring: cluster.RingID{Seq: 4}})
	return func() {}, nil
}

func (e slowRing) Join(_ string, deliver func(cluster.Event)) (cluster.Group, error) {
	time.AfterFunc(time.Second, func() {
		deliver(cluster.View{Ring: cluster.RingID{Seq: 8}})
		deliver(cluster.Membership{Ring: cluster.RingID{Seq: 8}, Left: e.left, Joined: e.left})
	})
	return e, nil
}

// TestLeaves: a kill waits for the next ring, in virtual time, and spares a node that
// has rebooted by then.
func TestLeaves(t *testing.T) {
	t.Parallel()
	for _, rebooted := range []cluster.NodeID{1, 2} {
		synctest.Test(t, func(t *testing.T) {
			s, began := &shell{engine: slowRing{left: []cluster.NodeID{rebooted}}}, time.Now()
			s.ctx = t.Context()
			if got := s.leaves(1); got != (rebooted == 1) || time.Since(began) >= ringLimit {
				t.Errorf("node %d rebooted: node 1 left is %v, after %v", rebooted, got, time.Since(began))
			}
		})
	}
}
