//go:build linux

package rgmanagerhost

import (
	"context"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

const (
	// refreshWait is how long the answer to a thaw or to "haobox cluster maintenance off" waits for the probes, so
	// that the next command of a script sees their result. Our choice: short, because fenced leaves maintenance mode
	// only afterwards.
	refreshWait = 5 * time.Second
	// previewWait is the same for "haobox plan maintenance off". It ends before the client gives up.
	previewWait = unixhttp.DefaultLimit - refreshWait
)

// awaitRefresh waits until no node is asked about a service, or for "" about any, but at most for limit.
func (m *machine) awaitRefresh(ctx context.Context, service string, limit time.Duration) {
	const pollInterval = 20 * time.Millisecond // our choice
	for range platform.Poll(ctx, m.d.Env.Clock, pollInterval, limit) {
		asking := make(chan bool, 1)
		ask := func() error { asking <- m.Core().Refreshing(service); return nil }
		if m.whenManaging(ctx, ask) != nil || !<-asking {
			return
		}
	}
}

// preview has the nodes say what runs, if a plan depends on that.
func (m *machine) preview(ctx context.Context, event string) error {
	if strings.TrimSpace(event) != "arm" {
		return nil
	}
	_, err := m.submit(ctx, state.Preview{}) // after a refusal, the plan says that it goes by the records
	m.awaitRefresh(ctx, "", previewWait)
	return err
}
