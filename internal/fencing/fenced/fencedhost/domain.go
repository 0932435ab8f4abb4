//go:build linux

package fencedhost

import (
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/fencing/fenced"
)

// Save has corosync keep who is in the fence domain. It does not wait, and replaces a domain that is not saved yet.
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
