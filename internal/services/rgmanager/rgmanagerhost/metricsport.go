//go:build linux

package rgmanagerhost

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// These limits are for the TCP address of the metrics, where anybody may be a client. They are ours.
const (
	// metricsLimit bounds reading a request and writing its answer.
	metricsLimit = 10 * time.Second
	// metricsIdle outlasts Prometheus's default interval of a minute.
	metricsIdle = 90 * time.Second
	// metricsPause is between two pages. It bounds the work for rgmanager, fenced and qdiskd.
	metricsPause = 100 * time.Millisecond
	// metricsHeader bounds a request's header in bytes.
	metricsHeader = 8 << 10
)

// metricsPlaces limits the connections, so that file descriptors are left for the services even if the process may
// have only 1,024. Silent connections have not been answered yet, talking ones have, and heavy ones have transferred
// much data.
var metricsPlaces = gate.Places{Silent: 256, Talking: 128, Heavy: 16}

// sharedPage makes one page for all clients that wait.
type sharedPage struct {
	render func(context.Context) (*unixhttp.Metrics, error)
	// turn guards the rest.
	turn             chan struct{}
	beganAt, endedAt time.Time
	page             *unixhttp.Metrics
	err              error
}

// get returns a page that was begun after the call. server ends when the server does, and ctx when
// the client has gone.
func (s *sharedPage) get(server, ctx context.Context) (*unixhttp.Metrics, error) {
	asked := time.Now()
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-s.turn }()
	if s.beganAt.Before(asked) {
		time.Sleep(time.Until(s.endedAt.Add(metricsPause)))
		ctx, cancel := context.WithTimeout(server, metricsLimit)
		defer cancel()
		s.beganAt = time.Now()
		s.page, s.err = s.render(ctx)
		s.endedAt = time.Now()
	}
	return s.page, s.err
}

// serveMetricsPort serves the metrics on l until ctx ends.
func serveMetricsPort(
	ctx context.Context, l net.Listener, allows func(netip.Addr) bool,
	page func(context.Context) (*unixhttp.Metrics, error),
) error {
	type connKey struct{}
	room, shared := &gate.Room{Places: metricsPlaces}, &sharedPage{render: page, turn: make(chan struct{}, 1)}
	serve := func(w http.ResponseWriter, r *http.Request) {
		client, _ := netip.ParseAddrPort(r.RemoteAddr) // No network has the zero address.
		if !allows(client.Addr()) {
			w.Header().Set("Connection", "close")
			http.Error(w, client.Addr().String()+" may not read the metrics", http.StatusForbidden)
			return
		}
		conn := r.Context().Value(connKey{}).(*gate.Conn)
		conn.Stranger(gate.Address(r.RemoteAddr)) // It counts as talking now, so silent ones cannot displace it.
		page, err := shared.get(ctx, conn.Context())
		replyMetrics(w, page, err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+config.MetricsPath, serve)
	s := &http.Server{
		Handler: mux, ReadTimeout: metricsLimit, WriteTimeout: 2 * metricsLimit, IdleTimeout: metricsIdle,
		MaxHeaderBytes: metricsHeader,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
		ErrorLog: log.New(io.Discard, "", 0), // strangers write no lines
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(room.Listener(l)); ctx.Err() == nil {
		return err
	}
	return nil
}

func replyMetrics(w http.ResponseWriter, page *unixhttp.Metrics, err error) {
	if err != nil {
		unixhttp.Fail(w, http.StatusServiceUnavailable, err)
		return
	}
	page.Reply(w)
}
