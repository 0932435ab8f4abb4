//go:build linux

package fencedhost

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestPower_SparesTheDevice(t *testing.T) {
	t.Parallel()
	clock, cache := platformtest.NewClock(), powerCache{nodes: map[string]powerEntry{}}
	for i, step := range []struct {
		after        time.Duration
		device, want api.Power
	}{
		{0, api.PowerOn, api.PowerOn},
		{0, api.PowerOff, api.PowerOn},
		{powerPause, api.PowerUnknown, api.PowerUnknown},
		{powerPause, api.PowerOff, api.PowerUnknown},
		{powerMemory, api.PowerOff, api.PowerOff},
	} {
		clock.Advance(step.after)
		if got := cache.get(clock, "n2", func(string) api.Power { return step.device }); got != step.want {
			t.Errorf("step %d: got %q, want %q", i, got, step.want)
		}
	}
}

func TestPower_SlowDevice(t *testing.T) {
	t.Parallel()
	for age, want := range map[time.Duration]api.Power{powerPause: api.PowerOff, powerMemory: api.PowerPending} {
		clock := platformtest.NewClock()
		running := powerEntry{api.PowerOff, clock.Now(), clock.Now().Add(-age), make(chan struct{})}
		cache := powerCache{nodes: map[string]powerEntry{"n2": running}}
		clock.Advance(powerPatience)
		if got := cache.get(clock, "n2", nil); got != want {
			t.Errorf("after an answer that is %v old: got %q, want %q", age, got, want)
		}
	}
}
