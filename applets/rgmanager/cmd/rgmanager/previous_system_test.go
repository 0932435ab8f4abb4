//go:build linux && system

package rgmanager

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/rgmanagerhost"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// TestPreviousReleases: two nodes are updated one after the other. While one has a
// release of tools/previous-releases and the other one this, requests work on both,
// also after stops that failed, and both nodes know the same of the services.
func TestPreviousReleases(t *testing.T) {
	t.Parallel()
	real(t)
	testskip.IfShort(t, "builds older releases")
	out, err := exec.Command("../../../../tools/previous-releases").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	releases := strings.Fields(string(out))
	if len(releases) == 0 {
		t.Fatal("tools/previous-releases names no release")
	}
	for _, release := range releases {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			old := buildOld(t, release)
			for _, first := range []int{0, 1} {
				t.Run(fmt.Sprintf("n%d first", first+1), func(t *testing.T) {
					t.Parallel()
					updateOneByOne(t, old, first)
				})
			}
		})
	}
}

// buildOld builds a commit from the git history.
func buildOld(t *testing.T, commit string) string {
	t.Helper()
	dir := platformtest.ShortDir(t)
	sh(t, `git -C ../../../.. archive %s | tar -x -C %s || { echo "the history lacks %[1]s: git fetch --unshallow"; `+
		`exit 1; }`, commit, dir)
	cmd := exec.Command("go", "build", "-trimpath", "-o", "haobox.old", ".")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "haobox.old")
}

// updateOneByOne begins with the program old on both nodes.
func updateOneByOne(t *testing.T, old string, first int) {
	const two = `<service name="web" recovery="restart"><script name="web" file="/web"/></service>` +
		`<service name="db"><script name="db" file="/db"/></service>`
	l := newLab(t, 2, `<cman two_node="1" expected_votes="1"/>`, two, "web", "db").local()
	current := l.nodes[0].start
	for _, m := range l.nodes {
		m.start = func(args ...string) *exec.Cmd {
			return exec.Command(old, append([]string{rgmanagerhost.Name}, args...)...)
		}
		m.run()
	}
	for _, m := range l.nodes {
		m.members(2)
	}
	for _, i := range []int{first, 1 - first} {
		m, o := l.nodes[i], l.nodes[1-i]
		if a := m.ask("relocate", "service:web", cluster.NodeID(2-i)); a.Code != 0 {
			t.Errorf("relocate away from %s: %+v", m.name, a)
		}
		if a := m.ask("relocate", "service:db", cluster.NodeID(2-i)); a.Code != 0 {
			t.Errorf("relocate away from %s: %+v", m.name, a)
		}
		m.kill(15)
		if err := m.end(); err != nil {
			t.Fatal(err)
		}
		m.start = current
		m.run()
		for _, x := range l.nodes {
			x.members(2)
		}
		l.troubles(m, o)
		l.troubles(o, m)
	}
	for _, m := range l.nodes {
		for _, line := range m.log() {
			if strings.Contains(line, "install the same haobox") || strings.Contains(line, "differ") {
				t.Errorf("%s: %s", m.name, line)
			}
		}
	}
}

// troubles makes stops on m fail, until somebody has ended the server by hand, and
// moves the service to o.
func (l *lab) troubles(m, o *labNode) {
	l.t.Helper()
	id := func(m *labNode) cluster.NodeID { return cluster.NodeID(m.name[1] - '0') }
	m.ask("relocate", "service:web", id(m))
	m.in("web", api.ServiceStarted, id(m))
	l.write(filepath.Join(l.shared, "fail.stop"), "", 0o600)
	for range 3 {
		m.ask("disable", "service:web", 0)
		o.ask("disable", "service:web", 0)
	}
	if err := os.Remove(filepath.Join(l.shared, "fail.stop")); err != nil {
		l.t.Fatal(err)
	}
	m.ask("disable", "service:web", 0)
	l.agree("after stops that failed")
	if a := o.ask("enable", "service:web", id(m)); a.Code != 0 {
		l.t.Errorf("enable on %s: %+v", m.name, a)
	}
	l.agree("after it was enabled")
	if a := m.ask("relocate", "service:web", id(o)); a.Code != 0 {
		l.t.Errorf("relocate to %s: %+v", o.name, a)
	}
	o.in("web", api.ServiceStarted, id(o))
	m.in("web", api.ServiceStarted, id(o))
	l.agree("after it was moved")
}

// agree waits until all nodes know the same of the services.
func (l *lab) agree(when string) {
	l.t.Helper()
	l.eventually("the nodes agree "+when, func() error {
		first := ""
		for _, m := range l.nodes {
			st, err := m.status()
			if err != nil {
				return err
			}
			all := ""
			for _, s := range st.Services {
				all += fmt.Sprintf("%s %s on %d\n", s.Name, s.State.String(), s.Owner)
			}
			if first == "" {
				first = all
			}
			if diff := cmp.Diff(first, all); diff != "" {
				return fmt.Errorf("(-%s +%s)\n%s", l.nodes[0].name, m.name, diff)
			}
		}
		return nil
	})
}
