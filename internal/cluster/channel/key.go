//go:build linux

package channel

import (
	"context"
	"crypto/ecdh"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// KeyGroup is where members get a new key for corosync. What corosync sends may
// be plain text or encrypted with a public key, so the key is encrypted for each
// member (ECDH, mixed with the cluster's Secret): who lacks that neither learns a key nor sets one.
// Its number is the version of the messages, as in Group.
const KeyGroup = "haobox:key:2"

// keyInfo is the info of HKDF for the exchange of a key.
const keyInfo = "haobox key"

// keyStep is what a message of KeyGroup asks for; an answer repeats it.
type keyStep string

const (
	stepHello keyStep = "hello" // answered with a public key
	stepStage keyStep = "stage" // keep the key
	stepUse   keyStep = "use"   // put it into place, for the reload that follows
	stepLoad  keyStep = "load"  // all have it in place, and the reload comes now
	stepPing  keyStep = "ping"  // only answered
)

const (
	// resendEvery is how long an order waits for its answers before it is sent again: a node that was out of the
	// ring for a moment has not got it. Our choice.
	resendEvery = 2 * time.Second
	// pings is how many round trips show that corosync has ended its switch. That takes three turns of the token,
	// and a round trip takes one at least.
	pings = 4
)

// keyMessage is an order or an answer in KeyGroup.
type keyMessage struct {
	Step keyStep `json:"step"`
	// Round is a random name of an order, which its answers repeat.
	Round  string `json:"round,omitempty"`
	Answer bool   `json:"answer,omitempty"`
	Public []byte `json:"public,omitempty"`
	// Sealed has the key for each node that said hello.
	Sealed map[cluster.NodeID][]byte `json:"sealed,omitempty"`
	Error  string                    `json:"error,omitempty"`
}

func (m keyMessage) bytes() []byte {
	b, _ := json.Marshal(m) // cannot fail: numbers, strings and bytes
	return b
}

func decodeKey(b []byte) (m keyMessage, ok bool) {
	if len(b) > 1<<20 || json.Unmarshal(b, &m) != nil {
		return keyMessage{}, false
	}
	return m, true
}

// ListenForKeys lets "haobox key" of another member change the key of this node,
// until stop is called or the engine is gone. changing is called on all members,
// also on that of "haobox key", just before corosync loads the key. fenced does it.
// secret returns this node's Secret.
func ListenForKeys(e cluster.Engine, secret func() []byte, stage func(key []byte) error, use func() error,
	changing func()) (stop func(), err error) {
	var own *ecdh.PrivateKey
	var loading string  // It is the Round of the last stepLoad. Only the engine's goroutine uses it.
	var last keyMessage // It is the last answer. Only the jobs use it.
	return ServeGroup(e, KeyGroup, func(ev cluster.Message) Job {
		m, ok := decodeKey(ev.Payload)
		if !ok || m.Answer {
			return nil
		}
		if m.Step == stepLoad && m.Round != loading {
			loading = m.Round
			changing()
		}
		return func(g cluster.Group) {
			if m.Round != "" && m.Round == last.Round { // The order was sent again.
				_ = g.Send(last.bytes()) // fails with the engine only
				return
			}
			answer := keyMessage{Step: m.Step, Round: m.Round, Answer: true}
			var err error
			switch m.Step {
			case stepHello:
				own, err = newEphemeralKey()
				if err == nil {
					answer.Public = own.PublicKey().Bytes()
				}
			case stepStage:
				var key []byte
				key, err = openKey(own, secret(), m, g.Self().Node)
				if err == nil {
					err = stage(key)
				}
			case stepUse:
				err = use()
			default:
				if m.Step != stepLoad && m.Step != stepPing {
					return
				}
			}
			if err != nil {
				answer.Error = err.Error()
			}
			last = answer
			_ = g.Send(answer.bytes()) // fails with the engine only
		}
	})
}

func openKey(own *ecdh.PrivateKey, secret []byte, m keyMessage, node cluster.NodeID) ([]byte, error) {
	if own == nil {
		return nil, errors.New("the key exchange was not started")
	}
	a, err := sharedCipher(own, m.Public, secret, keyInfo)
	if err != nil {
		return nil, err
	}
	key, err := a.Open(nil, nil, m.Sealed[node], nil)
	if err != nil {
		return nil,
			errors.New("it does not have the sender's secret: " +
				"make the key file, its mode and the release of haobox the same on both")
	}
	return key, nil
}

// KeyHandover takes other members through a change of the key. It is not safe for concurrent use.
type KeyHandover struct {
	caller *Caller
	nodes  []cluster.Node
}

// HandKey gives a key to nodes, all of which must take it. They keep it beside the one in use, so nothing has
// changed yet. secret is this node's Secret. The caller closes the result.
func HandKey(ctx context.Context, e cluster.Engine, secret, key []byte, nodes []cluster.Node) (*KeyHandover, error) {
	caller, err := JoinGroup(ctx, e, KeyGroup)
	if err != nil {
		return nil, err
	}
	h := &KeyHandover{caller: caller, nodes: nodes}
	err = h.stage(ctx, secret, key)
	if err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

func (h *KeyHandover) stage(ctx context.Context, secret, key []byte) error {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	own, err := newEphemeralKey()
	if err != nil {
		return err
	}
	hellos, err := h.ask(ctx, keyMessage{Step: stepHello})
	if err != nil {
		return err
	}
	m := keyMessage{Step: stepStage, Public: own.PublicKey().Bytes(), Sealed: map[cluster.NodeID][]byte{}}
	for _, n := range h.nodes {
		a, err := sharedCipher(own, hellos[n.ID].Public, secret, keyInfo)
		if err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
		m.Sealed[n.ID] = a.Seal(nil, nil, key, nil)
	}
	_, err = h.ask(ctx, m)
	return err
}

// Use has the nodes put the key into place, and then tells them that corosync is about to load it. It goes on
// until ctx ends. After an error, only some nodes may have the new key file.
func (h *KeyHandover) Use(ctx context.Context) error {
	_, err := h.ask(ctx, keyMessage{Step: stepUse})
	if err == nil {
		_, err = h.ask(ctx, keyMessage{Step: stepLoad})
	}
	return err
}

// AwaitAll waits after the reload until all nodes answer with the new key, or ctx ends.
func (h *KeyHandover) AwaitAll(ctx context.Context) (err error) {
	for i := 0; i < pings && err == nil; i++ {
		_, err = h.ask(ctx, keyMessage{Step: stepPing})
	}
	return err
}

// Close leaves the group.
func (h *KeyHandover) Close() { h.caller.Close() }

// ask sends an order until every node has answered it. It fails if ctx ends before, or if a node reports an error.
func (h *KeyHandover) ask(ctx context.Context, m keyMessage) (map[cluster.NodeID]keyMessage, error) {
	m.Round = rand.Text()
	got := map[cluster.NodeID]keyMessage{}
	receive := func(ev cluster.Message) (isOrder bool) {
		a, ok := decodeKey(ev.Payload)
		ok = ok && a.Round == m.Round
		if ok && a.Answer {
			got[ev.From.Node] = a
		}
		return ok && !a.Answer
	}
	silent := func(n cluster.Node) bool { return !got[n.ID].Answer }
	for slices.ContainsFunc(h.nodes, silent) {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("node %s: %w", h.nodes[slices.IndexFunc(h.nodes, silent)].Name, ErrNoAnswer)
		}
		err := h.caller.Exchange(ctx, resendEvery, m.bytes(), receive, func() bool {
			return !slices.ContainsFunc(h.nodes, silent)
		})
		if err != nil && !errors.Is(err, ErrTimeUp) {
			return nil, err
		}
	}
	for _, n := range h.nodes {
		if why := got[n.ID].Error; why != "" {
			return nil, fmt.Errorf("node %s: %s", n.Name, why)
		}
	}
	return got, nil
}
