package service

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

func TestBestCheck(t *testing.T) {
	t.Parallel()
	serve := func(start func(*httptest.Server), status int) uint16 {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if status == 0 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
		}))
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		start(server)
		t.Cleanup(server.Close)
		return netip.MustParseAddrPort(server.Listener.Addr().String()).Port()
	}
	plain, secure := (*httptest.Server).Start, (*httptest.Server).StartTLS
	other, broken, empty := serve(plain, 0), serve(plain, 503), serve(plain, 404)
	for want, ports := range map[string][]uint16{ // The last port is the best.
		"--health http://:%d/":                                     {other, empty, serve(plain, 200)},
		"--health https://:%d/ --health-ca none":                   {serve(secure, 200)},
		"--health http://:%d/ --health-status " + withoutStartPage: {other, empty},
		"--health tcp://:%d":                                       {1, broken, other},
	} {
		want = fmt.Sprintf(want, ports[len(ports)-1])
		if got := bestCheck(t.Context(), "127.0.0.1", api.ServiceHealth{Ports: ports}).options(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
