package fencing

import (
	"log/slog"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// manualFencing passes on what administrators say about victims, with fence_node and fence_ack_manual. Each of its
// commands names the incarnation or the failure that it is about, so that it cannot end a later victim of the same
// node.
type manualFencing struct {
	*link

	externalFences []externalFence
}

// externalFence is the report of a fence_node on this node. It is kept until its node is a victim, or until it
// expires.
type externalFence struct {
	node  cluster.NodeID
	ring  uint64
	until time.Time
}

// noteExternalFence takes the report of a fence_node.
func (mf *manualFencing) noteExternalFence(ev ExternalFence) {
	mf.externalFences = append(mf.externalFences, externalFence{ev.Node, ev.Ring, mf.now.Add(externalLimit)})
}

// sendExternalFences passes the reports of fence_node on, once their nodes are victims. This node sends them before
// its kindStart, so the master has not begun to fence.
func (mf *manualFencing) sendExternalFences() {
	member := mf.localMember() != nil
	var remaining []externalFence
	for _, x := range mf.externalFences {
		switch {
		case member && mf.state.victim(x.node) != nil:
			mf.send(command{Kind: kindExternal, Node: x.node, ExternalRing: x.ring})
		case mf.now.Before(x.until):
			remaining = append(remaining, x)
		}
	}
	mf.externalFences = remaining
}

// acknowledge sends an administrator's confirmation that a victim is off.
func (mf *manualFencing) acknowledge(name string) {
	for _, v := range mf.state.Victims {
		if !strings.EqualFold(mf.nodeName(v.Node), name) {
			continue
		}
		if !mf.ready() || mf.localMember() == nil {
			mf.log(slog.LevelWarn, "override of %s ignored: this node is not in the fence domain", name)
			return
		}
		mf.send(command{Kind: kindOverride, Node: v.Node, FailureID: v.FailureID})
		return
	}
	mf.log(slog.LevelDebug, "override of %q ignored: no such victim", name)
}
