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

// While a service is frozen or maintenance mode is on, people may start and stop it by hand. Afterwards all nodes
// probe for it, and its record is corrected: that is a "refresh". A "preview" runs the same probes during maintenance
// mode, and corrects nothing. This file lets a request wait for either.

const (
	// refreshWait is how long the answer to a thaw or to "haobox cluster maintenance off" waits for the probes, so
	// that the next command of a script sees their result. Our choice: short, because fenced leaves maintenance mode
	// only afterwards.
	refreshWait = 5 * time.Second
	// previewWait is the same for "haobox plan maintenance off". It ends before the client gives up.
	previewWait = unixhttp.DefaultLimit - refreshWait
)

// awaitRefresh waits until no node is asked about a service, or for "" about any, but at most for limit.
func (h *daemonHost) awaitRefresh(ctx context.Context, service string, limit time.Duration) {
	const pollInterval = 20 * time.Millisecond // our choice
	for range platform.Poll(ctx, h.d.Env.Clock, pollInterval, limit) {
		asking := make(chan bool, 1)
		ask := func() error { asking <- h.Core().Refreshing(service); return nil }
		if h.whenManaging(ctx, ask) != nil || !<-asking {
			return
		}
	}
}

// preview has the nodes say what runs, if a plan depends on that.
func (h *daemonHost) preview(ctx context.Context, event string) error {
	// "arm" is the event for the end of maintenance mode.
	if strings.TrimSpace(event) != "arm" {
		return nil
	}
	_, err := h.submit(ctx, state.Preview{}) // after a refusal, the plan says that it goes by the records
	h.awaitRefresh(ctx, "", previewWait)
	return err
}
