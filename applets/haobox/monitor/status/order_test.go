package status

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// TestTimeline_JoinBeforeFailback: ricci may see a node later than rgmanager moves a service back to it.
func TestTimeline_JoinBeforeFailback(t *testing.T) {
	t.Parallel()
	at := time.Date(2026, 1, 1, 12, 0, 0, int(254*time.Millisecond), time.UTC)
	joined := Mark{Time: at.Add(70 * time.Millisecond), Node: "b", Kind: Joined, Text: "b joined the cluster"}
	failback := api.Decision{
		Time: at, Service: "service:db", Node: "b", From: "started", To: "stopping", Cause: "node b can run it",
	}
	events := Timeline([]Mark{joined}, nil, []api.Decision{failback}, &config.Config{})
	if len(events) != 2 || events[0].Kind != Joined {
		t.Errorf("the join is not first: %+v", events)
	}
}
