//go:build linux

package rgmanagerhost

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/platformtest"
)

// metricsPort serves a page of one sample. scrape is what Prometheus does.
func metricsPort(t *testing.T) (address string, scrape func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	everybody := func(netip.Addr) bool { return true }
	go serveMetricsPort(t.Context(), l, everybody, func(context.Context) (*unixhttp.Metrics, error) {
		page := new(unixhttp.Metrics)
		page.Family("up", "It is.").Sample(1)
		return page, nil
	})
	return l.Addr().String(), func() {
		var page []byte
		c := unixhttp.Client{Dial: func(context.Context) (net.Conn, error) {
			return net.Dial("tcp", l.Addr().String())
		}}
		if err := c.Do(t.Context(), http.MethodGet, "/metrics", nil,
			&page); err != nil || !strings.Contains(string(page), "up 1") {
			t.Errorf("Prometheus gets %q, %v", page, err)
		}
	}
}

const metricsRequest = "GET /metrics HTTP/1.1\r\nHost: h\r\n"

func TestMetricsPort_Strangers(t *testing.T) {
	t.Parallel()
	address, scrape := metricsPort(t)
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	says := []string{"", "", metricsRequest, metricsRequest + "Content-Length: 9\r\n\r\n"}
	platformtest.Strangers(t, func() (net.Conn, error) { return d.Dial("tcp", address) }, says, scrape)
}

// TestSharedPage: a flood of requests is next to no work for the daemons.
func TestSharedPage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var drawn atomic.Int64
		s := &sharedPage{turn: make(chan struct{}, 1), render: func(context.Context) (*unixhttp.Metrics, error) {
			drawn.Add(1)
			return nil, nil
		}}
		var all sync.WaitGroup
		for range 1000 {
			all.Go(func() { _, _ = s.get(t.Context(), t.Context()) })
			time.Sleep(metricsPause / 100)
		}
		all.Wait()
		if drawn.Load() < 10 || drawn.Load() > 12 {
			t.Errorf("%d pages in ten pauses", drawn.Load())
		}
	})
}

// FuzzMetricsPort sends anything.
func FuzzMetricsPort(f *testing.F) {
	f.Add([]byte(metricsRequest + "\r\nPOST /metrics HTTP/1.0\r\n\r\n"))
	f.Add([]byte(metricsRequest + "Transfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		address, scrape := metricsPort(t)
		platformtest.Feed(t, platformtest.Dial(t, "tcp", address), data)
		scrape()
	})
}
