//go:build linux

// This file serves rgmanager's Prometheus metrics on a TCP port. Anybody may connect there, so it bounds both the
// connections (package gate) and the work that they cause.

package rgmanagerhost

import (
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// These limits are our choice.
const (
	// metricsLimit bounds each of reading a request, making the page, and writing the answer. The server's
	// WriteTimeout covers the last two.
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
	// turn is a lock for the fields below. It is a channel, so that a client that has gone can stop waiting.
	turn             chan struct{}
	beganAt, endedAt time.Time
	page             *unixhttp.Metrics
	err              error
}

// get returns a page that was begun after the call. clientCtx bounds only the wait for the lock. The page is made
// under serverCtx, because other clients need it even if this one has gone.
func (s *sharedPage) get(serverCtx, clientCtx context.Context) (*unixhttp.Metrics, error) {
	asked := time.Now()
	select {
	case s.turn <- struct{}{}:
	case <-clientCtx.Done():
		return nil, clientCtx.Err()
	}
	defer func() { <-s.turn }()
	if s.beganAt.Before(asked) {
		time.Sleep(time.Until(s.endedAt.Add(metricsPause)))
		ctx, cancel := context.WithTimeout(serverCtx, metricsLimit)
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
		client, _ := netip.ParseAddrPort(r.RemoteAddr) // After an error it is invalid, and so in no allowed network.
		if !allows(client.Addr()) {
			w.Header().Set("Connection", "close")
			http.Error(w, client.Addr().String()+" may not read the metrics", http.StatusForbidden)
			return
		}
		// Every connection comes from room.Listener, and so has this type.
		conn := r.Context().Value(connKey{}).(*gate.Conn)
		conn.Stranger(gate.Address(r.RemoteAddr)) // It counts as talking now, so silent ones cannot displace it.
		page, err := shared.get(ctx, conn.Context())
		if err != nil {
			unixhttp.Fail(w, http.StatusServiceUnavailable, err)
			return
		}
		page.Reply(w)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+config.MetricsPath, serve)
	s := &http.Server{
		Handler: mux, ReadTimeout: metricsLimit, WriteTimeout: 2 * metricsLimit, IdleTimeout: metricsIdle,
		MaxHeaderBytes: metricsHeader,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
		ErrorLog: log.New(io.Discard, "", 0), // Unknown clients must not be able to fill the log.
	}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	err := s.Serve(room.Listener(l))
	if ctx.Err() != nil { // The error only says that the server was closed.
		return nil
	}
	return err
}
