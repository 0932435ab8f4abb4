package libvirt

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/agentproto"
)

// TestSwitchOff_NoPermit: without a permit, no order goes out.
func TestSwitchOff_NoPermit(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"running", "saved image"} {
		g, w := newGuest(host)
		g.awaitPermit = func(context.Context) *agentproto.FaultError { return &agentproto.FaultError{} }
		if _, err := g.switchOff(t.Context(), time.Hour); err == nil || len(w.orders) > 0 {
			t.Errorf("%s: %v after %q", host, err, w.orders)
		}
	}
}

// TestSwitchOff_SlowPermit: the limit counts the time of the hosts before and after a permit, but not the wait for it.
func TestSwitchOff_SlowPermit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for lookTime, want := range map[time.Duration]error{time.Second: nil, 2 * time.Minute: errNoAnswer} {
			g, w := newGuest("running>running>destroyed")
			w.lookTime = lookTime
			g.awaitPermit = func(context.Context) *agentproto.FaultError {
				time.Sleep(time.Hour)
				return nil
			}
			if _, err := g.switchOff(t.Context(), 3*time.Minute); !errors.Is(err, want) {
				t.Errorf("with looks of %v: %v, want %v", lookTime, err, want)
			}
		}
	})
}

// TestSwitchOff_OffNeedsNoPermit: a guest that has ended is reported as off, whatever fenced would say.
func TestSwitchOff_OffNeedsNoPermit(t *testing.T) {
	t.Parallel()
	g, _ := newGuest("destroyed")
	g.awaitPermit = func(context.Context) *agentproto.FaultError { return &agentproto.FaultError{} }
	if changed, err := g.switchOff(t.Context(), time.Hour); changed || err != nil {
		t.Errorf("got %t, %v", changed, err)
	}
}
