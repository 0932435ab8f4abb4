//go:build linux

// This file has the UDP socket on which nodes ask each other for their cluster.conf. It works without corosync, so a
// node can ask before it joins. Lost packets are not reported: the asker repeats each question until its time is up.
//
// A node has two kinds of keys (Keys). One encrypts the packets. The others, Keys.Files, protect the content of
// cluster.conf, which has passwords. A stranger is a sender whose packets no known key opens.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// askEvery is the pause between questions to a node that does not answer.
	askEvery = 200 * time.Millisecond
	// fetchLimit bounds the transfer of one file.
	fetchLimit = 10 * time.Second
	// strangerPause is the shortest time between two checks for a new key that packets with an unknown key can cause.
	// It is below askEvery, so a repeated question finds the new key.
	strangerPause = 100 * time.Millisecond
	// anyPort makes OpenPeers use a free port. That is enough for a process that only asks.
	anyPort = 0
	// corosyncPort is the default of cman(5) and corosync.conf(5).
	corosyncPort = 5405
	// answerBacklog is how many answers can wait for the asker. Further ones are dropped.
	answerBacklog = 64
)

// PeerPort is the UDP port for configurations: the one below corosync's, which cman
// used as well, so that firewalls for clusters have it open.
func PeerPort(cfg *config.Config) int {
	if cfg.Cman.Port > 1 { // Otherwise there is no port below it.
		return cfg.Cman.Port - 1
	}
	return corosyncPort - 1
}

// KeysOf makes the keys of this node for a configuration.
func KeysOf(env platform.Env, cfg *config.Config) Keys {
	key, secret := corosyncKeyOf(env, cfg)
	return NewKeys(key, secret, cfg)
}

// corosyncKeyOf returns corosync's key, and whether it is secret. Without a key file, that is the public key which is
// made from the cluster's name. A node that has lost its key, or cannot read it, gets a random one instead.
func corosyncKeyOf(env platform.Env, cfg *config.Config) (key []byte, secret bool) {
	name, _ := corosyncconf.KeyFile(cfg, corosyncconf.Options{}) // It may be configured, or the default.
	key, err := secrets.ReadFile(env.FS, name)
	if errors.Is(err, fs.ErrNotExist) {
		return []byte(corosyncconf.PublicKey(cfg.Name)), false
	}
	if err != nil {
		return unknownKey(), true
	}
	return key, true
}

// Peers talks with the other nodes about configurations.
type Peers struct {
	conn       *net.UDPConn
	state      func() PeerState
	onQuestion func(Packet)
	answers    chan Packet
	// callers has the addresses of the nodes that have invited this one to ask them in turn; see Packet.Call.
	callers  chan netip.AddrPort
	receiver sync.WaitGroup
}

// OpenPeers answers questions on port until Close. state is called for each
// packet of a node; onQuestion, which may be nil, gets the questions.
func OpenPeers(port int, state func() PeerState, onQuestion func(Packet)) (*Peers, error) {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: port})
	if err != nil {
		return nil, fmt.Errorf("serve configuration requests: %w", err)
	}
	p := &Peers{conn: conn, state: state, onQuestion: onQuestion, answers: make(chan Packet, answerBacklog)}
	p.callers = make(chan netip.AddrPort, maxCallers)
	p.receiver.Go(p.receive)
	return p, nil
}

// Close closes the port, and waits until no callback runs.
func (p *Peers) Close() {
	p.conn.Close()
	p.receiver.Wait()
}

// receive reads packets until the port is closed. It answers questions, and queues answers for the asker.
func (p *Peers) receive() {
	buf := make([]byte, PacketSize+1) // The extra byte exposes a packet that is too long, which open refuses.
	state := p.state()
	var refreshedAt time.Time
	for {
		n, from, err := p.conn.ReadFromUDPAddrPort(buf)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // an ICMP error of an earlier packet
		}
		packet, key, ok := state.open(buf[:n])
		// The file or the key may have changed, so the state is read again for each packet with this node's key. For
		// all others that is limited, so that strangers cannot cause the work at will.
		hasOwnKey := ok && !packet.otherKey
		if hasOwnKey || time.Since(refreshedAt) >= strangerPause {
			state, refreshedAt = p.state(), time.Now()
			packet, key, ok = state.open(buf[:n])
		}
		if !ok {
			continue
		}
		if packet.Answer {
			select {
			case p.answers <- packet:
			default: // The node will be asked again.
			}
			continue
		}
		if answer := state.answer(packet, key); answer != nil {
			_, _ = p.conn.WriteToUDPAddrPort(answer, from)
		}
		if packet.Call && len(p.callers) < cap(p.callers) { // Only this goroutine sends, so it cannot block.
			p.callers <- netip.AddrPortFrom(from.Addr().Unmap(), from.Port())
		}
		if p.onQuestion != nil {
			p.onQuestion(packet)
		}
	}
}

// round passes answers to done until it returns true or it is time to ask again.
// The error is that of ctx, or errTimeUp at the deadline.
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

// The reasons why fetch gets no file.
var (
	errTimeUp     = fmt.Errorf("it did not arrive within %v: copy it by hand", phrase.Duration(fetchLimit))
	errUnreadable = errors.New("that node will not send it, because the two nodes share neither a secret key nor a " +
		"fence device password: copy it by hand")
)

// fetchConf gets the cluster.conf of a node.
func (p *Peers) fetchConf(ctx context.Context, clock platform.Clock, from netip.AddrPort) ([]byte, error) {
	return p.fetch(ctx, clock, from, Packet{})
}

// fetchLineage gets the encoded lineage.Record of a node: the files and keys with which it has had quorum.
func (p *Peers) fetchLineage(ctx context.Context, clock platform.Clock, from netip.AddrPort) ([]byte, error) {
	return p.fetch(ctx, clock, from, Packet{Lineage: true})
}

// fetch gets a file part by part. Of wanted, only the field Lineage counts. The other node sends a part only to an
// asker who proves one of its keys for files, so fetch tries each of ours, and begins again with the next.
func (p *Peers) fetch(ctx context.Context, clock platform.Clock, from netip.AddrPort, wanted Packet) ([]byte, error) {
	state := p.state()
	deadline, stop := clock.After(fetchLimit)
	defer stop()
	var file []byte
	for keyIndex := 0; keyIndex < len(state.Keys.Files); {
		question := state.Own // Each packet begins as the description of its sender.
		question.ID, question.Lineage = rand.Uint64(), wanted.Lineage
		question = state.Keys.Ask(question, keyIndex, len(file))
		_, _ = p.conn.WriteToUDPAddrPort(state.Keys.Seal(question), from) // One that is lost is repeated.
		var answer Packet
		answered := false
		err := p.round(ctx, clock, deadline, func(a Packet) bool {
			answer, answered = a, a.ID == question.ID
			return answered
		})
		if err != nil {
			return nil, err
		}
		if !answered {
			continue
		}
		switch part, ok := state.Keys.Part(answer, keyIndex); {
		case !ok:
			keyIndex, file = keyIndex+1, nil
		case answer.Offset == len(file): // After any other part, the question is repeated until the deadline.
			file = append(file, part...)
			if len(file) == answer.Size {
				return file, nil
			}
		}
	}
	return nil, errUnreadable
}
