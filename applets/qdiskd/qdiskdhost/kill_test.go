//go:build linux

package qdiskdhost

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// slowRing is an engine whose join arrives in the next ring. Like the real ones, it
// delivers the first events of a watch before Watch returns, and its stop waits for a delivery.
type slowRing struct {
	cluster.Engine
	cluster.Group
	cluster.Admin
	next                       []cluster.Event // they come a second after the join
	watchErr, joinErr, killErr error
	open                       int // watches and groups
	delivering                 sync.WaitGroup
	killed                     []cluster.NodeID
}

func (e *slowRing) Leave() error { e.open--; return nil }

func (e *slowRing) Watch(deliver func(cluster.Event)) (func(), error) {
	if e.watchErr != nil {
		return nil, e.watchErr
	}
	deliver(cluster.Membership{Ring: cluster.RingID{Seq: 4}, Left: []cluster.NodeID{1}}) // long ago
	deliver(cluster.Quorum{Ring: cluster.RingID{Seq: 4}})
	e.open++
	return func() { e.delivering.Wait(); e.open-- }, nil
}

func (e *slowRing) Join(_ string, deliver func(cluster.Event)) (cluster.Group, error) {
	if e.joinErr != nil {
		return nil, e.joinErr
	}
	e.delivering.Go(func() {
		time.Sleep(time.Second)
		for _, ev := range e.next {
			deliver(ev)
		}
	})
	e.open++
	return e, nil
}

func (e *slowRing) Kill(_ context.Context, id cluster.NodeID, _ string) error {
	e.killed = append(e.killed, id)
	return e.killErr
}

// TestKill: a kill waits for the next ring, in virtual time, and spares a node that
// has rebooted by then. If the engine does not tell, the node is killed.
func TestKill(t *testing.T) {
	t.Parallel()
	rebooted := func(ids ...cluster.NodeID) []cluster.Event {
		ring := cluster.RingID{Seq: 8}
		return []cluster.Event{cluster.View{Ring: ring}, cluster.Membership{Ring: ring, Left: ids, Joined: ids}}
	}
	for _, tc := range []struct {
		name   string
		engine *slowRing
		within time.Duration
		killed string
		log    string
	}{
		{"it has rebooted", &slowRing{next: rebooted(1)}, 2 * ringLimit, "[]", ""},
		{"another node has", &slowRing{next: rebooted(2)}, 2 * time.Second, "[1]", ""},
		{"many events follow", &slowRing{next: slices.Repeat(rebooted(2), 100)}, 2 * time.Second, "[1]", ""},
		{"the ring stays broken", &slowRing{}, 2 * ringLimit, "[1]", ""},
		{"no watch", &slowRing{watchErr: errBroken}, time.Second, "[1]", ""},
		{"no group", &slowRing{joinErr: errBroken}, time.Second, "[1]", ""},
		{"the kill fails", &slowRing{next: rebooted(), killErr: errBroken}, 2 * time.Second, "[1]",
			"kill the cluster manager of node 1: broken"},
	} {
		inBubble(t, func(t *testing.T, s *shell) {
			s.engine = tc.engine
			s.Do(quorumdisk.Kill{Node: 1})
			time.Sleep(tc.within)
			synctest.Wait()
			if got := fmt.Sprint(tc.engine.killed); got != tc.killed || tc.engine.open != 0 || logged(s) != tc.log {
				t.Errorf("%s: killed %s; %d watches and groups are open; the log is %q",
					tc.name, got, tc.engine.open, logged(s))
			}
		})
	}
}
