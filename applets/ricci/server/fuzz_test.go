package server

import (
	"crypto/tls"
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// FuzzListener lets a stranger send anything to ricci's port, inside TLS and instead of it.
func FuzzListener(f *testing.F) {
	f.Add(xmldoc.New("", ricci.Run("cluster", "get_cluster.conf").Element()).Bytes(), true)
	f.Add(append(xmldoc.New("", login("x")).Bytes(), xmldoc.New("", login("y")).Bytes()...), true)
	f.Add([]byte("\x16\x03\x01\x00\x04\x01\xff\xff\xff"), false)
	f.Add([]byte("<ricci/>"), false)
	f.Fuzz(func(t *testing.T, data []byte, inside bool) {
		synctest.Test(t, func(t *testing.T) {
			d := newDoor(t)
			conn := d.dial("192.0.2.1")
			defer conn.Close()
			if inside {
				secure := tls.Client(conn, as(stranger))
				check(t, secure.Handshake())
				conn = secure
			}
			go conn.Write(data)
			answer, _ := io.ReadAll(conn) // ricci's limits end it
			if text := string(answer); strings.Contains(text, `authenticated="true"`) ||
				strings.Contains(text, "<batch") {
				t.Errorf("a stranger gets %s", text)
			}
		})
	})
}
