//go:build linux

package riccihost

import (
	"io"
	"net"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
)

// TestUseSockets: the socket of systemd stays open, but serves only the address of --listen.
func TestUseSockets(t *testing.T) {
	t.Parallel()
	var held []net.Listener
	addresses := []string{nodetest.Address(), nodetest.Address()}
	for _, a := range addresses {
		l, err := net.Listen("tcp", a+":0")
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, l)
	}
	l, err := useSockets(t.Context(), Options{Address: addresses[1]}, held)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, "served")
			conn.Close()
		}
	}()
	for i, want := range []string{"", "served"} {
		conn, err := net.Dial("tcp", held[i].Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := io.ReadAll(conn); string(got) != want {
			t.Errorf("at %s: %q, want %q", held[i].Addr(), got, want)
		}
		conn.Close()
	}
}
