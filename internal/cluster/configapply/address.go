//go:build linux

// This file gives a running corosync other addresses for nodes that are off.
// A reload cannot change an address, so corosync first forgets such a node (Detach), and then learns it again.
// A "ring" is one of corosync's network links, and a node has one address on each. A "move" is a change of one
// address.

package configapply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
)

// findMoves compares the addresses that corosync uses with those of next. moves has each address that changes. absent
// describes each node whose id is not in members, with its new addresses. old only says how many rings a node has had.
// A name without an address is no move: other checks refuse it.
func (op *operation) findMoves(
	ctx context.Context, old, next *config.Config, members []int,
) (moves []confchange.Move, absent []string, err error) {
	if !op.managesCorosync() {
		return nil, nil, nil
	}
	c, err := localnode.DialCorosync(ctx)
	if err != nil {
		return nil, nil, localnode.CannotConnect(op.Env, err)
	}
	defer c.Close()
	var names []string
	for _, n := range next.Nodes {
		names = append(names, corosyncconf.RingNames(&n)...)
	}
	op.resolveEach(ctx, names) // This looks all names up in parallel, and op.resolve then has the results.
	for _, n := range next.Nodes {
		// A new node has no rings in old, so it cannot move. It still counts as absent, like any node that is not a
		// member. A member that already runs with next does not see it as new, and all members must get the same list.
		rings := len(corosyncconf.RingNames(old.NodeByID(n.ID)))
		used, err := c.Addresses(ctx, uint32(n.ID))
		// ErrNotExist is expected for a node that is new, or that an earlier activation has left detached.
		if err != nil && !errors.Is(err, corosync.ErrNotExist) {
			return nil, nil, err
		}
		// A ring that the change adds has no old address, so it cannot move.
		used = used[:min(rings, len(used))]
		var wanted []string
		for ring, name := range corosyncconf.RingNames(&n) {
			r := op.resolve(ctx, name)
			if len(r.addresses) == 0 {
				continue
			}
			move := confchange.Move{ID: n.ID, Ring: ring, To: r.preferred().String()}
			if ring < len(used) {
				move.From = used[ring].String()
			}
			detached := rings > 0 && len(used) == 0 // An activation was cut off after corosync had forgotten the node.
			hasOtherAddress := ring < len(used) && !r.has(used[ring], ring)
			if detached || hasOtherAddress {
				moves = append(moves, move)
			}
			wanted = append(wanted, move.To)
		}
		if !slices.Contains(members, n.ID) {
			absent = append(absent, n.Name+" at "+strings.Join(wanted, " and "))
		}
	}
	return moves, absent, nil
}

// pendingMoves returns the addresses of conf that corosync does not use yet.
func (op *operation) pendingMoves(ctx context.Context, conf *config.Config) ([]confchange.Move, error) {
	moves, _, err := op.findMoves(ctx, conf, conf, nil)
	return moves, err
}

// has reports whether the name stands for the address that corosync reports for a ring. corosync reports all rings
// in the address family of the first, so of another family only the first four bytes can be compared.
func (r resolution) has(used netip.Addr, ring int) bool {
	return slices.ContainsFunc(r.addresses, func(a netip.Addr) bool {
		a = a.Unmap().WithZone("")
		if a == used {
			return true
		}
		reportedInOtherFamily := ring > 0 && a.Is4() != used.Is4()
		return reportedInOtherFamily && bytes.Equal(a.AsSlice()[:4], used.AsSlice()[:4])
	})
}

// addressStep carries out one of two steps. confchange.AwaitAddresses waits until corosync uses the addresses of conf.
// confchange.Detach writes a corosync.conf with which corosync forgets the nodes that move.
func (op *operation) addressStep(ctx context.Context, step confchange.Step, conf *config.Config) error {
	if step == confchange.AwaitAddresses {
		ctx, cancel := context.WithTimeout(ctx, loadLimit)
		defer cancel()
		return await(ctx, op.Env.Clock, func() string { return op.oldAddress(ctx, conf) })
	}
	moves, err := op.pendingMoves(ctx, conf)
	if err != nil {
		return err
	}
	s, err := op.status(ctx)
	if err != nil {
		return err
	}
	for _, m := range moves {
		if slices.Contains(s.Members(), cluster.NodeID(m.ID)) {
			return fmt.Errorf("node %s has joined in the meantime: stop the cluster there, and try again",
				conf.NodeByID(m.ID).Name)
		}
		op.detached = append(op.detached, m.ID)
	}
	// rewriteCorosync lists the nodes of op.detached under unused ids, so the next reload drops their old addresses.
	// Each step has an operation of its own, so the later step Write lists them under their real ids again.
	local, _ := s.Node(s.Local)
	return op.rewriteCorosync(ctx, conf, local.Name)
}

// oldAddress says which address of conf corosync does not use, or returns "".
func (op *operation) oldAddress(ctx context.Context, conf *config.Config) string {
	moves, err := op.pendingMoves(ctx, conf)
	switch {
	case err != nil:
		return err.Error()
	case moves != nil:
		return fmt.Sprintf("corosync does not use the address %s of node %s; see its log",
			moves[0].To, conf.NodeByID(moves[0].ID).Name)
	}
	return ""
}
