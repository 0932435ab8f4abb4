//go:build linux && system

package systemd_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestRealSystemd starts and stops units of a real systemd. It sets the
// process's bus, so it is not parallel.
func TestRealSystemd(t *testing.T) {
	systemdtest.Need(t)
	m := systemdtest.Start(t, systemdtest.Options{Files: map[string]string{
		"/etc/systemd/system/good.service": "[Service]\nExecStart=/bin/sleep infinity\n",
		"/etc/systemd/system/bad.service":  "[Service]\nType=oneshot\nExecStart=/bin/false\n",
	}})
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", m.Bus())
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	active := func(want string) {
		t.Helper()
		out, _ := m.Command("systemctl", "is-active", "good.service").CombinedOutput()
		if got := strings.TrimSpace(string(out)); got != want {
			t.Errorf("good.service is %q, want %q", got, want)
		}
		if u, err := (systemd.Manager{}).Describe(ctx, "good.service"); err != nil || u[0].Load != "loaded" ||
			u[0].Active != want {
			t.Errorf("Describe: %+v, want %s: %v", u, want, err)
		}
	}
	active("inactive")
	if err := (systemd.Manager{}).Start(ctx, "good.service"); err != nil {
		t.Error(err)
	}
	active("active")
	if err := (systemd.Manager{}).Reload(ctx, "good.service"); err != nil {
		t.Error(err)
	}
	active("active")
	if err := (systemd.Manager{}).Stop(ctx, "good.service"); err != nil {
		t.Error(err)
	}
	active("inactive")
	if err := (systemd.Manager{}).Start(ctx,
		"bad.service"); err == nil || !strings.Contains(err.Error(), `the job ended as "failed"`) {
		t.Errorf("a unit that fails: %v", err)
	}
	if err := (systemd.Manager{}).Start(ctx, "missing.service"); err == nil {
		t.Error("a unit that does not exist was started")
	}
	for unit, want := range map[string]string{
		"bad.service": "loaded failed", "missing.service": "not-found inactive",
	} {
		if u, err := (systemd.Manager{}).Describe(ctx, unit); err != nil || u[0].Load+" "+u[0].Active != want {
			t.Errorf("%s is %+v, want %s: %v", unit, u, want, err)
		}
	}
}
