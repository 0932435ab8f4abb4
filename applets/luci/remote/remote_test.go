package remote_test

import (
	"crypto/sha256"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haobox/haobox/applets/luci/remote"
)

// TestServer_TrustsNoStranger talks to a server that is not luci. The tests of luci have the real one.
func TestServer_TrustsNoStranger(t *testing.T) {
	t.Parallel()
	var requests atomic.Int64
	stranger := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	stranger.Config.ErrorLog = log.New(io.Discard, "", 0)
	stranger.StartTLS()
	defer stranger.Close()
	raw := stranger.Certificate().Raw
	fingerprint := fmt.Sprintf("%x", sha256.Sum256(raw))
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
	for _, row := range []struct {
		options  remote.Options
		want     string
		requests int64
	}{
		{remote.Options{URL: stranger.URL}, "--fingerprint " + fingerprint, 0},
		{remote.Options{URL: stranger.URL, Fingerprint: strings.Repeat("0", 64)}, "no token was sent", 0},
		{remote.Options{URL: stranger.URL, Fingerprint: fingerprint[:62]}, "64 digits", 0},
		{remote.Options{URL: stranger.URL, CA: []byte{}}, "no certificate", 0},
		{remote.Options{URL: strings.Replace(stranger.URL, "127.0.0.1", "localhost", 1), CA: ca}, "no token was sent",
			0},
		{remote.Options{URL: strings.Replace(stranger.URL, "https", "http", 1)}, "must look like", 0},
		{remote.Options{URL: strings.Replace(stranger.URL, "//", "//ann:hush@", 1)}, "must look like", 0},
		{remote.Options{URL: stranger.URL, Fingerprint: fingerprint}, "HTTP 307", 1},
		{remote.Options{URL: strings.TrimPrefix(stranger.URL, "https://"), CA: ca}, "HTTP 307", 1},
	} {
		row.options.Token = "token-hush"
		c, err := remote.New(row.options)
		if err == nil {
			err = c.Open(t.Context())
			c.Close()
		}
		got, n := fmt.Sprint(err), requests.Swap(0)
		if !strings.Contains(got, row.want) || strings.Contains(got, "hush") || n != row.requests {
			t.Errorf("%s: %d requests and %q; want %d and %q", row.options.URL, n, got, row.requests, row.want)
		}
	}
}
