//go:build linux

// This file makes a cluster.Status from three services of corosync: cmap (its database of keys) has the nodes,
// votequorum the votes, and cfg the addresses.

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

// joinedKey, followed by a node's ID, is a key in cmap that says when that node was seen to join, because corosync
// does not tell. Its value is the sequence number of the ring and the Unix time. It vanishes when corosync ends, as it
// should.
const joinedKey = "haobox.joined."

// recordJoin writes down when nodes joined, for cman_tool. Failures have no
// effect but a missing time there.
func (e *corosyncEngine) recordJoin(ctx context.Context, m cluster.Membership) {
	cmap, err := e.cmap.get(ctx)
	if err != nil {
		return
	}
	for _, id := range m.Members {
		key := joinedKey + strconv.FormatUint(uint64(id), 10)
		_, err := cmap.Get(ctx, key)
		unrecorded := errors.Is(err, corosync.ErrNotExist) // Its join was missed, so the present time has to do.
		if unrecorded || slices.Contains(m.Joined, id) {
			_ = cmap.Set(ctx, key, corosync.Text(fmt.Sprintf("%d %d", m.Ring.Seq, time.Now().Unix())))
		}
	}
	for _, id := range m.Left {
		if !slices.Contains(m.Members, id) { // A node can leave and come back within one change.
			_ = cmap.Delete(ctx, joinedKey+strconv.FormatUint(uint64(id), 10))
		}
	}
}

// unlisted returns a node that corosync's nodelist does not have, with the name that cman gave it.
func unlisted(id cluster.NodeID) cluster.NodeStatus {
	return cluster.NodeStatus{
		Node: cluster.Node{ID: id, Name: fmt.Sprintf("Node%d", id)}, State: cluster.NodeDead, Votes: 1,
	}
}

func nameOf(all []cluster.NodeStatus, id cluster.NodeID) string {
	for _, n := range all {
		if n.ID == id {
			return n.Name
		}
	}
	return unlisted(id).Name
}

// nodeList reads the nodes of the configuration, sorted by id.
func (e *corosyncEngine) nodeList(ctx context.Context) ([]cluster.NodeStatus, error) {
	cmap, err := e.cmap.get(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := cmap.Keys(ctx, "nodelist.node.")
	if err != nil {
		return nil, err
	}
	var out []cluster.NodeStatus
	for _, k := range keys {
		prefix, found := strings.CutSuffix(k, ".nodeid")
		if !found {
			continue
		}
		id, err := cmap.Uint(ctx, k)
		if err != nil {
			return nil, err
		}
		n := unlisted(cluster.NodeID(id)) // This supplies the defaults: not a member, and one vote.
		n.Name, err = cmap.String(ctx, prefix+".name")
		if errors.Is(err, corosync.ErrNotExist) {
			n.Name, err = cmap.String(ctx, prefix+".ring0_addr")
		}
		if err != nil {
			return nil, err
		}
		if v, err := cmap.Uint(ctx, prefix+".quorum_votes"); err == nil { // The key is optional, with the default 1.
			n.Votes = int(v)
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b cluster.NodeStatus) int { return cmp.Compare(a.ID, b.ID) })
	return out, nil
}

// statusTries is how often Status asks again because the ring changed while it
// asked; the last answer is taken as it is.
const statusTries = 3

func (e *corosyncEngine) Status(ctx context.Context) (st cluster.Status, err error) {
	if e.closed.Load() {
		return cluster.Status{}, cluster.ErrNotJoined
	}
	for range statusTries {
		m, q, err := e.watches.state()
		if err != nil {
			return cluster.Status{}, err
		}
		if st, err = e.status(ctx, m, q); err != nil {
			return cluster.Status{}, translate(err)
		}
		// If the engine has ended meanwhile, the ring is still the last one, and the next call reports the end.
		if now, _, _ := e.watches.state(); now.Ring == m.Ring {
			break
		}
	}
	return st, nil
}

// status asks for everything as of one ring.
func (e *corosyncEngine) status(ctx context.Context, m cluster.Membership, q cluster.Quorum) (cluster.Status, error) {
	st := cluster.Status{Engine: "corosync", Local: e.local.ID, Ring: m.Ring, Quorate: q.Quorate}
	cmap, err := e.cmap.get(ctx)
	if err != nil {
		return st, err
	}
	ctl, err := e.ctl.get(ctx)
	if err != nil {
		return st, err
	}
	if err := addIdentity(ctx, cmap, &st); err != nil {
		return st, err
	}
	nodes, err := e.nodeList(ctx)
	if err != nil {
		return st, err
	}
	for _, id := range m.Members { // corosync can have members that its nodelist lacks, or have no nodelist.
		if !slices.ContainsFunc(nodes, func(n cluster.NodeStatus) bool { return n.ID == id }) {
			nodes = append(nodes, unlisted(id))
		}
	}
	votequorum, err := e.addTotals(ctx, &st)
	if err != nil {
		return st, err
	}
	for _, ns := range nodes {
		if slices.Contains(m.Members, ns.ID) {
			ns.State = cluster.NodeMember
			joinedAt(ctx, cmap, &ns)
		}
		if err := addVotes(ctx, votequorum, &ns); err != nil {
			return st, err
		}
		addresses, err := ctl.Addresses(ctx, uint32(ns.ID))
		if err != nil && !isDaemonAnswer(err) {
			return st, err
		}
		for _, a := range addresses {
			ns.Addresses = append(ns.Addresses, a.Unmap().String())
		}
		st.Nodes = append(st.Nodes, ns)
	}
	return st, nil
}

// addVotes adds what votequorum knows about a node. v is nil without votequorum.
func addVotes(ctx context.Context, v *corosync.VoteQuorum, ns *cluster.NodeStatus) error {
	if v != nil {
		info, err := v.Info(ctx, uint32(ns.ID))
		switch {
		case err == nil:
			ns.Votes, ns.Expected = int(info.Votes), int(info.Expected)
			const voting = corosync.FlagDeviceAlive | corosync.FlagDeviceCasts
			ns.DeviceVote = info.Flags&voting == voting
			if info.State == corosync.NodeLeaving {
				ns.State = cluster.NodeLeaving
			}
		case !isDaemonAnswer(err):
			return err
		}
	}
	return nil
}

// addTotals adds the cluster's votes. It returns the connection to votequorum, or nil
// if corosync does not use it.
func (e *corosyncEngine) addTotals(ctx context.Context, st *cluster.Status) (*corosync.VoteQuorum, error) {
	v, err := e.votes.get(ctx)
	if errors.Is(err, corosync.ErrNoService) { // corosync has another quorum provider, or none.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	info, err := v.Info(ctx, thisNode)
	if err != nil {
		return nil, err
	}
	st.Expected, st.Total, st.Needed = int(info.HighestExpected), int(info.Total), int(info.Quorum)
	st.TwoNode = info.Flags&corosync.FlagTwoNode != 0
	if info.Flags&corosync.FlagDeviceAlive != 0 {
		st.DeviceName, st.DeviceVotes = info.DeviceName, int(info.DeviceVotes)
	}
	return v, nil
}

// addIdentity adds the cluster's name and configuration version, if corosync has them.
func addIdentity(ctx context.Context, cmap *corosync.CMap, st *cluster.Status) (err error) {
	st.Cluster, err = cmap.String(ctx, "totem.cluster_name")
	if err != nil && !errors.Is(err, corosync.ErrNotExist) {
		return err
	}
	st.ConfigVersion, err = cmap.Uint(ctx, "totem.config_version")
	if err != nil && !errors.Is(err, corosync.ErrNotExist) {
		return err
	}
	return nil
}

// isDaemonAnswer reports whether corosync itself has returned an error, as it does for a node that it has not seen
// yet. Such an error only leaves a detail unknown. Any other error means that the connection has ended.
func isDaemonAnswer(err error) bool {
	var code corosync.Error
	return errors.As(err, &code)
}

// joinedAt fills in what recordJoin wrote. That is only shown, so after any failure it stays unknown.
func joinedAt(ctx context.Context, cmap *corosync.CMap, ns *cluster.NodeStatus) {
	text, err := cmap.String(ctx, joinedKey+strconv.FormatUint(uint64(ns.ID), 10))
	if err != nil {
		return
	}
	var at int64
	if n, err := fmt.Sscanf(text, "%d %d", &ns.Incarnation, &at); err == nil && n == 2 {
		ns.JoinedAt = time.Unix(at, 0)
	}
}
