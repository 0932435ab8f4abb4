//go:build linux

package rgmanagerhost

import (
	"context"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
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

// awaitRefresh waits until the probes for a service have ended, but at most for limit. With the service "", it waits
// for those of all services. It also returns if the daemon cannot be asked.
func (h *daemonHost) awaitRefresh(ctx context.Context, service string, limit time.Duration) {
	const pollInterval = 20 * time.Millisecond // our choice
	for range platform.Poll(ctx, h.d.Env.Clock, pollInterval, limit) {
		// ask runs in the daemon's event loop, so its result comes back through a channel.
		probing := make(chan bool, 1)
		ask := func() error { probing <- h.Core().Refreshing(service); return nil }
		if h.whenManaging(ctx, ask) != nil || !<-probing {
			return
		}
	}
}

// preview runs a preview and waits for it, if "haobox plan" needs one to predict the event.
func (h *daemonHost) preview(ctx context.Context, event string) error {
	// "arm" is the event for the end of maintenance mode.
	if strings.TrimSpace(event) != "arm" {
		return nil
	}
	// A refusal is in the reply, and not in err. It is ignored: the plan then says that it relies on the records
	// alone.
	_, err := h.submit(ctx, state.Preview{})
	h.awaitRefresh(ctx, "", previewWait)
	return err
}
