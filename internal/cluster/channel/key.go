//go:build linux

package channel

import (
	"context"
	"crypto/ecdh"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/cluster"
)

// KeyGroup is where members get a new key for corosync. What corosync sends may
// be plain text or encrypted with a public key, so the key is encrypted for each
// member (X25519, mixed with the cluster's Secret): who lacks that neither learns a key nor sets one.
const KeyGroup = "haobox:key"

// keyInfo is the info of HKDF for the exchange of a key.
const keyInfo = "haobox key"

// keyStep is what a message of KeyGroup asks for; an answer repeats it.
type keyStep string

const (
	stepHello keyStep = "hello" // answered with a public key
	stepStage keyStep = "stage" // keep the key
	stepUse   keyStep = "use"   // put it into place, for the reload that follows
)

// keyMessage is an order or an answer in KeyGroup.
type keyMessage struct {
	Format int     `json:"format"`
	Step   keyStep `json:"step"`
	Answer bool    `json:"answer,omitempty"`
	Public []byte  `json:"public,omitempty"`
	// Sealed has the key for each node that said hello.
	Sealed map[cluster.NodeID][]byte `json:"sealed,omitempty"`
	Error  string                    `json:"error,omitempty"`
}

func (m keyMessage) bytes() []byte {
	m.Format = format
	b, _ := json.Marshal(m) // cannot fail: numbers, strings and bytes
	return b
}

func decodeKey(b []byte) (m keyMessage, ok bool) {
	if len(b) > 1<<20 || json.Unmarshal(b, &m) != nil || m.Format != format {
		return keyMessage{}, false
	}
	return m, true
}

// ListenForKeys lets "haobox key" of another member change the key of this node,
// until stop is called or the engine is gone. changing is called on all members,
// also on that of "haobox key", just before the key changes. fenced does it.
// secret returns this node's Secret.
func ListenForKeys(e cluster.Engine, secret func() []byte, stage func(key []byte) error, use func() error,
	changing func()) (stop func(), err error) {
	var own *ecdh.PrivateKey
	return ServeGroup(e, KeyGroup, func(ev cluster.Message) Job {
		m, ok := decodeKey(ev.Payload)
		if !ok || m.Answer {
			return nil
		}
		if m.Step == stepUse {
			changing()
		}
		return func(g cluster.Group) {
			answer := keyMessage{Step: m.Step, Answer: true}
			var err error
			switch m.Step {
			case stepHello:
				own, err = ecdh.X25519().GenerateKey(rand.Reader)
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
				return
			}
			if err != nil {
				answer.Error = err.Error()
			}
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

// HandKey gives a key to nodes, all of which must take it, and has them put it
// into place. After an error before that, nothing has changed. secret is this node's Secret.
func HandKey(ctx context.Context, e cluster.Engine, secret, key []byte, nodes []cluster.Node) error {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	caller, err := JoinGroup(ctx, e, KeyGroup)
	if err != nil {
		return err
	}
	defer caller.Close()
	// all sends an order and returns the answer of each node.
	all := func(m keyMessage) (map[cluster.NodeID]keyMessage, error) {
		if err := caller.Send(m.bytes()); err != nil {
			return nil, err
		}
		return collect(ctx, caller.events, m, nodes)
	}
	hellos, err := all(keyMessage{Step: stepHello})
	if err != nil {
		return err
	}
	own, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	m := keyMessage{Step: stepStage, Public: own.PublicKey().Bytes(), Sealed: map[cluster.NodeID][]byte{}}
	for _, n := range nodes {
		a, err := sharedCipher(own, hellos[n.ID].Public, secret, keyInfo)
		if err != nil {
			return fmt.Errorf("node %s: %w", n.Name, err)
		}
		m.Sealed[n.ID] = a.Seal(nil, nil, key, nil)
	}
	if _, err := all(m); err != nil {
		return err
	}
	_, err = all(keyMessage{Step: stepUse})
	return err
}

// collect waits for every node's answer to m. It fails if one is missing or reports an error.
func collect(
	ctx context.Context, events <-chan cluster.Event, m keyMessage, nodes []cluster.Node,
) (map[cluster.NodeID]keyMessage, error) {
	got := map[cluster.NodeID]keyMessage{}
	for len(got) < len(nodes) {
		select {
		case <-ctx.Done():
			for _, n := range nodes {
				if _, has := got[n.ID]; !has {
					return nil, fmt.Errorf("node %s does not answer: fenced must run there, of this release of haobox",
						n.Name)
				}
			}
		case ev := <-events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return nil, ev.Err
			case cluster.Message:
				if a, ok := decodeKey(ev.Payload); ok && a.Answer && a.Step == m.Step {
					got[ev.From.Node] = a
				}
			}
		}
	}
	for _, n := range nodes {
		if why := got[n.ID].Error; why != "" {
			return nil, fmt.Errorf("node %s: %s", n.Name, why)
		}
	}
	return got, nil
}
