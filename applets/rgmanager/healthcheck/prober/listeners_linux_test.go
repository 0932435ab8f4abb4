package prober

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/platform"
)

// listenAs returns a socket that a process of the resource script:web has too, on the node with some HAOBOX_ROOT.
func listenAs(t *testing.T, root, address string) net.Listener {
	l := must(net.Listen("tcp", address))
	file := must(l.(*net.TCPListener).File())
	defer file.Close()
	holder := exec.Command("sh", "-c", "echo; read line")
	holder.Env = []string{agents.InstanceVariable + "script:web", agents.RootVariable + "=" + root}
	holder.ExtraFiles = []*os.File{file}
	in, out := must(holder.StdinPipe()), must(holder.StdoutPipe())
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { in.Close(); holder.Wait(); l.Close() })
	must(out.Read(make([]byte, 1)))
	return l
}

// It is not parallel, because the child of another test would have the sockets for a moment.
func TestListeners(t *testing.T) {
	for name, table := range map[string]socketTable{"default": listSockets, "proc": procSockets} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			t.Setenv(agents.RootVariable, root)
			p, l := newProber(), listenAs(t, root, ":0")
			p.sockets = table
			listenAs(t, root, "127.0.0.1:0")
			listenAs(t, "/another/node", ":0")
			services := map[string][]Resource{"idle": {{Type: "script", Name: "idle"}}}
			if got := must(p.Listeners(t.Context(), services)); len(got) > 0 {
				t.Fatal(got)
			}
			services["web"] = []Resource{{Type: "script", Name: "web"}}
			scan := func(when string, waiting bool) {
				t.Helper()
				got := must(p.Listeners(t.Context(), services))
				want := map[string][]healthcheck.Listener{"web": {{At: addressOf(l), Waiting: waiting}}}
				if !reflect.DeepEqual(got, want) {
					t.Errorf("%s: got %+v, want %+v", when, got, want)
				}
			}
			connect := func() *net.TCPConn {
				queued := socketsAt(l, listening)[0].queued
				c := must(net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", addressOf(l).Port())))
				t.Cleanup(func() { c.Close() })
				for socketsAt(l, listening)[0].queued == queued {
					time.Sleep(time.Millisecond)
				}
				return c.(*net.TCPConn)
			}
			scan("at rest", false)
			first := connect()
			scan("a client has just come", false)
			scan("it waits", true)
			first.SetLinger(0)
			first.Close()
			scan("it has reset the connection", true)
			connect().Close()
			scan("another has given up", true)
			for range 3 {
				must(l.Accept()).Close()
				connect()
				connect()
				scan("the queue grows, but moves", false)
			}
			scan("it stands again", true)
		})
	}
}

func TestIdentity_Mark(t *testing.T) {
	t.Parallel()
	const (
		daemon  = "0::/system.slice/haobox-rgmanager.service"
		legacy  = "1:name=systemd:/system.slice/haobox-rgmanager.service"
		user    = "0::/user.slice/user-7.slice/user@7.service"
		webName = "/" + platform.GroupPrefix + "script:web"
	)
	process := func(cgroup, uid string) identity {
		files := map[string]string{
			"cgroup": cgroup + "\n", "status": "\nUid:\t" + uid, "environ": agents.InstanceVariable + "script:env",
			platform.SessionsDir + "/c1": "UID=7\nSCOPE=session-c1.scope\nSERVICE=su-l\n" +
				strings.TrimPrefix(platform.SessionLabel("script:su"), "XDG_SESSION_"),
		}
		return func(file string) string { return files[file] }
	}
	for _, c := range []struct {
		self, cgroup, uid string
		want              mark
	}{
		{daemon, daemon + webName, "7", mark{group: "script:web"}},
		{daemon, "0::/system.slice/system-db.slice/db@a.service/payload", "7", mark{unit: "db@a.service"}},
		{legacy, legacy, "7", mark{group: "script:env"}},
		{"0::/", "0::/", "0", mark{group: "script:env"}},
		{daemon, "0::/user.slice/user-7.slice/session-c1.scope", "7", mark{group: "script:su"}},
		// What another user can forge does not count.
		{"0::/", "0::/", "7", mark{}},
		{daemon, user + webName, "7", mark{unit: "user@7.service"}},
		{daemon, user + "/app.slice/db.service", "7", mark{unit: "user@7.service"}},
		{daemon, "0::/system.slice/cron.service", "7", mark{unit: "cron.service"}},
	} {
		if got := process(c.cgroup, c.uid).mark(process(c.self, "0")); got != c.want {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func BenchmarkListeners_10000(b *testing.B) {
	p, services := newProber(), map[string][]Resource{}
	for i := range 10000 {
		services[strconv.Itoa(i)] = []Resource{{Type: "script", Name: strconv.Itoa(i)}}
	}
	for b.Loop() {
		must(p.Listeners(b.Context(), services))
	}
}
