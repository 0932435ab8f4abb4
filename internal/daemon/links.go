//go:build linux

package daemon

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/platform/probe"
)

// sizeEvery is the pause between two tests of a good link with a large ping. Our choice.
const sizeEvery = 20 * time.Second

// linkWatch finds the links of corosync that are down, lose frames, or do not carry large ones. It reads knet's
// counters. It tests the size with pings, because knet takes minutes to notice a smaller MTU, and a large message on
// such a link would hold up the whole ring. knet is corosync's network layer.
//
// A linkWatch is not safe for concurrent use. The goroutines of droppedMTU share only the atomic fields of a
// watchedLink.
type linkWatch struct {
	stats engine.Links
	// rings are the numbers of the configured links, as in ring0_addr.
	rings []int

	links  map[linkID]*watchedLink
	readAt time.Time
	found  []api.LinkFault
}

type linkID struct{ node, link int }

// watchedLink is what is remembered of a link to another node.
type watchedLink struct {
	loss selfcheck.LossMeter
	// sizedAt is when the last test with a large ping began, and testing says that it is under way. dropped is its
	// result: the MTU if packets of that size were lost, and otherwise 0.
	sizedAt time.Time
	testing atomic.Bool
	dropped atomic.Int64
}

// faults returns what is wrong with the links of the node self. If corosync does not answer, the last result stands.
func (w *linkWatch) faults(ctx context.Context, now time.Time, conf *config.Config, self int) []api.LinkFault {
	// The loss meters need readings at regular times, so the counters are read only once in each cluster.Beat.
	if now.Sub(w.readAt) < cluster.UntilBeat(w.readAt) {
		return w.found
	}
	var found []api.LinkFault
	next := map[linkID]*watchedLink{}
	for _, peer := range conf.Nodes {
		if peer.ID == self {
			continue
		}
		var faults []api.LinkFault
		reached := false
		for i, link := range w.rings {
			state, err := w.stats.State(ctx, peer.ID, link)
			if err != nil {
				return w.found
			}
			id, fault := linkID{peer.ID, link}, api.LinkFault{Link: link, Peer: peer.Name}
			l := w.links[id]
			if l == nil {
				l = &watchedLink{}
			}
			next[id] = l
			reached = reached || state.Connected
			fault.LossPercent = l.loss.Observe(state.Pings, state.Pongs)
			// A fault with neither a loss nor an MTU means that the link is down.
			if !state.Connected {
				faults = append(faults, api.LinkFault{Link: link, Peer: peer.Name})
				continue
			}
			fault.MTU = w.droppedMTU(ctx, now, l, peer.ID, i)
			if fault.LossPercent > 0 || fault.MTU > 0 {
				faults = append(faults, fault)
			}
		}
		if reached { // Otherwise the node is offline, which is another problem.
			found = append(found, faults...)
		}
	}
	w.links, w.readAt, w.found = next, now, found
	return found
}

// forgetLosses starts the meters of the links to some nodes over, because they have joined or left. The heartbeats
// that a node misses while its corosync restarts say nothing about the network.
func (w *linkWatch) forgetLosses(nodes []cluster.Change) {
	for id, l := range w.links {
		if slices.ContainsFunc(nodes, func(c cluster.Change) bool { return int(c.Node) == id.node }) {
			l.loss = selfcheck.LossMeter{}
		}
	}
}

// droppedMTU returns the result of the link's last test with a large ping, and begins the next one in the background
// if it is due. A faulty link is tested at every call, so that its repair shows soon. index is the position of the
// link in w.rings, and so in the addresses of the peer.
func (w *linkWatch) droppedMTU(ctx context.Context, now time.Time, l *watchedLink, peer, index int) int {
	mtu := int(l.dropped.Load())
	due := mtu > 0 || now.Sub(l.sizedAt) >= sizeEvery
	if due && l.testing.CompareAndSwap(false, true) {
		l.sizedAt = now
		go func() {
			defer l.testing.Store(false)
			all, err := w.stats.Addresses(ctx, peer)
			if err == nil && index < len(all) {
				l.dropped.Store(int64(probe.DroppedMTU(ctx, all[index])))
			}
		}()
	}
	return mtu
}
