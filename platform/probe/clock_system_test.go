//go:build linux && system

package probe_test

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/probe"
	"github.com/haobox/haobox/platform/testskip"
)

// TestClock asks this machine: its clock is as late as its clock.
func TestClock(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	self := netip.MustParseAddr("127.0.0.1")
	ahead, err := probe.Client{}.Clock(ctx, self)
	if errors.Is(err, fs.ErrPermission) {
		testskip.Kernel(t, "raw sockets", err.Error())
	}
	if err != nil || ahead.Abs() > time.Minute {
		t.Errorf("ahead of itself by %v, %v", ahead, err)
	}
	if err := (probe.Client{}).Ping(ctx, self); err != nil {
		t.Error(err)
	}
	if _, err := (probe.Client{}).Clock(ctx, netip.IPv6Loopback()); err == nil {
		t.Error("ICMPv6 tells the time")
	}
	if _, err := (probe.Client{}).Synchronised(); err != nil {
		t.Error(err)
	}
}
