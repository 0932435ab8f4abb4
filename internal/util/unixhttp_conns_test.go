package util_test

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/unixhttp"
)

// TestServe_IdleConnections: clients that open connections and send nothing do
// not keep others away, and most of them lose theirs.
func TestServe_IdleConnections(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/x", func(w http.ResponseWriter, _ *http.Request) { unixhttp.Reply(w, nil) })
	go func() { _ = unixhttp.Serve(t.Context(), l, mux) }()
	const many = 400
	conns := make([]net.Conn, many)
	for i := range conns {
		if conns[i], err = net.Dial("tcp", l.Addr().String()); err != nil {
			t.Fatal(err)
		}
		defer conns[i].Close()
	}
	c := &unixhttp.Client{Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", l.Addr().String())
	}}
	if err := c.Do(t.Context(), "GET", "/v1/x", nil, nil); err != nil {
		t.Errorf("a request beside %d idle connections: %v", many, err)
	}
	// The oldest ones were closed: reading ends.
	for _, x := range conns[:many/2] {
		_ = x.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := x.Read(make([]byte, 1)); err == nil {
			t.Fatal("an idle connection got an answer")
		} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
			t.Fatal("an idle connection is still open")
		}
	}
}
