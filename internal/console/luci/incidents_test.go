//go:build linux

package luci

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/daemon/health"
)

// TestFailover_LossIsNeverGreen looks at a role that is healthy in every other respect.
func TestFailover_LossIsNeverGreen(t *testing.T) {
	t.Parallel()
	for _, lossless := range []bool{true, false} {
		role := health.ServiceRow{Name: "web", Level: api.LevelGood, State: "started", Node: "a",
			Failover: &health.Failover{Lossless: lossless, Text: "word"}}
		s := &snapshot{conf: config.Decode(must(config.Parse("", []byte(sample("c", "a", "b"))))), contact: &peer{},
			status: &status.Status{Page: health.Page{
				Services: []health.ServiceRow{role}, Nodes: []health.Node{{Name: "a", State: "online"}}}}}
		s.summarize("c")
		state := s.serviceState("web")
		got := []bool{s.failoverNotices(role)[0].Level == good, state.Note != "", state.Warning == "",
			len(s.planNotices(api.Plan{Promise: &whatif.Answer{Survivors: []string{"b"}}})) == 1}
		if slices.Contains(got, !lossless) {
			t.Errorf("lossless is %t, and these look harmless: %v", lossless, got)
		}
	}
}
