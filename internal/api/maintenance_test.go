package api_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

type route struct {
	daemon  api.Daemon
	pattern string
}

// listening returns a client whose requests go to answer. That returns the body of the response, or "" to hang up.
func listening(answer func(route) string) api.Client {
	return api.Client{Dial: func(_ context.Context, d api.Daemon) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			defer far.Close()
			r, err := http.ReadRequest(bufio.NewReader(far))
			if err != nil {
				return
			}
			r.Body.Close() // reads it to its end
			if body := answer(route{d, r.Method + " " + r.URL.Path}); body != "" {
				fmt.Fprintf(far, "HTTP/1.0 200 OK\r\n\r\n%s", body)
			}
		}()
		return near, nil
	}}
}

// TestClient_MaintenanceInAdoption checks that fenced stays in maintenance mode if rgmanager does not end an adoption.
func TestClient_MaintenanceInAdoption(t *testing.T) {
	t.Parallel()
	for code, want := range map[api.Result][]api.Daemon{api.ResultOK: {api.RGManager, api.Fenced},
		api.ResultAgain: {api.RGManager}} {
		var got []api.Daemon
		_, err := listening(func(r route) string {
			if r != (route{r.daemon, "POST /v1/disarm"}) {
				if r.daemon == api.Fenced && code == api.ResultAgain {
					return "" // Then rgmanager tells of the adoption.
				}
				return `{"disarmed_until": "2200-01-01T00:00:00Z"}`
			}
			got = append(got, r.daemon)
			return fmt.Sprintf(`{"code": %d}`, code)
		}).SetMaintenance(t.Context(), api.Maintenance{})
		if diff := cmp.Diff(want, got); diff != "" || (err == nil) != (code == api.ResultOK) {
			t.Errorf("%v: %v (-want +got)\n%s", code, err, diff)
		}
	}
}

// TestClient_MaintenanceOrder checks that services are never recovered while fenced is in maintenance mode.
func TestClient_MaintenanceOrder(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		seconds int
		silent  api.Daemon
		want    []api.Daemon
	}{
		{"on", 60, "", []api.Daemon{api.RGManager, api.Fenced}},
		{"off", 0, "", []api.Daemon{api.Fenced, api.RGManager}},
		{"without rgmanager, fenced does not begin", 60, api.RGManager, []api.Daemon{api.RGManager}},
		{"without fenced, rgmanager ends it again", 60, api.Fenced,
			[]api.Daemon{api.RGManager, api.Fenced, api.RGManager}},
		{"without fenced, rgmanager still ends it", 0, api.Fenced, []api.Daemon{api.Fenced, api.RGManager}},
	} {
		var got []api.Daemon
		_, err := listening(func(r route) string {
			if r == (route{r.daemon, "POST /v1/disarm"}) {
				got = append(got, r.daemon)
			}
			if r.daemon == tc.silent {
				return ""
			}
			return "{}"
		}).SetMaintenance(t.Context(), api.Maintenance{Seconds: tc.seconds})
		if diff := cmp.Diff(tc.want, got); diff != "" || (err != nil) != (tc.silent != "") {
			t.Errorf("%s: %v (-want +got)\n%s", tc.name, err, diff)
		}
	}
}
