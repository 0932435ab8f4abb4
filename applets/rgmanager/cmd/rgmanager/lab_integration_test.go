//go:build linux && (integration || system)

package rgmanager

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/applets/rgmanager/rgmanagerhost"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// daemonVariable makes the test binary be rgmanager.
const daemonVariable = "RGMANAGER_TEST_DAEMON"

func TestMain(m *testing.M) {
	// Started by rgmanager: one of our agents as a child.
	if typ, ok := strings.CutSuffix(filepath.Base(os.Args[0]), ".sh"); ok {
		access, _ := resourceexec.AgentMachine(true)
		native := rgmanagerhost.NativeAgents(access)
		os.Exit(native[typ].Main(context.Background(), host.Env(), os.Args))
	}
	if os.Getenv(daemonVariable) == "1" {
		os.Exit(exit.Status(Run(context.Background(), host.Env(), os.Args), os.Stderr))
	}
	// Tests here wait for daemons more than they compute.
	flag.Parse()
	parallel := false
	flag.Visit(func(f *flag.Flag) { parallel = parallel || f.Name == "test.parallel" })
	if !parallel {
		if err := flag.Set("test.parallel", "5"); err != nil {
			panic(err)
		}
	}
	os.Exit(m.Run())
}

// sh runs a script, with args put into its text, to its good end, and returns
// what it printed.
func sh(t testing.TB, script string, args ...any) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", fmt.Sprintf(script, args...)).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// patience bounds each wait for something that must come on a busy machine.
const patience = time.Minute

// script is a service as a script: a process in the background, and a line in
// a journal that all nodes share for each start and stop. Files beside it make
// it fail: fail.start, fail.stop and hang.stop.
const script = `#!/bin/sh
S=%[1]s N=%[2]s G=%[3]s
export S # killServices finds by it what is left
P=$S/$G.$N.pid
case $1 in
start)
	[ -e $S/fail.start ] && exit 1
	setsid sleep 100000 >/dev/null 2>&1 </dev/null &
	echo $! >$P
	echo "$G start $N" >>$S/journal;; # last: who sees this line reads the file
stop)
	[ -e $S/hang.stop ] && exec sleep 100000
	[ -e $S/fail.stop ] && exit 1
	if [ -f $P ]; then
		kill $(cat $P) 2>/dev/null
		rm -f $P
		echo "$G stop $N" >>$S/journal
	fi;;
status) grep -q '^State:.[^Z]' /proc/$(cat $P)/status;;
esac
`

// lab is a cluster of rgmanagers that are processes.
type lab struct {
	t      testing.TB
	dir    string
	shared string
	nodes  []*labNode
	// whole: the nodes' root folder is that of this machine, as agents that
	// mount want it, with their own folders on the usual places, and root on
	// /mnt.
	whole bool
}

// labNode is a node of it.
type labNode struct {
	l     *lab
	name  string
	root  string
	env   []string
	start func(args ...string) *exec.Cmd
	cmd   *exec.Cmd
	done  chan error
}

// newLab makes the folders for nodes n1, n2, ...; conf is the content of
// <cluster> after the nodes, and services the names of script services that it
// has.
func newLab(t testing.TB, nodes int, extra, rm string, services ...string) *lab {
	t.Helper()
	platformtest.Contain()
	dir := platformtest.ShortDir(t)
	l := &lab{t: t, dir: dir, shared: filepath.Join(dir, "s")}
	t.Cleanup(l.killServices)
	l.mkdir(l.shared)
	for i := range nodes {
		m := &labNode{l: l, name: fmt.Sprintf("n%d", i+1)}
		m.root = filepath.Join(dir, m.name)
		l.mkdir(filepath.Join(m.root, "etc/cluster"))
		l.mkdir(filepath.Join(m.root, "run/haobox"))
		for _, s := range services {
			l.write(filepath.Join(m.root, s), fmt.Sprintf(script, l.shared, m.name, s), 0o755)
		}
		m.env = []string{daemonVariable + "=1", "HAOBOX_ROOT=" + m.root, "HAOBOX_NODE=" + m.name,
			"PATH=" + os.Getenv("PATH"),
			"GORACE=" + os.Getenv("GORACE"), // where "make test-race" collects reports
			rgmanagerhost.HardDownVariable + "=" + filepath.Join(m.root, "down")}
		l.write(filepath.Join(m.root, "down"), fmt.Sprintf("#!/bin/sh\necho \"%s $1\" >>%s/down\n", m.name, l.shared),
			0o755)
		l.nodes = append(l.nodes, m)
	}
	l.configure(1, extra, rm)
	t.Cleanup(func() {
		for _, m := range l.nodes {
			m.kill(syscall.SIGKILL)
			if t.Failed() {
				text, _ := os.ReadFile(filepath.Join(m.root, "stderr")) // without one: nothing
				t.Logf("log of %s:\n%s", m.name, text[max(0, len(text)-6000):])
			}
		}
	})
	return l
}

func (l *lab) mkdir(dir string) {
	l.t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) write(file, text string, mode os.FileMode) {
	l.t.Helper()
	if err := platformtest.WriteFile(file, text, mode); err != nil {
		l.t.Fatal(err)
	}
}

// machines makes the nodes whole. They still share the processes of this machine, also with
// other labs. So each spells its / by way of its own folder: that tells their control groups apart.
func (l *lab) machines() *lab {
	l.whole = true
	for _, m := range l.nodes {
		m.env = slices.DeleteFunc(m.env, func(s string) bool { return strings.HasPrefix(s, "HAOBOX_ROOT=") })
		m.env = append(m.env, "HAOBOX_ROOT="+m.root+strings.Repeat("/..", strings.Count(m.root, "/")))
	}
	return l
}

// configure writes cluster.conf on all nodes.
func (l *lab) configure(version int, extra, rm string) {
	l.t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "<cluster name=\"lab\" config_version=\"%d\">\n%s<clusternodes>\n", version, extra)
	for i, m := range l.nodes {
		fmt.Fprintf(&b, "<clusternode name=\"%s\" nodeid=\"%d\" votes=\"1\"/>\n", m.name, i+1)
	}
	fmt.Fprintf(&b, "</clusternodes>\n<rm>%s</rm>\n</cluster>\n", rm)
	for _, m := range l.nodes {
		l.write(filepath.Join(m.root, "etc/cluster/cluster.conf"), b.String(), 0o600)
	}
}

// local puts the nodes on the embedded engine.
func (l *lab) local() *lab {
	for _, m := range l.nodes {
		m.env = append(m.env, localnode.EngineVariable+"=local:"+filepath.Join(l.dir, "bus"))
		m.start = func(args ...string) *exec.Cmd { return exec.Command("/proc/self/exe", args...) }
	}
	return l
}

// killServices ends all that has the lab's folder in its arguments or its
// environment. A script that outlives its rgmanager may still start a process, and
// those that stay count as the service's in the next test of that name.
func (l *lab) killServices() {
	for range 100 {
		left := false
		all, _ := filepath.Glob("/proc/[0-9]*")
		for _, d := range all {
			text, _ := os.ReadFile(d + "/cmdline") // a process that has gone has none
			env, _ := os.ReadFile(d + "/environ")
			pid, err := strconv.Atoi(filepath.Base(d))
			if err == nil && pid != os.Getpid() && bytes.Contains(append(text, env...), []byte(l.dir+"/")) {
				left = true
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		if !left {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// run starts rgmanager.
func (m *labNode) run(args ...string) {
	m.l.t.Helper()
	m.cmd = m.start(append([]string{"-f", "-d"}, args...)...)
	m.cmd.Env = m.env
	out, err := os.OpenFile(filepath.Join(m.root, "stderr"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		m.l.t.Fatal(err)
	}
	defer out.Close()
	m.cmd.Stderr = out
	if err := m.cmd.Start(); err != nil {
		m.l.t.Fatal(err)
	}
	m.done = make(chan error, 1)
	go func(c *exec.Cmd, done chan error) { done <- c.Wait() }(m.cmd, m.done)
}

// kill sends a signal; SIGKILL is waited for.
func (m *labNode) kill(sig syscall.Signal) {
	if m.cmd == nil {
		return
	}
	_ = m.cmd.Process.Signal(sig) // it may be gone
	if sig == syscall.SIGKILL {
		<-m.done
		m.cmd = nil
	}
}

// end waits for the end of a daemon that was told to end.
func (m *labNode) end() error {
	m.l.t.Helper()
	select {
	case err := <-m.done:
		m.cmd = nil
		return err
	case <-time.After(patience):
		m.l.t.Fatalf("%s: rgmanager does not end", m.name)
	}
	return nil
}

func (m *labNode) client() api.Client {
	env := platformtest.NewEnv(m.l.t)
	env.FS = host.NewFS(m.root)
	return api.NewClient(env.FS).WithLimit(patience)
}

func (m *labNode) status() (st api.Status, err error) {
	answer, err := api.GetStatus.Call(m.l.t.Context(), m.client())
	if err != nil {
		return st, err
	}
	return *answer, nil
}

// ask makes a request and returns its code.
func (m *labNode) ask(action, service string, target cluster.NodeID) api.Answer {
	m.l.t.Helper()
	a, err := api.RequestService.Call(m.l.t.Context(), m.client(),
		api.Request{Service: service, Action: action, Target: target})
	if err != nil {
		m.l.t.Fatalf("%s: %s %s: %v", m.name, action, service, err)
	}
	return a
}

// eventually looks again and again until f gives no error.
func (l *lab) eventually(what string, f func() error) {
	l.t.Helper()
	platformtest.Eventually(l.t, what, f)
}

// in waits until a node sees a service in a state, on a node or on none.
func (m *labNode) in(service string, state api.ServiceState, owner cluster.NodeID) {
	m.l.t.Helper()
	m.l.eventually(fmt.Sprintf("%s sees %s %s on %d", m.name, service, state.String(), owner), func() error {
		st, err := m.status()
		if err != nil {
			return err
		}
		g := st.Service("service:" + service)
		if g == nil || g.State != state || g.Owner != owner {
			return fmt.Errorf("it is %+v", g)
		}
		return nil
	})
}

// members waits until a node sees that many rgmanagers.
func (m *labNode) members(want int) {
	m.l.t.Helper()
	m.l.eventually(fmt.Sprintf("%s sees %d rgmanagers", m.name, want), func() error {
		st, err := m.status()
		if err != nil {
			return err
		}
		n := 0
		for _, x := range st.Nodes {
			if x.RGManager {
				n++
			}
		}
		if n != want || !st.Quorate && want > 0 {
			return fmt.Errorf("it sees %d, quorate %v", n, st.Quorate)
		}
		return nil
	})
}

// journal are the starts and stops of a service so far.
func (l *lab) journal(service string) []string {
	text, _ := os.ReadFile(filepath.Join(l.shared, "journal"))
	var out []string
	for line := range strings.Lines(string(text)) {
		if s, ok := strings.CutPrefix(line, service+" "); ok {
			out = append(out, strings.TrimSpace(s))
		}
	}
	return out
}

// pid is the process of a service on a node.
func (m *labNode) pid(service string) int {
	m.l.t.Helper()
	text, err := os.ReadFile(filepath.Join(m.l.shared, service+"."+m.name+".pid"))
	if err != nil {
		m.l.t.Fatal(err)
	}
	pid := 0
	if _, err := fmt.Sscan(string(text), &pid); err != nil {
		m.l.t.Fatal(err)
	}
	return pid
}

// log is the log file's lines without time and name, and without those of the
// level debug that are not the original's.
func (m *labNode) log() []string {
	return m.file(filepath.Join(m.root, "var/log/cluster/rgmanager.log"))
}

func (m *labNode) file(name string) []string {
	text, _ := os.ReadFile(name) // none: no lines
	var out []string
	for line := range strings.Lines(string(text)) {
		if _, s, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " "+rgmanagerhost.Name+" "); ok {
			out = append(out, s)
		}
	}
	return out
}

// logged waits for a line.
func (m *labNode) logged(line string) {
	m.l.t.Helper()
	m.l.eventually(m.name+" logs "+line, func() error {
		if !slices.ContainsFunc(m.log(), func(s string) bool { return strings.Contains(s, line) }) {
			return errors.New("it does not")
		}
		return nil
	})
}

// page is an answer as it is.
func (m *labNode) page(path string) string {
	m.l.t.Helper()
	c := m.client().Raw(api.RGManager)
	conn, err := c.Dial(m.l.t.Context())
	if err != nil {
		m.l.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET %s HTTP/1.0\r\n\r\n", path)
	var b strings.Builder
	buf := make([]byte, 1<<16)
	for {
		n, err := conn.Read(buf)
		b.Write(buf[:n])
		if err != nil {
			return b.String()
		}
	}
}
