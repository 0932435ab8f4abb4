//go:build linux

package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestNodeAlerts: a receiver gets each cause and its end once, although each step is a new process. A boot
// repeats the cause, and does not lose its end.
func TestNodeAlerts(t *testing.T) {
	t.Parallel()
	received := make(chan string, 16)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var n alert.Notification
		_ = json.NewDecoder(r.Body).Decode(&n)
		received <- fmt.Sprint(r.URL.Path, " ", n.Kind, " ", n.Object, " ", n.Text)
	}))
	defer s.Close()
	doc, err := config.Parse("c", fmt.Appendf(nil, `<cluster name="c" config_version="1"><logging>`+
		`<alert name="a" url="%s/a"/><alert name="b" url="%[1]s/b" events="fence-*"/></logging></cluster>`, s.URL))
	if err != nil {
		t.Fatal(err)
	}
	env, conf := platformtest.NewEnv(t).Env, config.Decode(doc)
	const reboot = "reboot"
	for i, step := range []struct {
		// kind is "" when the node has started.
		kind finding.Kind
		want []string
	}{
		{statuspage.KindStaysOut, []string{"/a problem-began n1 c: n1 cannot start: why; how"}},
		{statuspage.KindStaysOut, nil},
		{reboot, nil},
		{statuspage.KindStaysOut, []string{"/a problem-began n1 c: n1 cannot start: why; how"}},
		{reboot, nil},
		{"", []string{"/a problem-ended n1 c: resolved: n1 cannot start: why"}},
		{"", nil},
		{statuspage.KindNoQuorum, []string{"/a quorum-lost n1 c: n1 cannot start: why; how"}},
		{"", []string{"/a quorum-regained n1 c: resolved: n1 cannot start: why"}},
	} {
		if step.kind == reboot {
			bootAgain(t, env, fmt.Sprint(i))
			continue
		}
		a := NewNodeAlerts(t.Context(), env, func(text string) { t.Error(text) })
		if step.kind == "" {
			a.Resolve(conf)
		}
		for i := 0; i < 2 && step.kind != ""; i++ {
			a.Raise(conf, "n1", string(step.kind), func() finding.Finding {
				return finding.Finding{Kind: step.kind, Text: "why", Remedy: "how"}
			})
		}
		a.sending.Wait()
		a.Close()
		var got []string
		for len(received) > 0 {
			got = append(got, <-received)
		}
		if diff := cmp.Diff(step.want, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", step.kind, diff)
		}
	}
}

// bootAgain empties /run, and gives the machine another boot ID.
func bootAgain(t *testing.T, env platform.Env, id string) {
	t.Helper()
	err := errors.Join(os.RemoveAll(env.FS.Path("/run")), env.FS.MkdirAll("/proc/sys/kernel/random", 0o755),
		env.FS.WriteFile("/proc/sys/kernel/random/boot_id", []byte(id), 0o644),
		env.FS.WriteFile("/proc/uptime", []byte("1.00 1.00"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

// TestNodeAlerts_LateReceiver: a receiver that comes up after all attempts still learns of a problem that lasts.
func TestNodeAlerts_LateReceiver(t *testing.T) {
	t.Parallel()
	var up atomic.Bool
	var attempts atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		attempts.Add(1)
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer s.Close()
	doc, err := config.Parse("c", fmt.Appendf(nil,
		`<cluster name="c" config_version="1"><logging><alert name="a" url="%s"/></logging></cluster>`, s.URL))
	if err != nil {
		t.Fatal(err)
	}
	env, conf := platformtest.NewEnv(t), config.Decode(doc)
	a, all := NewNodeAlerts(t.Context(), env.Env, func(string) {}), int64(alert.Attempts(conf.Alerts()[0]))
	defer a.Close()
	for i, step := range []struct {
		after time.Duration
		up    bool
		want  int64
	}{{0, false, all}, {0, false, 0}, {resendFirst, false, all}, {resendFirst, true, 0}, {resendFirst, true, 1},
		{resendMax, true, 0}} {
		env.Clock.Advance(step.after)
		up.Store(step.up)
		a.Raise(conf, "n1", "cause", func() finding.Finding {
			return finding.Finding{Kind: statuspage.KindStaysOut, Text: "why"}
		})
		a.sending.Wait()
		if got := attempts.Swap(0); got != step.want {
			t.Errorf("step %d: %d attempts, want %d", i, got, step.want)
		}
	}
}
