//go:build linux

package channel

import (
	"cmp"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdh"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
)

// Group is the group of the members' channel. Its number is the version of the messages. A node with another version
// is not in the group, so it gets no request, and the asker reports ErrNoAnswer without waiting for it.
const Group = "haobox:channel:2"

const (
	// Limit bounds the work on one request: reading and writing some small files, on a busy machine.
	Limit = 30 * time.Second
	// answerMargin is how much longer than Limit a member may take to answer. Our choice.
	answerMargin = 10 * time.Second

	// MaxPayload is the largest request or reply in bytes. It is that of a cluster.conf.
	MaxPayload = 8 << 20
	// maxEnvelope has room for a payload in base64, and is far below cluster.MaxMessage.
	maxEnvelope = MaxPayload/3*4 + 1<<20
	// maxOpen is how many exchanges may wait for their request. Our choice: two for each node of the largest
	// cluster.
	maxOpen = 32
)

// The reasons why a node has no reply.
var (
	ErrNotMember = cluster.ErrNotMember
	ErrNoAnswer  = errors.New("no answer: its fenced is not running, or is of an incompatible release of haobox")
	// ErrOtherSecret means that the two nodes could not prove themselves to each other.
	ErrOtherSecret = errors.New(
		"it has another key than this node, or without a key other passwords in its running cluster.conf")
)

// Reply is what a node has answered. Err does not name the node.
type Reply struct {
	Node string
	Data []byte
	Err  error
}

// Handler answers a request of the member from. ctx ends after Limit. The text of its error goes to that member.
type Handler func(ctx context.Context, from string, payload []byte) ([]byte, error)

// kind is the place of an envelope in an exchange.
type kind int

const (
	kindHello   kind = iota + 1 // the asker's public key
	kindWelcome                 // a public key that serves for one request
	kindRequest
	kindReply // without Body: the request could not be opened
)

// envelope is a message of Group. Whoever has corosync's key, which may be public, can read and forge it.
type envelope struct {
	Kind kind `json:"kind"`
	// Asker is the public key of who asks. It names the exchange.
	Asker  []byte `json:"asker"`
	Public []byte `json:"public,omitempty"`
	// Keys has the key of a request's Body, sealed for each node.
	Keys map[cluster.NodeID][]byte `json:"keys,omitempty"`
	Body []byte                    `json:"body,omitempty"`
}

func (m envelope) bytes() []byte {
	b, _ := json.Marshal(m) // cannot fail: numbers and bytes
	return b
}

func decodeEnvelope(b []byte) (m envelope, ok bool) {
	if len(b) > maxEnvelope || json.Unmarshal(b, &m) != nil || len(m.Asker) != publicKeySize {
		return envelope{}, false
	}
	return m, true
}

// A body is a head, a zero byte and a payload. The head is the topic of a request, or the error of a reply.
func pack(head string, payload []byte) []byte {
	return append(append([]byte(strings.ReplaceAll(head, "\x00", " ")), 0), payload...)
}

func unpack(body []byte) (head string, payload []byte) {
	if i := slices.Index(body, 0); i >= 0 {
		return string(body[:i]), body[i+1:]
	}
	return string(body), nil
}

func gcm(key []byte) (cipher.AEAD, error) {
	b, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(b)
}

// binding ties a cipher to a cluster, two of its nodes and one exchange.
func binding(conf *config.Config, from, to cluster.NodeID, asker, public []byte) string {
	return fmt.Sprintf("haobox channel %q %d %d %x %x", conf.Name, from, to, asker, public)
}

// The additional data of the two directions keep a request from passing for a reply.
const asRequest, asReply = "request", "reply"

// Serve answers the requests of other nodes, one at a time, until stop is called or the
// engine is gone. conf returns the running configuration. fenced does it.
func Serve(
	env platform.Env, e cluster.Engine, conf func() *config.Config, topics map[string]Handler,
) (stop func(), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	s := &server{env: env, conf: conf, topics: topics}
	leave, err := ServeGroup(e, Group, func(ev cluster.Message) Job {
		m, ok := decodeEnvelope(ev.Payload)
		switch {
		case ok && m.Kind == kindHello:
			return func(g cluster.Group) { s.welcome(g, m) }
		case ok && m.Kind == kindRequest:
			return func(g cluster.Group) { s.reply(ctx, g, ev.From.Node, m) }
		}
		return nil
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return func() { cancel(); leave() }, nil
}

// server is the side that answers. Only the goroutine of the jobs uses it.
type server struct {
	env    platform.Env
	conf   func() *config.Config
	topics map[string]Handler
	open   []exchange // the oldest first
}

// exchange waits for its request.
type exchange struct {
	asker []byte
	own   *ecdh.PrivateKey
}

func (s *server) welcome(g cluster.Group, hello envelope) {
	own, err := newEphemeralKey()
	if err != nil {
		return
	}
	s.open = append(s.open[max(0, len(s.open)-maxOpen+1):], exchange{hello.Asker, own})
	// fails with the engine only
	_ = g.Send(envelope{Kind: kindWelcome, Asker: hello.Asker, Public: own.PublicKey().Bytes()}.bytes())
}

func (s *server) reply(ctx context.Context, g cluster.Group, from cluster.NodeID, m envelope) {
	i := slices.IndexFunc(s.open, func(o exchange) bool { return slices.Equal(o.asker, m.Asker) })
	if i < 0 {
		return
	}
	x, self := s.open[i], g.Self().Node
	s.open = slices.Delete(s.open, i, i+1) // so a request that is played again finds no key
	if m.Keys[self] == nil {
		return
	}
	answer := envelope{Kind: kindReply, Asker: m.Asker}
	conf := s.conf()
	if a, body, err := unseal(localnode.Secret(s.env, conf), conf, x, from, self, m); err == nil {
		data, err := s.handle(ctx, conf, from, body)
		fault := ""
		if err != nil {
			data, fault = nil, cmp.Or(err.Error(), "it has failed")
		}
		answer.Body = a.Seal(nil, nil, pack(fault, data), []byte(asReply))
	}
	_ = g.Send(answer.bytes()) // fails with the engine only
}

// unseal opens a request, and returns the cipher for its reply.
func unseal(salt []byte, conf *config.Config, x exchange, from, self cluster.NodeID,
	m envelope) (cipher.AEAD, []byte, error) {
	if salt == nil {
		return nil, nil, localnode.ErrNoSecret
	}
	a, err := sharedCipher(x.own, x.asker, salt, binding(conf, from, self, m.Asker, x.own.PublicKey().Bytes()))
	if err != nil {
		return nil, nil, err
	}
	key, err := a.Open(nil, nil, m.Keys[self], []byte(asRequest))
	if err != nil {
		return nil, nil, err
	}
	all, err := gcm(key)
	if err != nil {
		return nil, nil, err
	}
	body, err := all.Open(nil, nil, m.Body, nil)
	return a, body, err
}

func (s *server) handle(ctx context.Context, conf *config.Config, from cluster.NodeID, body []byte) ([]byte, error) {
	topic, payload := unpack(body)
	i := slices.IndexFunc(conf.Nodes, func(n config.Node) bool { return cluster.NodeID(n.ID) == from })
	switch {
	case i < 0:
		return nil, fmt.Errorf("its running cluster.conf has no node %d", from)
	case s.topics[topic] == nil:
		return nil, fmt.Errorf("its release of haobox does not know the request %q: update it", topic)
	}
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	data, err := s.topics[topic](ctx, conf.Nodes[i].Name, payload)
	if len(data) > MaxPayload {
		return nil, fmt.Errorf("its reply has %d bytes, more than %d", len(data), MaxPayload)
	}
	return data, err
}

// Tell sends a request to fenced on every other node of conf, the running configuration, and
// returns a reply for each, in the order of conf. Who lacks the cluster's secret can neither
// read, forge nor repeat a request or a reply. A node whose reply is lost may have acted.
//
// A process is in a group once for each engine that it has opened. So calls with one engine
// must follow each other, and fenced needs another engine than the one it serves with. An
// observer of the embedded engine joins no group.
func Tell(ctx context.Context, env platform.Env, e cluster.Engine, conf *config.Config, topic string,
	payload []byte) ([]Reply, error) {
	return TellSome(ctx, env, e, conf, topic, payload, func(string) bool { return true })
}

// TellSome is Tell for the nodes whose name is wanted.
func TellSome(ctx context.Context, env platform.Env, e cluster.Engine, conf *config.Config, topic string,
	payload []byte,
	wanted func(node string) bool) ([]Reply, error) {
	t := &asker{conf: conf, salt: localnode.Secret(env, conf), replies: map[cluster.NodeID]*Reply{}}
	switch {
	case t.salt == nil:
		return nil, localnode.ErrNoSecret
	case len(payload) > MaxPayload:
		return nil, fmt.Errorf("tell the other members: %d bytes are more than %d", len(payload), MaxPayload)
	}
	status, err := e.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("tell the other members: %w", err)
	}
	replies := make([]Reply, 0, len(conf.Nodes)) // it never moves
	for _, n := range conf.Nodes {
		id := cluster.NodeID(n.ID)
		if id == status.Local || !wanted(n.Name) {
			continue
		}
		replies = append(replies, Reply{Node: n.Name, Err: ErrNotMember})
		if slices.Contains(status.Members(), id) {
			r := &replies[len(replies)-1]
			r.Err, t.replies[id] = ErrNoAnswer, r
		}
	}
	if len(t.replies) > 0 {
		if err := t.tell(ctx, e, pack(topic, payload)); err != nil {
			return nil, fmt.Errorf("tell the other members: %w", err)
		}
	}
	return replies, nil
}

// asker is the side that asks, for one exchange.
type asker struct {
	conf    *config.Config
	salt    []byte
	replies map[cluster.NodeID]*Reply // of the members that are asked

	caller *Caller
}

func (t *asker) tell(ctx context.Context, e cluster.Engine, body []byte) error {
	own, err := newEphemeralKey()
	if err != nil {
		return err
	}
	key := make([]byte, sha256.Size)
	rand.Read(key) // never fails
	all, err := gcm(key)
	if err != nil {
		return err
	}
	t.caller, err = JoinGroup(ctx, e, Group)
	if err != nil {
		return err
	}
	defer t.caller.Close()
	public := own.PublicKey().Bytes()
	request := envelope{
		Kind: kindRequest, Asker: public, Keys: map[cluster.NodeID][]byte{}, Body: all.Seal(nil, nil, body, nil),
	}
	ciphers := map[cluster.Member]cipher.AEAD{}
	unanswered := func(x cluster.Member) bool { return t.replies[x.Node] != nil && request.Keys[x.Node] == nil }
	hello := envelope{Kind: kindHello, Asker: public}
	err = t.round(ctx, hello, unanswered, func(from cluster.Member, m envelope) {
		info := binding(t.conf, t.caller.Self().Node, from.Node, public, m.Public)
		if a, err := sharedCipher(own, m.Public, t.salt, info); err == nil {
			ciphers[from], request.Keys[from.Node] = a, a.Seal(nil, nil, key, []byte(asRequest))
		}
	})
	if err != nil || len(ciphers) == 0 {
		return err
	}
	return t.round(ctx, request, func(x cluster.Member) bool { return ciphers[x] != nil },
		func(from cluster.Member, m envelope) {
			r := t.replies[from.Node]
			body, err := ciphers[from].Open(nil, nil, m.Body, []byte(asReply))
			delete(ciphers, from)
			switch fault, data := unpack(body); {
			case err != nil:
				r.Err = ErrOtherSecret
			case fault != "":
				r.Err = errors.New(fault)
			default:
				r.Data, r.Err = data, nil
			}
		})
}

// round sends an envelope, and passes the answers of members that owe one to onAnswer, until
// none of them is left in the group or their time is over.
func (t *asker) round(
	ctx context.Context, sent envelope, owes func(cluster.Member) bool, onAnswer func(cluster.Member, envelope),
) error {
	receive := func(ev cluster.Message) (isSent bool) {
		m, ok := decodeEnvelope(ev.Payload)
		if !ok || !slices.Equal(m.Asker, sent.Asker) {
			return false
		}
		if ev.From == t.caller.Self() {
			return m.Kind == sent.Kind
		}
		if m.Kind == sent.Kind+1 && owes(ev.From) {
			onAnswer(ev.From, m)
		}
		return false
	}
	done := func() bool { return !slices.ContainsFunc(t.caller.Members, owes) }
	err := t.caller.Exchange(ctx, Limit+answerMargin, sent.bytes(), receive, done)
	if errors.Is(err, ErrTimeUp) {
		return ctx.Err() // The replies of the silent members say so.
	}
	return err
}
