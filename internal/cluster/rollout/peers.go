//go:build linux

// This file asks and answers nodes whose corosync is not running yet, over UDP; see docs/adr/0020.

package rollout

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/platform"
)

const (
	// askEvery is the pause between questions to a node that does not answer.
	askEvery = 200 * time.Millisecond
	// fetchLimit bounds the transfer of one file.
	fetchLimit = 10 * time.Second
	// strangerPause bounds how often packets of strangers make a daemon look for a new key. It is below askEvery.
	strangerPause = 100 * time.Millisecond
	// corosyncPort is the one of cman(5) and corosync.conf(5).
	corosyncPort = 5405
)

// PeerPort is the UDP port for configurations: the one below corosync's, which cman
// used as well, so that firewalls for clusters have it open.
func PeerPort(cfg *config.Config) int {
	if cfg.Cman.Port > 1 {
		return cfg.Cman.Port - 1
	}
	return corosyncPort - 1
}

// KeysOf makes the keys of this node for a configuration.
func KeysOf(env platform.Env, cfg *config.Config) Keys {
	name, _ := corosyncconf.KeyFile(cfg, corosyncconf.Options{})
	key, err := secrets.ReadFile(env.FS, name)
	if errors.Is(err, secrets.ErrLost) {
		return NewKeys(unknownKey(), true, cfg)
	}
	if err == nil {
		return NewKeys(key, true, cfg)
	}
	return NewKeys([]byte(corosyncconf.PublicKey(cfg.Name)), false, cfg)
}

// NewPeerState describes the node of that name before its corosync is running.
func NewPeerState(env platform.Env, name string, conf *config.Config) PeerState {
	own := Packet{
		Node: name, Version: conf.Version, Crypto: localnode.Crypto(env),
		BigEndian: binary.NativeEndian.Uint16([]byte{0, 1}) == 1,
	}
	return PeerState{Keys: KeysOf(env, conf), Own: own, File: conf.Doc.Bytes()}
}

// PeerState is what a node shares with its peers.
type PeerState struct {
	Keys Keys
	// Own describes the node. It is the beginning of each of its packets.
	Own Packet
	// File is the text of the configuration that Own describes.
	File []byte
}

// Peers talks with the other nodes about configurations.
type Peers struct {
	conn       *net.UDPConn
	state      func() PeerState
	onQuestion func(Packet)
	answers    chan Packet
	receiver   sync.WaitGroup
}

// OpenPeers answers questions on port until Close. state is called for each
// packet of a node; onQuestion, which may be nil, gets the questions.
func OpenPeers(port int, state func() PeerState, onQuestion func(Packet)) (*Peers, error) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
	if err != nil {
		return nil, fmt.Errorf("answer questions for the configuration: %w", err)
	}
	p := &Peers{conn: conn, state: state, onQuestion: onQuestion, answers: make(chan Packet, 64)}
	p.receiver.Go(p.receive)
	return p, nil
}

// Close closes the port, and waits until no callback runs.
func (p *Peers) Close() {
	p.conn.Close()
	p.receiver.Wait()
}

func (p *Peers) receive() {
	b := make([]byte, PacketSize+1)
	var k PeerState
	var refreshedAt time.Time
	for {
		n, from, err := p.conn.ReadFromUDPAddrPort(b)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // an ICMP error of an earlier packet
		}
		if time.Since(refreshedAt) < strangerPause {
			if _, ok := k.Keys.Open(b[:n]); !ok {
				continue
			}
		}
		k, refreshedAt = p.state(), time.Now()
		m, ok := k.Keys.Open(b[:n])
		if !ok {
			continue
		}
		if m.Answer {
			select {
			case p.answers <- m:
			default: // The node will be asked again.
			}
			continue
		}
		_, _ = p.conn.WriteToUDPAddrPort(k.Keys.Seal(k.Keys.Reply(m, k.Own, k.File)), from)
		if p.onQuestion != nil {
			p.onQuestion(m)
		}
	}
}

// send sends a question to a node; one that is lost is repeated.
func (p *Peers) send(k PeerState, q Packet, to netip.AddrPort) {
	_, _ = p.conn.WriteToUDPAddrPort(k.Keys.Seal(q), to)
}

// round passes answers to done until it returns true or it is time to ask again.
// The error is that of ctx, or errTimeUp when over delivers.
func (p *Peers) round(
	ctx context.Context, clock platform.Clock, deadline <-chan time.Time, done func(Packet) bool,
) error {
	again, stop := clock.After(askEvery)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-deadline:
			return errTimeUp
		case <-again:
			return nil
		case m := <-p.answers:
			if done(m) {
				return nil
			}
		}
	}
}

// Agree asks nodes, given as addresses by name, until all have the same version, a quorate member says what the
// cluster uses, or patience is over. It calls onFile with each better configuration, which must change what state
// returns. It calls onMember with the answers of nodes whose corosync is running.
// A node of another byte order is an error: corosync would not join it.
func (p *Peers) Agree(
	ctx context.Context, clock platform.Clock, patience time.Duration, nodes map[string]netip.AddrPort,
	onFile func(file []byte, from Packet) error, onMember func(Packet),
) error {
	answers := map[string]Packet{}
	deadline, stop := clock.After(patience)
	defer stop()
	id := rand.Uint64()
	for {
		k := p.state()
		q := k.Own
		q.ID = id
		for _, to := range nodes {
			p.send(k, q, to)
		}
		var best Packet
		var differs, final bool
		var byteOrderErr error
		err := p.round(ctx, clock, deadline, func(m Packet) bool {
			if _, listed := nodes[m.Node]; !listed || m.ID != id {
				return false
			}
			if m.BigEndian != k.Own.BigEndian && (m.State != Starting || m.Node < k.Own.Node) {
				byteOrderErr = fmt.Errorf("node %s has another byte order than this one, "+
					"and corosync cannot have both in one cluster; see docs/mixed.md for what works", m.Node)
				return true
			}
			answers[m.Node] = m
			if m.State != Starting {
				onMember(m)
			}
			best, differs, final = Choose(k.Own, len(nodes), answers)
			return differs || final
		})
		err = cmp.Or(err, byteOrderErr)
		switch {
		case errors.Is(err, errTimeUp), final && !differs:
			return nil
		case err != nil:
			return err
		case !differs:
			continue
		}
		file, err := p.fetch(ctx, clock, k, nodes[best.Node])
		if err == nil {
			err = onFile(file, best)
		}
		switch {
		case errors.Is(err, errTimeUp) && best.State != Quorate:
			delete(answers, best.Node) // it starts as well, and is back soon
		case err != nil:
			return fmt.Errorf("node %s has version %d of cluster.conf, this node %d: %w",
				best.Node, best.Version, k.Own.Version, err)
		case best.State == Quorate:
			return nil
		}
	}
}

// QueryVersions asks the nodes which configuration they use, until all have answered or
// patience has passed. It changes nothing: state must report version 0, which no
// node adopts.
func (p *Peers) QueryVersions(
	ctx context.Context, clock platform.Clock, patience time.Duration, nodes map[string]netip.AddrPort,
) map[string]Packet {
	answers := map[string]Packet{}
	deadline, stop := clock.After(patience)
	defer stop()
	k := p.state()
	k.Own.ID = rand.Uint64()
	for len(answers) < len(nodes) {
		for name, to := range nodes {
			if _, has := answers[name]; !has {
				p.send(k, k.Own, to)
			}
		}
		err := p.round(ctx, clock, deadline, func(m Packet) bool {
			if _, listed := nodes[m.Node]; listed && m.ID == k.Own.ID {
				answers[m.Node] = m
			}
			return len(answers) == len(nodes)
		})
		if err != nil {
			break
		}
	}
	return answers
}

// The reasons why fetch gets no file.
var (
	errTimeUp     = fmt.Errorf("it did not arrive within %v: copy it by hand", fetchLimit)
	errUnreadable = errors.New("that node does not hand it over, because the two have neither a secret key nor the " +
		"password of a fence device in common: copy it by hand")
)

// fetch gets the file of a node, part by part.
func (p *Peers) fetch(ctx context.Context, clock platform.Clock, k PeerState, from netip.AddrPort) ([]byte, error) {
	deadline, stop := clock.After(fetchLimit)
	defer stop()
	var file []byte
	for i := 0; i < len(k.Keys.Files); {
		q := k.Own
		q.ID = rand.Uint64()
		q = k.Keys.Ask(q, i, len(file))
		p.send(k, q, from)
		var m Packet
		answered := false
		err := p.round(ctx, clock, deadline, func(a Packet) bool {
			m, answered = a, a.ID == q.ID
			return answered
		})
		if err != nil {
			return nil, err
		}
		if !answered {
			continue
		}
		switch part, ok := k.Keys.Part(m, i); {
		case !ok:
			i, file = i+1, nil
		case m.Offset == len(file):
			file = append(file, part...)
			if len(file) == m.Size {
				return file, nil
			}
		}
	}
	return nil, errUnreadable
}
