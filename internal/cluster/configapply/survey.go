//go:build linux

// This file is the one way to look for a running cluster on the network. A boot, a restore, the daemons and "haobox
// status" all use it. A survey repeats a question to the nodes of a cluster.conf, and keeps the last reply of each. A
// question may also be a "call", which invites its receiver to ask back. That is how a node with an outdated file
// hears of nodes that its file does not list.
//
// "The file" is cluster.conf, and "the key" is the cluster's shared key. A packet's Mark summarizes the files and keys
// with which its sender has had quorum. A verdict says what this node does next: it fetches the file of the node in
// verdict.take, stays out of the cluster, or goes on with its own file.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/haobox/haobox/platform"
)

// reply is an answer, and what the asking node knows about its sender.
type reply struct {
	Packet
	from netip.AddrPort
	// name is the sender's name, or else its address.
	name string
	// listed says that this node's cluster.conf has the sender. trusted says that the sender has proved a secret, or
	// has answered from a listed address with this node's key.
	listed, trusted bool
	// foreign says that the sender has another key than this node. Its packet then has no name.
	foreign bool
}

// credible reports whether the sender is trusted and has this node's key, so that what it says of its file counts.
func (r reply) credible() bool { return r.trusted && !r.foreign }

// isPeer reports whether the sender is a node of this node's file, and has the same key.
func (r reply) isPeer() bool { return r.listed && !r.foreign }

// survey asks the nodes of a file, and everybody who calls this node. It belongs to one goroutine.
type survey struct {
	peers *Peers
	clock platform.Clock
	// nodes has the addresses of the listed nodes that are to be asked, by name.
	nodes map[string]netip.AddrPort
	// otherLinks has the names of those nodes, by their addresses on the further links. It may be nil.
	otherLinks map[netip.AddrPort]string
	// ids has the id of the question to each address, so that an answer shows where it comes from.
	ids map[netip.AddrPort]uint64
	// replies has the answer that counts for each sender, by reply.name.
	replies map[string]reply
}

func (p *Peers) survey(clock platform.Clock, nodes map[string]netip.AddrPort) *survey {
	return &survey{
		peers: p, clock: clock, nodes: nodes, ids: map[netip.AddrPort]uint64{}, replies: map[string]reply{},
	}
}

// all returns the last answer of each node, the best first.
func (s *survey) all() []reply { return slices.SortedFunc(maps.Values(s.replies), compareReplies) }

// ask sends one question to each node, to more addresses, and to those who have called since the last time.
func (s *survey) ask(more ...netip.AddrPort) {
	state := s.peers.state()
	targets := slices.AppendSeq(slices.Clone(more), maps.Values(s.nodes))
	targets = slices.AppendSeq(targets, maps.Keys(s.otherLinks))
	// Only the targets so far get a call. The callers get a plain question, or two machines would call each other
	// forever.
	called := len(targets)
	for range len(s.peers.callers) { // Take only the addresses that are in the channel now.
		if from := <-s.peers.callers; !slices.Contains(targets, from) {
			targets = append(targets, from)
		}
	}
	for i, to := range targets {
		s.ids[to] = cmp.Or(s.ids[to], rand.Uint64())
		for _, packet := range state.questions(s.ids[to], i < called) {
			_, _ = s.peers.conn.WriteToUDPAddrPort(packet, to) // One that is lost is repeated.
		}
	}
}

// collect takes answers until enough returns true or it is time to ask again. It returns errTimeUp at the deadline,
// and the error of ctx when that ends.
func (s *survey) collect(ctx context.Context, deadline <-chan time.Time, enough func() bool) error {
	return s.peers.round(ctx, s.clock, deadline, func(m Packet) bool {
		for from, id := range s.ids {
			if id == m.ID {
				s.add(from, m)
			}
		}
		return enough()
	})
}

// add judges the sender of an answer, and keeps the answer unless a more reliable one of that node is there.
func (s *survey) add(from netip.AddrPort, m Packet) {
	keys := s.peers.state().Keys
	r := reply{Packet: m, from: from, name: from.Addr().String(), trusted: keys.vouchFor(m)}
	// The sender has another key if it has used one for the packet (otherKey), or if its Mark names one.
	namesOtherKey := m.Mark.Key != 0 && m.Mark.Key != keys.recorded().ID()
	r.foreign = m.otherKey || namesOtherKey
	// A sender that has proved a secret is believed when it says which node it is.
	if r.credible() {
		r.name = m.Node
		_, r.listed = s.nodes[m.Node]
	}
	// An answer from the address of a listed node counts as that node's, whatever name it has.
	for name, address := range s.nodes {
		if address == from || s.otherLinks[from] == name {
			r.name, r.listed, r.trusted = name, true, !m.otherKey
		}
	}
	// A node may answer with two keys, and from a second process. A trusted answer from its listed address wins.
	old := s.replies[r.name]
	oldHasBetterSource := old.from == s.nodes[r.name] && from != old.from
	supersedes := r.trusted && !oldHasBetterSource
	if !old.trusted || supersedes {
		s.replies[r.name] = r
	}
}

// run asks until enough returns true, patience is over or ctx ends. more returns further addresses, and may be nil.
func (s *survey) run(ctx context.Context, patience time.Duration, more func() []netip.AddrPort, enough func() bool) {
	deadline, stop := s.clock.After(patience)
	defer stop()
	for !enough() {
		var addresses []netip.AddrPort
		if more != nil {
			addresses = more()
		}
		s.ask(addresses...)
		if err := s.collect(ctx, deadline, enough); err != nil {
			return
		}
	}
}

// awaitVerdict asks until one of these holds: the verdict is final, it is unanimous and the time listen has passed, or
// patience is over. Whenever the verdict says to take another node's file, it fetches that file and calls onFile,
// which must update this node's state. If that fails, verdict.take names the node. A node with another byte order is
// an error, because corosync would not join it.
func (s *survey) awaitVerdict(
	ctx context.Context, listen, patience time.Duration, decide func() verdict, onFile func([]byte, reply) error,
) (verdict, error) {
	deadline, stop := s.clock.After(patience)
	defer stop()
	began := s.clock.Now()
	settled := func(v verdict) bool {
		if v.final {
			return true
		}
		return v.unanimous && s.clock.Now().Sub(began) >= listen
	}
	for {
		s.ask()
		err := s.collect(ctx, deadline, func() bool {
			v := decide()
			return v.take != nil || settled(v)
		})
		late := errors.Is(err, errTimeUp) // The only other error is that of ctx.
		if ctx.Err() != nil {
			return verdict{}, ctx.Err()
		}
		err = s.checkByteOrder()
		if err != nil {
			return verdict{}, err
		}
		v := decide()
		if v.take != nil {
			err = s.fetchFile(ctx, *v.take, onFile)
			if err != nil {
				return v, err
			}
			v = decide() // This node has the other file now, or has dropped that reply.
		}
		if late || settled(v) {
			return v, nil
		}
	}
}

// fetchFile hands the file of a node to onFile. If the node stops answering, and its file has never had quorum, its
// reply is just dropped: it is starting too, and closes its port until its daemons run.
func (s *survey) fetchFile(ctx context.Context, r reply, onFile func([]byte, reply) error) error {
	version := s.peers.state().Own.Version
	file, err := s.peers.fetchConf(ctx, s.clock, r.from)
	if err == nil {
		err = onFile(file, r)
	}
	fileHadQuorum := r.State == Quorate || r.Mark.Had(r.Mark.File)
	if errors.Is(err, errTimeUp) && !fileHadQuorum {
		delete(s.replies, r.name)
		return nil
	}
	if err != nil {
		return fmt.Errorf("node %s has version %d of cluster.conf, this node %d: %w", r.name, r.Version, version, err)
	}
	r.Mark.File = s.peers.state().Own.Mark.File // Another release may have another checksum for the same file.
	s.replies[r.name] = r
	return nil
}

// checkByteOrder returns an error if this node must stay out because a node with another byte order was there first.
func (s *survey) checkByteOrder() error {
	own := s.peers.state().Own
	for _, r := range s.all() {
		mismatch := r.isPeer() && r.BigEndian != own.BigEndian
		cameFirst := r.State != Starting || r.Node < own.Node // Of two starting nodes, the lower name goes on.
		if mismatch && cameFirst {
			return fmt.Errorf("node %s has a different byte order from this one, "+
				"and corosync cannot mix them in one cluster; "+
				"see /usr/share/doc/haobox/reference/limits.md for what works", r.Node)
		}
	}
	return nil
}

// QueryVersions asks the nodes which configuration they use, until all have answered or patience has passed. It leaves
// out those that have another key, and changes nothing.
func (p *Peers) QueryVersions(
	ctx context.Context, clock platform.Clock, patience time.Duration, nodes map[string]netip.AddrPort,
) map[string]Packet {
	s := p.survey(clock, nodes)
	s.run(ctx, patience, nil, s.complete)
	answers := map[string]Packet{}
	for name, r := range s.replies {
		if r.isPeer() && r.Node == name {
			answers[name] = r.Packet
		}
	}
	return answers
}

// complete reports whether all listed nodes have answered.
func (s *survey) complete() bool {
	return len(slices.DeleteFunc(s.all(), func(r reply) bool { return !r.listed })) == len(s.nodes)
}
