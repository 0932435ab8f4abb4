//go:build linux && system

package nfs_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/nfs"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/platform/testskip"
)

func TestReal_NFSClient(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.SetUpNode(t)
	agentstest.Private(t, "/var/lib/nfs")
	agentstest.Put(t, "/var/lib/nfs/etab", "")
	if err := os.MkdirAll("/tmp/room/a long path with blanks, so that the table wraps", 0o755); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ name, target, path, options string }{
		{"an address", "192.0.2.77", "/tmp/room", "rw,sync"},
		{"a network", "192.0.2.0/24", "/tmp/room", ""},
		{"a network with a mask", "192.0.2.0/255.255.255.0", "/tmp/room", "ro"},
		{"everybody", "*", "/tmp/room", "rw,fsid=9"},
		{"an IPv6 address", "2001:db8::77", "/tmp/room", "sec=sys"},
		{"a name", "localhost", "/tmp/room", ""},
		{"a netgroup", "@staff", "/tmp/room", ""},
		{"a long path", "192.0.2.77", "/tmp/room/a long path with blanks, so that the table wraps", "rw"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := agentstest.Resource{
				T: t, Agent: nfs.Client(net.DefaultResolver),
				Params: []string{"target=" + tc.target, "path=" + tc.path, "fsid=42", "options=" + tc.options,
					"use_cache=1"},
			}
			r.Want(agents.NotRunning, "status")
			r.Says("nfsclient:T is missing!")
			r.Want(agents.OK, "stop")
			r.Want(agents.OK, "validate-all")
			r.Want(agents.OK, "start")
			r.Want(agents.OK, "start")
			r.Want(agents.OK, "status")
			r.WantOCF(agents.OK, "monitor")
			agentstest.Run(t, "exportfs", "-ua")
			r.Want(agents.OK, "status") // from the cache
			if err := os.Remove("/var/cache/cluster/nfsclient-status-cache-web"); err != nil {
				t.Fatal(err)
			}
			r.Want(agents.NotRunning, "status")
			r.Want(agents.OK, "recover")
			r.Want(agents.OK, "status")
			r.Want(agents.OK, "stop")
			r.Want(agents.OK, "stop")
			r.WantOCF(agents.NotRunning, "monitor")
			if out := agentstest.Run(t, "exportfs", "-v"); out != "" {
				t.Errorf("still exported: %s", out)
			}
		})
	}
	for _, tc := range []struct{ name, param, says string }{
		{"an unknown option", "options=rw,bogus", "Export Option bogus invalid"},
		{"an option with a command", "options=rw,$(touch /tmp/room/evil)", "invalid"},
		{"a path that is none", "path=/tmp/room/none", "is not a directory"},
		{"an option as target", "target=-a", "must be a host"},
		{"a line end", "target=a\nb", "control character"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := agentstest.Resource{
				T: t, Agent: nfs.Client(net.DefaultResolver),
				Params: []string{"target=192.0.2.77", "path=/tmp/room", tc.param},
			}
			r.Want(agents.BadArguments, "start")
			r.Says(tc.says)
		})
	}
	r := agentstest.Resource{
		T: t, Agent: nfs.Client(net.DefaultResolver),
		Params: []string{"target=no.such.host.invalid;touch /tmp/room/evil", "path=/tmp/room"},
	}
	r.Want(agents.Generic, "start")
	r.Says("did not export")
	r.Params = append(r.Params, "target=192.0.2.77", "allow_recover=no")
	r.Want(agents.Generic, "recover")
	if _, err := os.Stat("/tmp/room/evil"); err == nil {
		t.Error("a parameter went through a shell")
	}
}

// TestReal_NFSServer needs the kernel's NFS server and client.
func TestReal_NFSServer(t *testing.T) {
	if os.Getenv(agentstest.InsideVariable) == "" {
		testskip.IfNoGuestProgram(t, "rpc.nfsd", "exportfs", "rpcbind", "mount.nfs", "unshare", "ip")
		if text, err := os.ReadFile("/proc/filesystems"); err != nil || !strings.Contains(string(text), "\tnfsd\n") {
			// Mounting it loads the module where there is one.
			out, err := exec.Command("unshare", "-m", "mount", "-t", "nfsd", "nfsd", "/proc/fs/nfsd").CombinedOutput()
			if err != nil {
				testskip.Kernel(t, "nfsd",
					fmt.Sprintf("mount -t nfsd: %v: %s", err, strings.Join(strings.Fields(string(out)), " ")))
			}
		}
		agentstest.Enter(t, false)
		return
	}
	agentstest.SetUpNFSNode(t)
	server := agentstest.Resource{T: t, Agent: nfs.Server(agentstest.RealMachine()),
		Params: []string{"path=/srv/state"}}
	export := agentstest.Resource{T: t, Agent: nfs.Export(agentstest.RealMachine()),
		Params: []string{"path=/srv/state"}}
	export.Want(agents.Generic, "status")
	server.Want(agents.NotRunning, "status")
	server.Want(agents.OK, "stop")
	server.Want(agents.OK, "start")
	server.Want(agents.OK, "start")
	server.Want(agents.OK, "status")
	export.Want(agents.OK, "status")
	export.Want(agents.OK, "start")
	netFS(t)
	lockSurvives(t, &server)
	for _, p := range agents.Processes(agentstest.RealCall()) {
		if p.Command == "rpc.mountd" {
			agentstest.KillAndWait(t, p.PID, agents.SIGKILL)
		}
	}
	server.Want(agents.Generic, "status")
	export.Want(agents.Generic, "status")
	server.Want(agents.OK, "recover")
	server.Want(agents.OK, "status")
	server.Want(agents.OK, "stop")
	server.Want(agents.OK, "stop")
	server.Want(agents.NotRunning, "status")
}

// netFS mounts what this machine exports, with the agent netfs.
func netFS(t *testing.T) {
	t.Helper()
	agentstest.Put(t, "/srv/state/export/hello", "hello")
	client := agentstest.Resource{
		T: t, Agent: nfs.Client(net.DefaultResolver),
		Params: []string{"path=/srv/state/export", "target=127.0.0.1", "options=rw,no_root_squash,fsid=1,insecure"},
	}
	client.Want(agents.OK, "start")
	for _, v := range []struct {
		params []string
		depths []int
	}{
		{[]string{"fstype=nfs", "options=vers=3,nolock"}, []int{0, 10, 20}},
		// A server without former clients has no grace period, so level 20 can write at once.
		{[]string{"fstype=nfs4"}, []int{0, 20}},
	} {
		mounted := agentstest.Resource{T: t, Agent: storage.NetFS(agentstest.RealMachine()), Params: append(v.params,
			"name=T", "host=127.0.0.1", "export=/srv/state/export", "mountpoint=/tmp/room/mnt", "force_unmount=1")}
		status := func(want int) {
			t.Helper()
			for _, depth := range v.depths {
				if got := mounted.Run(false, depth, "status"); got != want {
					t.Errorf("%q: status at depth %d: %d, want %d\n%s", v.params, depth, got, want, mounted.Out)
				}
			}
		}
		status(agents.NotRunning)
		mounted.Want(agents.OK, "stop")
		mounted.Want(agents.OK, "start")
		mounted.Want(agents.OK, "start")
		status(agents.OK)
		if text, err := os.ReadFile("/tmp/room/mnt/hello"); err != nil || string(text) != "hello" {
			t.Errorf("%q: read %q, %v", v.params, text, err)
		}
		agentstest.Run(t, "umount", "/tmp/room/mnt")
		status(agents.NotRunning)
		mounted.Want(agents.OK, "start")
		status(agents.OK)
		mounted.Want(agents.OK, "stop")
		mounted.Want(agents.OK, "stop")
		status(agents.NotRunning)
	}
	client.Want(agents.OK, "stop")
}

// lockSurvives holds a lock of version 4.2 while the server stops, and starts under another
// host name without the node's own state: what a move looks like to a client.
func lockSurvives(t *testing.T, server *agentstest.Resource) {
	t.Helper()
	client := agentstest.Resource{T: t, Agent: nfs.Client(net.DefaultResolver), Params: []string{
		"path=/srv/state/export", "target=192.0.2.0/24", "options=rw,no_root_squash,fsid=1,insecure"}}
	client.Want(agents.OK, "start")
	agentstest.Run(t, "mount", "-t", "nfs", "-o", "vers=4.2,hard,timeo=10", agentstest.WebIP4+":/srv/state/export",
		"/tmp/room/mnt")
	held, err := os.OpenFile("/tmp/room/mnt/locked", os.O_RDWR|os.O_CREATE, 0o644)
	if err == nil {
		err = syscall.FcntlFlock(held.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK})
	}
	if err != nil {
		t.Fatal(err)
	}
	server.Want(agents.OK, "stop")
	if left, err := os.ReadDir("/var/lib/nfs/nfsdcld"); err != nil || len(left) > 0 {
		t.Errorf("the clients of version 4 stay on the node: %v, %v", left, err)
	}
	agentstest.Put(t, "/proc/sys/kernel/hostname", "other")
	server.Want(agents.OK, "start") // without systemd the export has stayed
	if _, err := held.WriteString("record\n"); err != nil {
		t.Errorf("write after the move: %v", err)
	}
	if err := held.Sync(); err != nil {
		t.Errorf("sync after the move: %v", err)
	}
	states, _ := filepath.Glob("/proc/fs/nfsd/clients/*/states")
	// With a delegation, the client keeps the lock to itself.
	if !slices.ContainsFunc(states, func(f string) bool {
		return regexp.MustCompile("type: (lock|deleg)").MatchString(agentstest.RealCall().ReadText(f))
	}) {
		t.Errorf("the server has no lock after the move; its clients: %q", states)
	}
	held.Close()
	agentstest.Run(t, "umount", "/tmp/room/mnt")
	client.Want(agents.OK, "stop")
}
