//go:build linux

package fencedhost

import (
	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// Save stores the members of the fence domain in corosync, where the next fence daemon of this node finds them. It
// replaces a list that is still waiting to be stored.
//
// It never blocks: the channel has room for one list, and the daemon's event loop is the only sender. The channel is
// closed when the daemon ends, and Save is not called after that.
func (h *daemonHost) Save(domain []cluster.NodeID) {
	select {
	case <-h.domainToSave:
	default:
	}
	h.domainToSave <- domain
}

// saveDomains writes the domains of Save to corosync, until the daemon ends.
func (h *daemonHost) saveDomains() {
	defer close(h.domainSaved)
	for {
		select {
		case <-h.ctx.Done():
			return
		case ids, more := <-h.domainToSave:
			if !more {
				return
			}
			err := localnode.StackOf(h.d.Env).SaveDomain(h.ctx, fenced.AskLimit, ids)
			if err != nil && h.ctx.Err() == nil {
				h.d.Debugf("after a restart, fenced will not know the domain: %v", err)
			}
		}
	}
}
