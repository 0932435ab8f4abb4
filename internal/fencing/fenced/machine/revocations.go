//go:build linux

// This file tells a node that comes back which clients were revoked meanwhile: docs/adr/0070.

package machine

import (
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
)

// The pause before each attempt doubles from passOnFirst up to passOnLast. The first one lets nodes that start
// together share an attempt. Our choice.
const passOnFirst, passOnLast = time.Second, time.Minute

// revocationSync holds the request to pass the revocations on. Its capacity is 1.
type revocationSync chan struct{}

// observe makes that request when a fenced has come, from a start or from the other side of a split.
func (due revocationSync) observe(ev cluster.Event) {
	if v, is := ev.(cluster.View); is && len(v.Joined) > 0 && len(v.Members) > 1 {
		select {
		case due <- struct{}{}:
		default:
		}
	}
}

// shareRevocations serves the requests until the daemon ends.
func (m *machine) shareRevocations() {
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.revocations:
		}
		for pause := passOnFirst; m.d.Env.Clock.Sleep(m.ctx, pause) == nil; pause *= 2 {
			err := m.passOnRevocations()
			if err == nil || len(m.revocations) > 0 {
				break
			}
			if pause >= passOnLast {
				m.d.Warnf(`a member may still trust revoked clients, which "haobox trust sync" repairs: %v`, err)
				break
			}
		}
	}
}

// passOnRevocations gives this node's revocations to the other members, if it has any.
func (m *machine) passOnRevocations() error {
	members := peer.Client{Env: m.d.Env, Conf: m.Conf()}
	ends, _ := (&truststore.Clients{FS: m.d.Env.FS}).Revocations(members.Conf.Name) // Most nodes have no such folder.
	if len(ends) == 0 {
		return nil
	}
	for _, r := range peer.CallMembers(m.ctx, members, members.Others(m.ctx),
		truststore.Exchange, truststore.Delivery{Revocations: ends}) {
		if r.Err != nil && !errors.Is(r.Err, cluster.ErrNotMember) {
			return fmt.Errorf("node %s: %w", r.Node, r.Err)
		}
	}
	return nil
}
