//go:build linux

package channel

import (
	"bytes"
	"crypto/ecdh"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/platformtest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// TestEphemeralKeys: both sides get the same cipher, by X25519 if one of them does not know the field P256.
func TestEphemeralKeys(t *testing.T) {
	t.Parallel()
	asker := must(newEphemeralKeys())
	p256, x25519 := asker.offer()
	for curve, public := range map[ecdh.Curve][]byte{
		ecdh.P256(): choose(p256, x25519), ecdh.X25519(): choose(nil, x25519),
	} {
		own := must(answerKey(public))
		sealed := must(asker.cipher(own.PublicKey().Bytes(), nil, "")).Seal(nil, nil, []byte("text"), nil)
		_, err := must(sharedCipher(own, public, nil, "")).Open(nil, nil, sealed, nil)
		if err != nil || own.Curve() != curve {
			t.Errorf("%v, want %v: %v", own.Curve(), curve, err)
		}
	}
}

func TestHandKey(t *testing.T) {
	t.Parallel()
	b := newBus(t, keyed(t, "", 0), fiveNodes(t, "S3CRET"))
	secret, key, staged := []byte(rand.Text()), []byte(rand.Text()), make(chan []byte, 1)
	stop := must(ListenForKeys(b.open(3), func() []byte { return secret },
		func(key []byte) error { staged <- key; return nil }, nil, nil))
	defer stop()
	must(HandKey(t.Context(), b.open(1), secret, key, []cluster.Node{{ID: 3, Name: "n3"}})).Close()
	if got := <-staged; !bytes.Equal(got, key) {
		t.Errorf("n3 has got the key %q, want %q", got, key)
	}
}

func TestFIPS(t *testing.T) {
	if !platformtest.InFIPSMode(t, "TestTell", "TestTell_Stranger", "TestHandKey") {
		return
	}
	old := make([]byte, x25519Size)
	_, asking := must(newEphemeralKeys()).cipher(old, nil, "")
	_, answering := answerKey(choose(nil, old))
	if !errors.Is(asking, errOldCurve) || !errors.Is(answering, errOldCurve) {
		t.Errorf("with a key of X25519: %v, and %v", asking, answering)
	}
}
