//go:build linux

package localbus

import (
	"bytes"
	"path/filepath"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// FuzzHub sends anything to the hub, which then must still take in a node.
func FuzzHub(f *testing.F) {
	var buf bytes.Buffer
	writeFrame(&buf, frameHeader{Kind: kindHello, Version: protocolVersion, Node: Node{ID: 2}}, nil)
	writeFrame(&buf, frameHeader{Kind: kindSend, Group: "g"}, []byte("body"))
	f.Add(buf.Bytes())
	f.Add([]byte("\x00\x00\x00\x02\x7f\x00\x00\x00{}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := platformtest.ShortDir(t)
		open(t, dir, 1)
		socket := filepath.Join(dir, socketName)
		platformtest.Private(t, socket)
		platformtest.Feed(t, platformtest.Dial(t, "unix", socket), data)
		open(t, dir, 77).join("h")
	})
}
