//go:build linux

package luci

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/statuspage"
)

// TestOverview_PromisesNoMoreThanItKnows looks at three nodes, with "web" on the third.
func TestOverview_PromisesNoMoreThanItKnows(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		change func(*snapshot)
		want   []string
	}{
		{"healthy", func(s *snapshot) { s.status.CanLose = []string{"a", "b"} },
			[]string{"Can lose a or b.", "Running on c", "!bad"}},
		{"a is not proven", func(s *snapshot) { s.status.Nodes[1].Proven, s.status.Nodes[0].CannotLose = true, "X" },
			[]string{"Cannot lose a: X.", "Fencing 1 of 3"}},
		{"it does not serve", func(s *snapshot) {
			s.status.Services[0].Health = statuspage.Serving{State: "failing", Text: "status 503"}
		}, []string{"!Running on", "Not serving on c", "status 503", "Services running 0 of 1"}},
		{"the owner has failed", func(s *snapshot) {
			s.status.Votes, s.status.Nodes[2] = 2, statuspage.Node{Name: "c", State: "offline", Fencing: "victim"}
			s.status.Services[0] = statuspage.ServiceRow{
				Name: "web", State: "recovering", Node: "c", Waits: "waits", Remedy: "do X",
			}
		}, []string{"!Can lose", "c is not fenced yet", "Last seen on c", "waits; do X", "Services running 0 of 1"}},
	} {
		doc := must(config.Parse("", []byte(sample("c", "a", "b", "c"))))
		s := &snapshot{conf: config.Decode(doc), contact: &peer{},
			status: &status.Status{Votes: 3, Quorum: 2, Page: statuspage.Page{
				Quorate: true, Complete: true,
				Services: []statuspage.ServiceRow{{Name: "web", State: "started", Node: "c"}},
				Nodes: []statuspage.Node{{Name: "a", State: "online"}, {Name: "b", State: "online"},
					{Name: "c", State: "online"}}}}}
		tt.change(s)
		s.summarize("c")
		if got := fmt.Sprint(s.tiles(), s.failoverNotice(), s.serviceState("web")); !holds(got, tt.want) {
			t.Errorf("%s: want %q in %s", tt.name, tt.want, got)
		}
	}
}
