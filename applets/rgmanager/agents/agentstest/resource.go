//go:build linux

// This file has helpers for system tests, which run real resource agents and servers inside private namespaces.

package agentstest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// These are the addresses of the service "web" that SetUpNode configures.
const (
	WebIP4 = "192.0.2.10"
	WebIP6 = "2001:db8::10"
)

// AddUser adds a user and its group, unless they exist. It mounts edited copies over the files in /etc, so only this
// test sees them. The copies are in the private folder /tmp/room, which SetUpNode provides.
func AddUser(t *testing.T, name string, id int) {
	t.Helper()
	for file, line := range map[string]string{
		"/etc/passwd": fmt.Sprintf("%s:x:%d:%[2]d::/:/usr/sbin/nologin\n", name, id),
		"/etc/group":  fmt.Sprintf("%s:x:%d:\n", name, id),
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains("\n"+string(text), "\n"+name+":") {
			copied := "/tmp/room/" + filepath.Base(file)
			Put(t, copied, string(text)+line)
			Run(t, "mount", "--bind", copied, file)
		}
	}
}

// SetUpNode makes what every server needs: addresses, empty run-time folders, and a
// cluster.conf whose service "web" has both addresses.
func SetUpNode(t *testing.T) {
	t.Helper()
	Private(t, "/etc/cluster", "/run/cluster", "/var/log/cluster", "/var/cache/cluster", "/tmp/room")
	Run(t, "chmod", "750", "/etc/cluster") // as the package makes it
	for _, line := range []string{
		"link set lo up", "link add eth9 type veth peer name eth8",
		"link set eth9 address 02:00:00:00:00:6d", "link set eth9 up", "link set eth8 up",
		"addr add " + WebIP4 + "/24 dev eth9", "-6 addr add " + WebIP6 + "/64 dev eth9 nodad",
	} {
		Run(t, "ip", strings.Fields(line)...)
	}
	Put(t, "/etc/cluster/cluster.conf", `<?xml version="1.0"?>
<cluster name="c" config_version="1"><rm>
<resources><ip address="`+WebIP4+`/24" sleeptime="0"/></resources>
<service name="web"><ip ref="`+WebIP4+`/24"><ip address="`+WebIP6+`/64"/></ip></service>
<service name="bare"/>
</rm></cluster>
`)
}

// SetUpNFSNode is SetUpNode with the folders and users of the NFS programs. /srv/state stands for a file system of the
// service.
func SetUpNFSNode(t *testing.T) {
	t.Helper()
	SetUpNode(t)
	// All of /run is made private, because an rpcbind of the machine itself keeps its lock file outside /run/rpcbind.
	Private(t, "/var/lib/nfs", "/run", "/srv/state")
	Private(t, "/run/rpcbind")
	for _, d := range []string{"sm", "sm.bak", "v4recovery"} {
		if err := os.Mkdir("/var/lib/nfs/"+d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// The packages create these users when they are installed, but the test machine only has them unpacked.
	AddUser(t, "statd", 106)
	AddUser(t, "_rpc", 107)
	Run(t, "chown", "statd", "/var/lib/nfs/sm", "/var/lib/nfs/sm.bak")
}

// Resource is an agent with its parameters.
type Resource struct {
	T      *testing.T
	Agent  *agents.Agent
	Params []string // "name=value"
	// Out is what the last action printed.
	Out string
}

// Run runs an action and returns its exit status. words are the arguments of the agent, and depth is the check level.
// With ocf the agent gets the name and the environment that Pacemaker would give it, and otherwise those of rgmanager.
func (r *Resource) Run(ocf bool, depth int, words ...string) int {
	r.T.Helper()
	vars := map[string]string{
		"OCF_RESOURCE_INSTANCE": r.Agent.Type + ":T", "OCF_RESKEY_name": "T", "OCF_CHECK_LEVEL": strconv.Itoa(depth),
	}
	name := r.Agent.Program()
	if ocf {
		name = r.Agent.Type
		vars["OCF_RESOURCE_INSTANCE"] = "T"
		vars["OCF_RESKEY_CRM_meta_timeout"] = "60000"
		vars["OCF_RESKEY_CRM_meta_interval"] = "10000"
		delete(vars, "OCF_RESKEY_name")
	} else {
		vars["OCF_RESKEY_service_name"] = "web"
	}
	for _, p := range r.Params {
		k, v, _ := strings.Cut(p, "=")
		vars["OCF_RESKEY_"+k] = v
		if k == "name" && !ocf {
			vars["OCF_RESOURCE_INSTANCE"] = r.Agent.Type + ":" + v
		}
	}
	var out platformtest.Buffer
	env := host.Env()
	env.Getenv = func(k string) string { return vars[k] }
	env.Stdout, env.Stderr, env.Log = &out, &out, nil
	began := time.Now()
	defer func() {
		r.Out = out.String()
		if d := time.Since(began); d > 3*time.Second {
			r.T.Logf("%s %v %q took %v\n%s", name, words, r.Params, d.Round(time.Second), r.Out)
		}
	}()
	return r.Agent.Main(r.T.Context(), env, append([]string{name}, words...))
}

// Want runs an action as rgmanager would, and ends the test unless it exits with code.
func (r *Resource) Want(code int, words ...string) {
	r.T.Helper()
	if got := r.Run(false, 0, words...); got != code {
		r.T.Fatalf("%s %v: status %d, want %d\n%s", r.Agent.Program(), words, got, code, r.Out)
	}
}

// WantOCF is like Want, but runs the action as Pacemaker would.
func (r *Resource) WantOCF(code int, words ...string) {
	r.T.Helper()
	if got := r.Run(true, 0, words...); got != code {
		r.T.Fatalf("ocf:haobox:%s %v: status %d, want %d\n%s", r.Agent.Type, words, got, code, r.Out)
	}
}

// Says fails the test unless the last action has printed text.
func (r *Resource) Says(text string) {
	r.T.Helper()
	if !strings.Contains(r.Out, text) {
		r.T.Errorf("%s does not say %q:\n%s", r.Agent.Program(), text, r.Out)
	}
}

// RealCall is a Call for looking at /proc.
func RealCall() *agents.Call { return &agents.Call{Env: host.Env()} }

// Running returns the IDs of the live processes whose executable has one of the names.
func Running(names ...string) []int {
	var out []int
	for _, p := range agents.Processes(RealCall()) {
		exe, _ := os.Readlink(agents.ProcFile(p.PID, "exe")) // A process that has ended matches no name.
		for _, n := range names {
			if filepath.Base(exe) == n && agents.Alive(RealCall(), p.PID) {
				out = append(out, p.PID)
			}
		}
	}
	return out
}

// KillAndWait sends a signal and waits for the process's end.
func KillAndWait(t *testing.T, pid, signal int) {
	t.Helper()
	if err := proc.Kill(pid, signal); err != nil {
		t.Fatal(err)
	}
	Until(t, fmt.Sprintf("process %d is gone", pid), func() bool { return !agents.Alive(RealCall(), pid) })
}

// RealEnv is the machine itself, with output and log captured.
func RealEnv(t *testing.T) *platformtest.Env {
	t.Helper()
	env := platformtest.NewEnv(t)
	env.Env.FS, env.Env.Runner, env.Env.Clock = host.NewFS(""), proc.Runner{}, platform.SystemClock{}
	return env
}

// RealMachine returns the system access of this machine, except that it cannot reboot.
func RealMachine() agents.Machine {
	return agents.Machine{
		Kill: proc.Kill, TryLock: proc.Hold, Reboot: func() error { return os.ErrPermission }, PID: os.Getpid(),
		Parent: os.Getppid(), IsRoot: true,
		DeviceInUse: blockdev.Held, DeviceOfFile: func(file string) string { return blockdev.FileOn(file).String() },
	}
}

// Eventually polls until get returns want, and fails the test if it never does. It is for effects that the kernel
// delivers later, such as those of network packets.
func Eventually(t *testing.T, what string, get func() string, want string) {
	t.Helper()
	platformtest.Eventually(t, what, func() error {
		if got := get(); got != want {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}
