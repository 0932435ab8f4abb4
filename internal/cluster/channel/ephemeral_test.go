//go:build linux

package channel

import (
	"bytes"
	"crypto/rand"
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
	platformtest.InFIPSMode(t, "TestTell", "TestTell_Stranger", "TestHandKey")
}
