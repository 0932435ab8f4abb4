//go:build linux

package fencedhost

import (
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/platform/corosync"
)

// Save has corosync keep who is in the fence domain. It does not wait, and replaces a domain that is not saved yet.
func (m *machine) Save(domain []cluster.NodeID) {
	select {
	case <-m.domainToSave:
	default:
	}
	m.domainToSave <- domain
}

// saveDomains writes the domains of Save to corosync, until the daemon ends.
func (m *machine) saveDomains() {
	defer close(m.domainSaved)
	for {
		select {
		case <-m.ctx.Done():
			return
		case ids, more := <-m.domainToSave:
			if !more {
				return
			}
			if !localnode.OnCorosync(m.d.Env) {
				continue
			}
			err := engine.SaveDomain(m.ctx, corosync.Config{Limit: fenced.AskLimit}, ids)
			if err != nil && m.ctx.Err() == nil {
				m.d.Debugf("after a restart, fenced will not know the domain: %v", err)
			}
		}
	}
}
