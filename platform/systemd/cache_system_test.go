//go:build linux && system

package systemd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestCache changes a real systemd behind the back of a cache, which must then say what a new question says. It sets
// the process's bus, so it is not parallel.
func TestCache(t *testing.T) {
	systemdtest.Need(t)
	const service = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=basic.target\n"
	marker := markerName("app.service")
	m := systemdtest.Start(t, systemdtest.Options{Files: map[string]string{
		"/etc/systemd/system/app.service":           service,
		"/etc/systemd/system/idle.service":          service,
		"/etc/systemd/system/part.service":          "[Unit]\nPartOf=app.service\n" + service,
		"/etc/systemd/system/idle.service.d/z.conf": "[Service]\nNice=1\n",
		"/etc/systemd/system/late.service":          "[Unit]\nPartOf=app.service\n" + service,
		"/etc/systemd/system/some.slice":            "[Slice]\n",
		"/etc/systemd/system/keep.target":           "[Unit]\nAfter=" + marker + "\n",
		"/opt/linked.service":                       service,
	}})
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", m.Bus())
	ctx := t.Context()
	run := func(script string) {
		t.Helper()
		const prelude = `cd /etc/systemd/system; export SYSTEMCTL_SKIP_SYSV=1; unset DBUS_SYSTEM_BUS_ADDRESS
			await() { until "$@"; do sleep 0.05; done; }; `
		out, err := m.Command("timeout", "120", "sh", "-ec", prelude+script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
	}
	newCache := func() *Cache {
		c := NewCache()
		c.files.root = m.Path("/")
		t.Cleanup(c.Close)
		return c
	}
	// Neither may profit from what the other has noticed.
	checks, surveys := newCache(), newCache()
	survey := surveys.NewSurvey()
	names := []string{"app.service", "idle.service", "new.service", "linked.service", "some.slice"}
	// ask asks each only once, and returns how their answers differ from the truth.
	ask := func() string {
		t.Helper()
		survey.Renew()
		checked, err1 := checks.Check(ctx, names...)
		surveyed, err2 := survey.Describe(ctx, names...)
		want, err3 := Manager{}.Describe(ctx, names...)
		if err1 != nil || err2 != nil || err3 != nil {
			t.Fatal(err1, err2, err3)
		}
		if want[0].Up() {
			checked[0].Parts = want[0].Parts // They may be old in the check of a unit that works.
		}
		diff := cmp.Diff(want, checked)
		for i := range want {
			want[i].Invocation, want[i].Marker, want[i].Failure = "", "", ""
		}
		return diff + cmp.Diff(want, surveyed)
	}
	// taint changes what is remembered of the first two units, so that an answer from memory differs from the truth.
	taint := func() {
		for _, c := range []*Cache{checks, surveys} {
			for _, name := range names[:2] {
				r := c.known[name]
				r.Source = "remembered"
				c.known[name] = r
			}
		}
	}
	step := func(what, script string) {
		t.Helper()
		run(script)
		if diff := ask(); diff != "" {
			t.Fatalf("after %s (-want +got):\n%s", what, diff)
		}
	}
	mark := func() {
		t.Helper()
		if err := checks.Mark(ctx, "app.service"); err != nil {
			t.Fatal(err)
		}
		step("a mark", ":")
	}

	step("nothing", "systemctl link /opt/linked.service; mkdir timers.target.wants")
	step("a start", "systemctl start app")
	step("a restart without a marker", "systemctl restart app")
	mark()

	taint()
	survey.Renew()
	checked, _ := checks.Check(ctx, names[0])
	surveyed, _ := survey.Describe(ctx, names[:2]...)
	for _, u := range slices.Concat(checked, surveyed) {
		if u.Source != "remembered" {
			t.Errorf("%s was described again, although nothing has happened", u.Name)
		}
	}
	checks.forgotAt, surveys.forgotAt = time.Now().Add(-keepDescriptions), time.Now().Add(-keepDescriptions)
	step("a long time", ":")

	step("a restart", "systemctl restart app")
	step("a restart of the marker", "systemctl restart "+marker)
	step("a stop of the marker", "systemctl stop "+marker)
	mark()
	step("a reference to the marker", "systemctl start keep.target")
	step("a stop of a marker that stays loaded", "systemctl stop "+marker)
	mark()
	step("the start of a part", "systemctl start part")
	step("a crash", "systemctl kill -s KILL app; await systemctl -q is-failed app")
	step("the start of a part of a failed unit", "systemctl start late")
	step("another start", "systemctl start app")
	step("a slice, which is not listed", "systemctl start some.slice")
	run("systemctl start idle")
	if _, err := surveys.Check(ctx, "idle.service"); err != nil {
		t.Fatal(err)
	}
	step("a run between two surveys", "systemctl stop idle")

	step("enable", "systemctl enable --no-reload idle")
	step("disable", "systemctl disable --no-reload idle")
	step("enable with a reload", "systemctl enable idle")
	step("disable with a reload", "systemctl disable idle")
	step("a link by hand", "ln -s ../idle.service timers.target.wants/")
	step("an edit", "echo '[Service]\nUser=daemon' >>idle.service")
	step("the removal of a folder", "rm -r idle.service.d")
	step("a new folder", "mkdir idle.service.d")
	step("a drop-in", "echo '[Service]\nUser=bin' >idle.service.d/a.conf")
	step("systemctl edit", "echo '[Service]\nUser=sys' >/opt/text; "+
		"SYSTEMD_EDITOR='cp /opt/text' script -qec 'systemctl edit idle' /dev/null </dev/null")
	step("an update as by dpkg", "sed s/infinity/1d/ idle.service >/opt/new; mv /opt/new idle.service")
	step("a mask", "mv idle.service /opt; ln -s /dev/null idle.service")
	step("a removal", "rm idle.service")
	step("an installation", "install -D -m 644 app.service /usr/local/lib/systemd/system/new.service")
	step("a move of its folder", "mv /usr/local/lib/systemd/system /opt/away")
	step("the return of the folder", "mv /opt/away /usr/local/lib/systemd/system")
	step("an edit of a linked unit", "echo '[Service]\nUser=bin' >>/opt/linked.service")
	step("a link to a missing file", "ln -sf /opt/late/idle.service idle.service")
	step("the arrival of that file", "install -D -m 644 app.service /opt/late/idle.service")
	step("a linked drop-in", "mkdir new.service.d; touch /opt/b.conf; ln -s /opt/b.conf new.service.d/")
	step("an edit of it", "echo '[Service]\nUser=bin' >/opt/b.conf")
	for _, verb := range []string{"daemon-reload", "daemon-reexec"} {
		step("an edit of a running unit", fmt.Sprintf("echo '[Service]\nEnvironment=A=%s' >>app.service", verb))
		taint()
		step(verb, "systemctl "+verb+"; await busctl status "+busName+" >/dev/null")
	}

	// A systemd that does not answer confirms nothing.
	if err := syscall.Kill(m.PID, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	run("await grep -q '^State:.T' /proc/1/status")
	survey.Renew()
	type describer func(context.Context, ...string) ([]platform.Unit, error)
	for _, describe := range []describer{checks.Check, survey.Describe} {
		brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		_, err := describe(brief, "app.service")
		cancel()
		if !platform.Unknown(err) || !strings.Contains(err.Error(), "app.service") {
			t.Errorf("while systemd hangs: %v", err)
		}
	}
	if err := syscall.Kill(m.PID, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	step("a hang", ":")

	run("systemctl restart dbus; systemctl stop app; await busctl status " + busName + " >/dev/null")
	platformtest.Eventually(t, "the end of the old connections", func() error {
		if checks.queries.Connected() || surveys.queries.Connected() {
			return errors.New("one is still open")
		}
		return nil
	})
	step("a restart of the bus", ":")
}

// TestCache_FolderHangs puts a file system that never answers into the search path. systemd itself does not see it.
func TestCache_FolderHangs(t *testing.T) {
	systemdtest.Need(t)
	m := systemdtest.Start(t, systemdtest.Options{})
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", m.Bus())
	c := NewCache()
	c.files.root = t.TempDir()
	defer c.Close()

	device, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	repair := sync.OnceFunc(func() {
		_ = syscall.Unmount(c.files.root, syscall.MNT_DETACH)
		syscall.Close(device) // That ends all waits.
	})
	defer repair()
	options := fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", device)
	if err := syscall.Mount("silent", c.files.root, "fuse", 0, options); err != nil {
		t.Fatal(err)
	}

	// check reports whether the answer has come from memory.
	check := func() (remembered bool) {
		t.Helper()
		var units []platform.Unit
		var err error
		var ended atomic.Bool
		go func() {
			defer ended.Store(true)
			units, err = c.Check(t.Context(), "basic.target")
		}()
		platformtest.Eventually(t, "the end of the check", func() error {
			if !ended.Load() {
				return errors.New("it waits for the disk")
			}
			return nil
		})
		if err != nil || !units[0].Up() {
			t.Fatal(units, err)
		}
		r := c.known["basic.target"]
		r.Source = "remembered"
		c.known["basic.target"] = r
		return units[0].Source == r.Source
	}
	if first, second := check(), check(); first || second {
		t.Error("a description is remembered, although nothing is watched")
	}
	repair()
	platformtest.Eventually(t, "an answer from memory", func() error {
		if !check() {
			return errors.New("the unit is described again")
		}
		return nil
	})
}
