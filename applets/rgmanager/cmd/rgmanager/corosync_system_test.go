//go:build linux && system

package rgmanager

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/rgmanagerhost"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// onCorosync puts the nodes on real daemons in namespaces.
func (l *lab) onCorosync(o corotest.Options) *corotest.Cluster {
	l.t.Helper()
	o.Nodes, o.Cluster = len(l.nodes), "lab"
	c := corotest.Start(l.t, o)
	self, err := os.Executable()
	if err != nil {
		l.t.Fatal(err)
	}
	for i, m := range l.nodes {
		m.start = func(args ...string) *exec.Cmd { return c.Nodes[i].Command(self, args...) }
		if !l.whole {
			continue
		}
		for _, d := range []string{"/etc/cluster", "/var/log/cluster"} {
			l.mkdir(d)
			l.mkdir(m.root + d)
		}
		l.inside(c.Nodes[i], "mkdir -p /run/haobox; for d in /etc/cluster /var/log/cluster /run/haobox; "+
			"do mount --bind %[1]s$d $d; done; mount --bind %[1]s /mnt", m.root)
	}
	for _, m := range l.nodes {
		m.run()
	}
	for _, m := range l.nodes {
		m.members(len(l.nodes))
	}
	return c
}

// inside runs a shell script in a node's namespaces.
func (l *lab) inside(n *corotest.Node, script string, args ...any) string {
	l.t.Helper()
	out, err := n.Command("sh", "-ec", fmt.Sprintf(script, args...)).CombinedOutput()
	if err != nil {
		l.t.Fatalf("node %d: %s: %v: %s", n.ID, fmt.Sprintf(script, args...), err, out)
	}
	return strings.TrimSpace(string(out))
}

// fenceDomain is a fenced on each node of a lab. The nodes have no fence devices, so it
// waits for a person's word.
type fenceDomain struct {
	l       *lab
	c       *corotest.Cluster
	binary  string
	daemons [3]*exec.Cmd
}

func (l *lab) fenceDomain(c *corotest.Cluster) *fenceDomain {
	f := &fenceDomain{l: l, c: c, binary: cmdtest.Build(l.t)}
	l.t.Cleanup(func() {
		for i := range l.nodes {
			f.kill(i)
			if l.t.Failed() {
				text, _ := os.ReadFile(l.nodes[i].root + "/var/log/cluster/fenced.log") // without one: nothing
				l.t.Logf("fenced on %s:\n%s", l.nodes[i].name, text)
			}
		}
	})
	for i := range l.nodes {
		f.start(i)
	}
	return f
}

func (f *fenceDomain) command(node int, args ...string) *exec.Cmd {
	cmd := f.c.Nodes[node].Command(f.binary, args...)
	cmd.Env = f.l.nodes[node].env
	return cmd
}

func (f *fenceDomain) start(node int) {
	f.l.t.Helper()
	f.daemons[node] = f.command(node, "fenced", "-D", "-q", "-c", "--join")
	if err := f.daemons[node].Start(); err != nil {
		f.l.t.Fatal(err)
	}
}

func (f *fenceDomain) kill(node int) {
	if cmd := f.daemons[node]; cmd != nil {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
		f.daemons[node] = nil
	}
}

// await runs a command on a node until it succeeds and prints the text.
func (f *fenceDomain) await(node int, text string, args ...string) {
	f.l.t.Helper()
	f.l.eventually(strings.Join(args, " "), func() error {
		out, err := f.command(node, args...).CombinedOutput()
		if err != nil || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), text) {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
}

const token = `<totem token="1000"/>`

// once fails the test if a service was started twice without a stop in between
// or an end of the node, which ends tells of.
func (l *lab) once(service string, ends map[int]string) {
	l.t.Helper()
	running := ""
	for i, e := range l.journal(service) {
		word, node, _ := strings.Cut(e, " ")
		if n, ok := ends[i]; ok && running == n {
			running = ""
		}
		switch {
		case word == "start" && running != "":
			l.t.Errorf("safety rule 3 is broken: %s was started on %s while it ran on %s: %v",
				service, node, running, l.journal(service))
			return
		case word == "start":
			running = node
		case running == node:
			running = ""
		}
	}
}

// TestCorosync lets a cluster of three go through what clusters go through.
func TestCorosync(t *testing.T) {
	corotest.Need(t)
	t.Parallel()
	const domain = `<failoverdomains><failoverdomain name="d" ordered="1" nofailback="1">` +
		`<failoverdomainnode name="n1" priority="1"/><failoverdomainnode name="n2" priority="2"/>` +
		`<failoverdomainnode name="n3" priority="3"/></failoverdomain></failoverdomains>`
	const service = `<service name="web" domain="d" recovery="restart"><script name="web" file="/web"/></service>`
	l := newLab(t, 3, token, domain+service, "web")
	c := l.onCorosync(corotest.Options{})
	n1, n2, n3 := l.nodes[0], l.nodes[1], l.nodes[2]
	n3.in("web", api.ServiceStarted, 1)
	ends := map[int]string{} // before which entry of the journal a node was off
	fenced := l.fenceDomain(c)
	// off is a person who says that n1 is off, which is not always true here. Its fenced
	// ends in any case: one that came back would be expelled before its rgmanager shows what it does.
	off := func() {
		ends[len(l.journal("web"))] = n1.name
		fenced.kill(0)
		fenced.await(1, "victim count 1", "fence_tool", "ls")
		l.eventually("fenced takes the word", func() error {
			env := platformtest.NewEnv(l.t)
			env.FS = host.NewFS(n2.root)
			return api.AckFenced.Call(t.Context(), api.NewClient(env.FS), api.Ack{Name: n1.name})
		})
	}
	home := func() {
		t.Helper()
		for i, m := range l.nodes {
			m.members(3)
			fenced.await(i, "wait state none members 1 2 3", "fence_tool", "ls")
		}
		if st, err := n1.status(); err != nil || st.Service("service:web").Owner != 1 {
			if a := n2.ask("relocate", "service:web", 1); a.Code != 0 || a.Owner != 1 {
				t.Fatalf("relocate web to n1: %+v, %v", a, err)
			}
		}
		n3.in("web", api.ServiceStarted, 1)
	}
	ok := true
	sub := func(name string, f func(t *testing.T)) {
		if ok {
			ok = t.Run(name, func(st *testing.T) {
				old := l.t
				l.t = st
				defer func() { l.t = old }()
				home()
				f(st)
				l.once("web", ends)
			})
		}
	}

	sub("rgmanager is killed and comes back", func(t *testing.T) {
		before, pid := l.journal("web"), n1.pid("web")
		n1.kill(syscall.SIGKILL)
		n2.members(2)
		n2.in("web", api.ServiceStarted, 1)
		n1.run()
		n1.members(3)
		n1.in("web", api.ServiceStarted, 1)
		if diff := cmp.Diff(before, l.journal("web")); diff != "" || n1.pid("web") != pid {
			t.Errorf("the service was touched (-want +got)\n%s", diff)
		}
	})

	sub("the node freezes and thaws", func(t *testing.T) {
		starts := len(l.journal("web"))
		c.Nodes[0].Freeze()
		n1.kill(syscall.SIGSTOP)
		c.Nodes[1].WaitMembers(2)
		n2.members(2)
		// Nobody touches its service: unknown is not off.
		n2.in("web", api.ServiceRecovering, 1)
		if a := n2.ask("relocate", "service:web", 2); a.Code != -13 {
			t.Errorf("relocate from a node that is not known to be off: %+v", a)
		}
		if j := l.journal("web"); len(j) != starts {
			t.Errorf("touched before n1 is off: %v", j[starts:])
		}
		off()
		n3.in("web", api.ServiceStarted, 2)
		// This one was not really off. It may stop, and nothing else.
		c.Nodes[0].Thaw()
		n1.kill(syscall.SIGCONT)
		n1.members(3)
		fenced.start(0)
		n1.in("web", api.ServiceStarted, 2)
		l.eventually("n1 stops what it does not own any more", func() error {
			if j := l.journal("web")[starts:]; !slices.Equal(j, []string{"start n2", "stop n1"}) {
				return errShort(j)
			}
			return nil
		})
		n2.members(3)
	})

	sub("rgmanager alone freezes and thaws", func(t *testing.T) {
		before := l.journal("web")
		n1.kill(syscall.SIGSTOP)
		n2.kill(syscall.SIGSTOP)
		n2.kill(syscall.SIGCONT)
		n1.kill(syscall.SIGCONT)
		for _, m := range l.nodes {
			m.members(3)
		}
		if diff := cmp.Diff(before, l.journal("web")); diff != "" {
			t.Errorf("the service was touched (-want +got)\n%s", diff)
		}
	})

	sub("the node crashes", func(t *testing.T) {
		starts := len(l.journal("web"))
		_ = syscall.Kill(n1.pid("web"), syscall.SIGKILL)
		n1.cmd.Process.Signal(syscall.SIGSTOP) // it is not to notice
		c.Nodes[0].Kill()
		n1.kill(syscall.SIGKILL)
		os.Remove(filepath.Join(n1.root, daemon.SavedServicesFile)) // gone with the machine
		n2.members(2)
		n2.in("web", api.ServiceRecovering, 1)
		off()
		n3.in("web", api.ServiceStarted, 2)
		if j := l.journal("web")[starts:]; !slices.Contains(j, "start n2") {
			t.Errorf("the journal has %v", j)
		}
		os.Remove(filepath.Join(l.shared, "web.n1.pid"))
		c.Nodes[0].Start()
		fenced.start(0)
		n1.run()
		n1.members(3)
		n1.in("web", api.ServiceStarted, 2)
	})

	sub("the node is cut off", func(t *testing.T) {
		starts := len(l.journal("web"))
		c.Nodes[0].Cut()
		// It loses quorum and stops by itself.
		n1.logged("#1: Quorum Dissolved")
		l.eventually("n1 stops its service", func() error {
			if j := l.journal("web")[starts:]; !slices.Equal(j, []string{"stop n1"}) {
				return errShort(j)
			}
			return nil
		})
		n2.members(2)
		n2.in("web", api.ServiceRecovering, 1) // n2 cannot know that it has stopped
		off()
		n3.in("web", api.ServiceStarted, 2)
		if a := n1.ask("enable", "service:web", 0); a.Code != -9 {
			t.Errorf("enable without quorum: %+v", a)
		}
		c.Nodes[0].Heal()
		fenced.start(0)
		n1.members(3)
		n1.in("web", api.ServiceStarted, 2)
		if j := l.journal("web")[starts:]; !slices.Equal(j, []string{"stop n1", "start n2"}) {
			t.Errorf("the journal has %v", j)
		}
	})

	sub("corosync dies under it", func(t *testing.T) {
		starts := len(l.journal("web"))
		c.Nodes[0].Kill()
		if err := n1.end(); err == nil {
			t.Error("rgmanager ended with status 0")
		}
		if j := l.journal("web")[starts:]; !slices.Equal(j, []string{"stop n1"}) {
			t.Errorf("the journal has %v", j)
		}
		n2.members(2)
		off()
		n3.in("web", api.ServiceStarted, 2)
		c.Nodes[0].Start()
		fenced.start(0)
		n1.run()
		n1.members(3)
	})

	sub("a stop fails, and fencing resolves it", func(t *testing.T) {
		l.write(filepath.Join(l.shared, "fail.stop"), "", 0o644)
		defer os.Remove(filepath.Join(l.shared, "fail.stop"))
		if a := n2.ask("relocate", "service:web", 2); a.Code == 0 {
			t.Errorf("relocate: %+v", a)
		}
		n3.in("web", api.ServiceFailed, 0)
		n1.logged("#12: RG service:web failed to stop; intervention required")
		if a := n2.ask("enable", "service:web", 0); a.Code != -1 {
			t.Errorf("enable of a failed service: %+v", a)
		}
		os.Remove(filepath.Join(l.shared, "fail.stop"))
		if a := n2.ask("disable", "service:web", 0); a.Code != 0 {
			t.Errorf("disable: %+v", a)
		}
		if a := n1.ask("enable", "service:web", 0); a.Code != 0 || a.Owner != 1 {
			t.Errorf("enable: %+v", a)
		}
	})

	sub("quorum is lost and a stop fails: the node reboots at once", func(t *testing.T) {
		l.write(filepath.Join(l.shared, "fail.stop"), "", 0o644)
		c.Nodes[0].Cut()
		if err := n1.end(); err == nil || n1exit(err) != rgmanagerhost.ExitHardDown {
			t.Errorf("rgmanager ended with %v", err)
		}
		text, err := os.ReadFile(filepath.Join(l.shared, "down"))
		if err != nil || !strings.HasPrefix(string(text), "n1 ") {
			t.Errorf("the node did not go down: %q, %v", text, err)
		}
		_ = syscall.Kill(n1.pid("web"), syscall.SIGKILL)
		os.Remove(filepath.Join(l.shared, "fail.stop"))
		os.Remove(filepath.Join(l.shared, "web.n1.pid"))
		os.Remove(filepath.Join(n1.root, daemon.SavedServicesFile))
		n2.members(2)
		off()
		n3.in("web", api.ServiceStarted, 2)
		c.Nodes[0].Heal()
		fenced.start(0)
		n1.run()
		n1.members(3)
	})

	sub("rolling restart", func(t *testing.T) {
		before := l.journal("web")
		for _, m := range l.nodes {
			m.kill(syscall.SIGKILL)
			m.run()
			m.members(3)
		}
		if diff := cmp.Diff(before, l.journal("web")); diff != "" {
			t.Errorf("killed and back, one after the other (-want +got)\n%s", diff)
		}
		for i, m := range l.nodes {
			m.kill(syscall.SIGTERM)
			if err := m.end(); err != nil {
				t.Errorf("%s: %v", m.name, err)
			}
			// In order: the others need no fencing.
			other := l.nodes[(i+1)%3]
			other.members(2)
			l.eventually("web is started elsewhere", func() error {
				st, err := other.status()
				if err != nil {
					return err
				}
				if g := st.Service("service:web"); g.State != api.ServiceStarted || g.Owner == cluster.NodeID(i+1) {
					return errShort{g.StateName}
				}
				return nil
			})
			m.run()
			m.members(3)
		}
	})
}
