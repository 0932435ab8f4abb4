//go:build linux && system

package rgmanager

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/corosync/corotest"
)

// must makes a request that has to succeed, and returns how long it took.
func (m *labNode) must(action, service string) time.Duration {
	m.l.t.Helper()
	began := time.Now()
	if a := m.ask(action, "service:"+service, 0); a.Code != 0 {
		m.l.t.Fatalf("%s %s: %+v", action, service, a)
	}
	return time.Since(began)
}

// TestParallel: file systems are mounted side by side, unless a symbolic link may lead
// from one into another.
func TestParallel(t *testing.T) {
	corotest.Need(t)
	t.Parallel()
	dir := t.TempDir()
	fs := func(name string) string {
		return fmt.Sprintf(`<fs name="%s" device="%[1]s" mountpoint="%s/%[1]s" fstype="tmpfs"/>`, name, dir)
	}
	l := newLab(t, 1, token, `<service name="plain" autostart="0">`+fs("a")+fs("b")+`</service>`+
		`<service name="linked" autostart="0">`+fs("outer")+fs("link/inner")+`</service>`).machines()
	// This mount(8) makes a and b wait for each other, and is slow for outer.
	l.write(dir+"/mount", `#!/bin/sh
cd `+dir+`
case $3 in
a|b) touch $3.began; timeout 40 sh -c 'until [ -e a.began -a -e b.began ]; do sleep 0.05; done' || exit 1;;
outer) sleep 1;;
esac
exec ./real "$@"
`, 0o755)
	sh(t, "cd %s; mkdir outer; ln -s outer link; cp $(command -v mount) real", dir)
	inside, n := l.onCorosync(corotest.Options{}).Nodes[0], l.nodes[0]
	l.inside(inside, "mount --bind %s/mount $(command -v mount)", dir)
	n.in("plain", api.ServiceDisabled, 0)
	n.must("enable", "plain")
	n.must("enable", "linked")
	l.inside(inside, "cd %s; for d in a b outer outer/inner; do mountpoint $d; done", dir)
	n.must("disable", "plain")
	n.must("disable", "linked")
	if mounts := l.inside(inside, "cat /proc/mounts"); strings.Contains(mounts, dir) {
		t.Errorf("still mounted:\n%s", mounts)
	}
}

func median(all []time.Duration) time.Duration {
	slices.Sort(all)
	return all[len(all)/2]
}

// BenchmarkFileSystems starts and stops a service with ten ext4 file systems on loop
// devices. A symbolic link in the mount points makes them run one by one.
func BenchmarkFileSystems(b *testing.B) {
	corotest.Need(b)
	for _, folder := range []string{"parallel", "sequential"} {
		b.Run(folder, func(b *testing.B) {
			dir, rm := b.TempDir(), ""
			sh(b, "cd %s; mkdir parallel; ln -s parallel sequential", dir)
			for i := range 10 {
				device := sh(b, "cd %s; truncate -s 16M %d; mkfs.ext4 -q %[2]d; losetup -f --show %[2]d", dir, i)
				b.Cleanup(func() { exec.Command("losetup", "-d", device).Run() })
				rm += fmt.Sprintf(`<fs name="f%d" device="%s" mountpoint="%s/%s/%[1]d" fstype="ext4"/>`, i,
					device, dir, folder)
			}
			l := newLab(b, 1, token, `<service name="data">`+rm+`</service>`).machines()
			l.onCorosync(corotest.Options{})
			n := l.nodes[0]
			n.in("data", api.ServiceStarted, 1)
			var stops, starts []time.Duration
			for b.Loop() {
				stops = append(stops, n.must("disable", "data"))
				starts = append(starts, n.must("enable", "data"))
			}
			b.ReportMetric(median(stops).Seconds(), "s/stop")
			b.ReportMetric(median(starts).Seconds(), "s/start")
		})
	}
}
