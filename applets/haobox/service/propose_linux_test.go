package service

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// lateClock calls start when the first attempt is over.
type lateClock struct {
	platform.Clock
	start func()
}

func (c lateClock) Sleep(ctx context.Context, d time.Duration) error {
	c.start()
	return c.Clock.Sleep(ctx, d)
}

// A server that has opened its port, and accepts connections only later, gets a check of its page.
func TestBestCheckOnceServing(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	health := api.ServiceHealth{Ports: []uint16{netip.MustParseAddrPort(server.Listener.Addr().String()).Port()}}
	clock := lateClock{platformtest.NewEnv(t).Clock, sync.OnceFunc(server.Start)}
	got := bestCheckOnceServing(t.Context(), clock, "127.0.0.1", health, time.Hour)
	if !strings.HasPrefix(got.URL, "http:") {
		t.Errorf("got %q, want a page", got.URL)
	}
}
