//go:build linux

package daemon

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestNodeAlerts: a receiver gets each cause and its end once, although each step is a new process.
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
	for _, step := range []struct {
		// kind is "" when the node has started.
		kind api.ProblemKind
		want []string
	}{
		{health.KindStaysOut, []string{"/a problem-began n1 c: n1 cannot start: why; how"}},
		{health.KindStaysOut, nil},
		{"", []string{"/a problem-ended n1 c: resolved: n1 cannot start: why"}},
		{"", nil},
		{health.KindNoQuorum, []string{"/a quorum-lost n1 c: n1 cannot start: why; how"}},
		{"", []string{"/a quorum-regained n1 c: resolved: n1 cannot start: why"}},
	} {
		a := NewNodeAlerts(t.Context(), env, func(text string) { t.Error(text) })
		if step.kind == "" {
			a.Resolve(conf)
		}
		for i := 0; i < 2 && step.kind != ""; i++ {
			a.Raise(conf, "n1", string(step.kind), func() api.Problem {
				return api.Problem{Kind: step.kind, Text: "why", Remedy: "how"}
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
