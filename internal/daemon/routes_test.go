//go:build linux

package daemon

import (
	"context"
	"errors"
	"net/http"
	"os"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestRoute_WhileStarting checks that a route which is still to come is never reported as missing. Clients would take
// the daemon for an older release, and skip a preflight.
func TestRoute_WhileStarting(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	row := func(route string) api.Row {
		return api.Signal{Route: route}.Handle(func(context.Context) error { return nil })
	}
	proceed, addLate, ended := make(chan struct{}), make(chan func(), 1), make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		cfg := Config{Name: "fenced", Signals: make(chan os.Signal), Foreground: true}
		ended <- Run(ctx, env.Env, cfg, func(ctx context.Context, d *Daemon) error {
			select {
			case <-proceed:
			case <-ctx.Done():
			}
			d.Handle(row("GET /v1/early"))
			done := d.DeferRoutes()
			addLate <- func() { d.Handle(row("GET /v1/late")); done() }
			return nil
		})
	}()
	t.Cleanup(func() { cancel(); <-ended })
	client := api.NewClient(env.FS)
	expect := func(when, path string, want int) {
		t.Helper()
		err, got := client.Raw(api.Fenced).Do(ctx, "GET", path, nil, nil), http.StatusOK
		if refusal, refused := errors.AsType[*unixhttp.Error](err); refused {
			got = refusal.Status
		} else if err != nil {
			t.Fatalf("%s %s: %v", path, when, err)
		}
		if got != want {
			t.Errorf("%s %s has the status %d, want %d: %v", path, when, got, want, err)
		}
	}

	platformtest.Eventually(t, "the log of a daemon that is starting", func() error {
		_, err := api.GetDump(api.Fenced).Call(ctx, client)
		return err
	})
	expect("while the start function hangs", "/v1/early", http.StatusServiceUnavailable)
	close(proceed)
	add := <-addLate
	expect("after the start function", "/v1/early", http.StatusOK)
	expect("while it is deferred", "/v1/late", http.StatusServiceUnavailable)
	add()
	expect("after it was added", "/v1/late", http.StatusOK)
	platformtest.Eventually(t, "the status 404 for a route that does not exist", func() error {
		err := client.Raw(api.Fenced).Do(ctx, "GET", "/v1/never", nil, nil)
		if refusal, refused := errors.AsType[*unixhttp.Error](err); refused && refusal.Status == http.StatusNotFound {
			return nil
		}
		return errors.Join(errors.New("the answer is another one"), err)
	})
}
