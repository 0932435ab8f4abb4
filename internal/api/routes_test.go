package api_test

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

// routeFolders says which daemons serve the routes that a folder registers.
var routeFolders = map[string][]api.Daemon{
	"internal/daemon":                 {api.RGManager, api.Fenced, api.Qdiskd, api.Agents},
	"applets/rgmanager/rgmanagerhost": {api.RGManager},
	"applets/fenced/fencedhost":       {api.Fenced},
	"applets/qdiskd/qdiskdhost":       {api.Qdiskd},
}

// anyDaemon is the argument of the methods that take a Daemon.
const anyDaemon api.Daemon = "any"

// TestClient_Routes checks that each route of each daemon has a method, and each method a route.
func TestClient_Routes(t *testing.T) {
	t.Parallel()
	called := calledRoutes(t)
	unserved := maps.Clone(called)
	for folder, daemons := range routeFolders {
		for _, pattern := range registeredRoutes(t, folder) {
			found := false
			for _, d := range append(daemons, anyDaemon) {
				found = found || called[route{d, pattern}] != ""
				delete(unserved, route{d, pattern})
			}
			if !found {
				t.Errorf("the route %s of %s has no method", pattern, folder)
			}
		}
	}
	for r, method := range unserved {
		t.Errorf("%s calls %s of %s, which has no such route", method, r.pattern, r.daemon)
	}
}

type route struct {
	daemon  api.Daemon
	pattern string
}

// registeredRoutes returns the patterns that the source of a folder gives to HandleFunc.
func registeredRoutes(t *testing.T, folder string) (patterns []string) {
	t.Helper()
	call := regexp.MustCompile(`(?m)^\s*[\w.]+\.HandleFunc\(\s*"([A-Z]+ /v\d/[^"]+)"`)
	files, _ := filepath.Glob("../../" + folder + "/*.go") // the pattern is well-formed
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range call.FindAllStringSubmatch(string(text), -1) {
			patterns = append(patterns, match[1])
		}
	}
	return patterns
}

// calledRoutes calls each method with zero values, and returns the names of the methods by their routes.
func calledRoutes(t *testing.T) map[route]string {
	called := map[route]string{}
	for method := range reflect.TypeFor[api.Client]().Methods() {
		if slices.Contains([]string{"WithLimit", "Raw", "SetMaintenance"}, method.Name) {
			continue
		}
		var routes []route
		client := listening(func(r route) string {
			routes = append(routes, r)
			return ""
		})
		args := []reflect.Value{reflect.ValueOf(client), reflect.ValueOf(t.Context())}
		for i := len(args); i < method.Type.NumIn(); i++ {
			arg := reflect.Zero(method.Type.In(i))
			if arg.Type() == reflect.TypeFor[api.Daemon]() {
				arg = reflect.ValueOf(anyDaemon)
			}
			args = append(args, arg)
		}
		method.Func.Call(args)
		if len(routes) != 1 {
			t.Fatalf("%s calls %v, not one route", method.Name, routes)
		}
		called[routes[0]] = method.Name
	}
	return called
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
