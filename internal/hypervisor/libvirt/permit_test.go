package libvirt

import (
	"context"
	"testing"

	"github.com/haobox/haobox/internal/fencing/agentproto"
)

// TestSwitchOff_NoPermit: without a permit, no order goes out.
func TestSwitchOff_NoPermit(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"running", "saved image"} {
		g, w := newGuest(host)
		g.awaitPermit = func(context.Context) *agentproto.FaultError { return &agentproto.FaultError{} }
		if _, err := g.switchOff(t.Context()); err == nil || len(w.orders) > 0 {
			t.Errorf("%s: %v after %q", host, err, w.orders)
		}
	}
}
