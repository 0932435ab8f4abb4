package agents

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// TestNFS_Links: the folders of the state belong to rpc.statd's user, or lie where NFS
// clients write. A link there makes root neither create, nor move, nor remove anything elsewhere.
func TestNFS_Links(t *testing.T) {
	t.Parallel()
	const state = "srv/.clumanager/nfs/statd/"
	for _, tc := range []struct{ name, link, to, action, client string }{
		{"a client", state + "sm-ha/x", "/etc/new", "add-client", "x"},
		{"a list, add", state + "sm-ha", "/etc", "add-client", "new"},
		{"a list, remove", state + "sm-ha", "/etc", "del-client", "passwd"},
		{"a list, start", state + "sm-ha", "/etc", "start", ""},
		{"a link inside the file system", state + "sm-ha", "../../../home", "start", ""},
		{"the whole state", "srv/.clumanager", "home", "start", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n := newNFSNode(t)
			write(t, n.Env, "etc/passwd", "root")
			write(t, n.Env, "srv/home/passwd", "user")
			link, to := filepath.Join(n.Root, tc.link), tc.to
			if filepath.IsAbs(to) {
				to = n.Root + to
			}
			if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink(to, link); err != nil {
				t.Fatal(err)
			}
			a := NFSServer(n.machine)
			c, err := a.NewCallFor(n.Env.Env, tc.action, 0, "nfs", []Param{{"name", "nfs"}, {"path", "/srv"}})
			if err != nil {
				t.Fatal(err)
			}
			c.Args = []string{tc.client}
			if a.Do(t.Context(), c) == 0 {
				t.Error("status 0")
			}
			for _, dir := range []string{"/etc", "/srv/home"} {
				if got := n.names(dir); got != "passwd" {
					t.Errorf("behind the link, in %s: %s", dir, got)
				}
			}
		})
	}
}

// nfsNode is a node whose NFS server runs, with its grace period over.
type nfsNode struct {
	*platformtest.Env
	t       *testing.T
	machine Machine
	net     *wire
	// steps has what clients can notice, and states the number in each notice.
	steps  []string
	states []uint32
}

func newNFSNode(t *testing.T) *nfsNode {
	n := &nfsNode{Env: table(t, "", "chown", "rpc.statd", "rpc.nfsd", "sm-notify"), t: t,
		net: &wire{state: platform.Network{
			Links: []platform.Link{{Index: 2, Name: "eth0", Up: true}},
			Addrs: []platform.LinkAddr{{Link: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}},
		}}}
	n.machine = Machine{TryLock: proc.Hold, Net: func() (Net, error) { return n.net, nil }}
	for file, text := range map[string]string{
		nfsControl + "/threads": "8\n", nfsControl + "/unlock_ip": "", nfsControl + "/unlock_filesystem": "",
		lockdGrace: "Y\n", varNFS + "/sm/.keep": "",
	} {
		write(t, n.Env, file, text)
	}
	n.Runner.Programs["rpc.nfsd"] = platformtest.Program{Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		n.steps = append(n.steps, "threads "+cmd.Args[1])
		write(t, n.Env, nfsControl+"/threads", cmd.Args[1])
		write(t, n.Env, lockdGrace, map[bool]string{true: "Y\n", false: "N\n"}[cmd.Args[1] == "0"])
		return platform.Result{}, nil
	}}
	n.Runner.Programs["sm-notify"] = platformtest.Program{Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		if slices.Contains(cmd.Args, "-v") {
			return platform.Result{ExitCode: 1}, nil // the address has no name
		}
		dir := strings.TrimPrefix(cmd.Args[slices.Index(cmd.Args, "-P")+1], n.Root)
		n.states = append(n.states, binary.NativeEndian.Uint32([]byte(n.read(dir+"/state"))))
		for _, client := range strings.Fields(n.names(dir + "/sm.bak")) {
			for line := range strings.Lines(n.read(dir + "/sm.bak/" + client)) {
				server := strings.Fields(line)[6]
				if n.net.state.Find(netip.MustParseAddr(server)) == nil {
					t.Errorf("%s is told of %s, which is not here", client, server)
				}
				n.steps = append(n.steps, server+" tells "+client)
			}
		}
		return platform.Result{}, nil
	}}
	return n
}

func (n *nfsNode) read(file string) string { return (&Call{Env: n.Env.Env}).ReadText(file) }

func (n *nfsNode) names(dir string) string {
	entries, _ := n.FS.ReadDir(dir)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

// address runs an action of ip, and compares what clients can notice.
func (n *nfsNode) address(action, address, nfslock string, want ...string) {
	n.t.Helper()
	n.steps = nil
	ip := nfsd{n.machine}.withNFSLocks(IP(n.machine.Net, nil))
	if code := do(n.t, n.Env, ip, InProcess, action, 0, "address="+address+"/24", "monitor_link=0",
		"nfslock="+nfslock); code != OK {
		n.t.Fatalf("%s %s: %d\n%s", action, address, code, n.Log)
	}
	if d := cmp.Diff(want, n.steps); d != "" {
		n.t.Errorf("%s %s (-want +got):\n%s", action, address, d)
	}
}

// TestNFS_Addresses: clients are told inside a grace period, and never twice with one number.
func TestNFS_Addresses(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	n.Clock.Advance(time.Unix(stateEpoch, 0).AddDate(20, 0, 0).Sub(n.Clock.Now()))
	n.address("start", "192.0.2.50", "1") // nobody has locks
	n.address("stop", "192.0.2.50", "1")
	if got := n.read(nfsControl + "/unlock_ip"); got != "192.0.2.50\n" {
		t.Errorf("unlock_ip: %q", got)
	}
	write(t, n.Env, pendingFolder+"/fs:data", "a")
	n.address("start", "192.0.2.60", "0") // of another service
	restart := []string{"threads 0", "threads 8", "192.0.2.1 tells a", "192.0.2.60 tells a"}
	n.address("start", "192.0.2.50", "1", append(restart, "192.0.2.50 tells a")...)
	n.address("start", "192.0.2.50", "1")
	n.address("start", "192.0.2.51", "1", "192.0.2.51 tells a")
	if got := n.names(notifiedFolder); got != "fs:data node" {
		t.Errorf("told: %s", got)
	}
	n.address("stop", "192.0.2.51", "1")
	n.address("stop", "192.0.2.50", "1")
	n.address("start", "192.0.2.50", "1", append(restart, "192.0.2.50 tells a")...) // in the same second
	if s := n.states; len(slices.Compact(slices.Clone(s))) != 2 || s[0]%2 != 1 || s[len(s)-1] != s[0]+2 {
		t.Errorf("state numbers: %v", s)
	}
	n.Clock.Advance(graceFresh + time.Second)
	n.address("start", "192.0.2.51", "1", append(restart, "192.0.2.50 tells a", "192.0.2.51 tells a")...)
	write(t, n.Env, lockdGrace, "Y\n")
	n.address("start", "192.0.2.61", "0") // the grace period is over
}

// TestNFS_LateAddress: the log says so if the grace period has ended before any client could reach the server.
func TestNFS_LateAddress(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	write(t, n.Env, graceFile, "1")
	write(t, n.Env, lockdGrace, "Y\n")
	write(t, n.Env, pendingFolder+"/nfsserver:nfs", "a")
	n.address("start", "192.0.2.50", "0")
	if log := fmt.Sprint(n.Log); !strings.Contains(log, "192.0.2.50 came after the grace period") {
		t.Errorf("log:\n%s", log)
	}
}

// TestNFS_GraceEnds: lockd does not wait for clients that do not exist.
func TestNFS_GraceEnds(t *testing.T) {
	t.Parallel()
	for clients, want := range map[string]string{"": "Y\n", "a": "N\n"} {
		n := newNFSNode(t)
		write(t, n.Env, lockdGrace, "N\n")
		write(t, n.Env, pendingFolder+"/nfsserver:nfs", clients)
		if err := recordGracePeriod(&Call{Env: n.Env.Env}, nil); err != nil || n.read(lockdGrace) != want {
			t.Errorf("clients %q: %v, and the end of the grace period is %q", clients, err, n.read(lockdGrace))
		}
	}
}

// TestNFS_WhoIsForgotten: a client leaves the list only after a whole grace period in which it was told.
func TestNFS_WhoIsForgotten(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, list, folder, graceOver, former string }{
		{"told, and the period is over", "fs:data", notifiedFolder, "Y", ""},
		{"a move inside the period", "fs:data", notifiedFolder, "N", "gone"},
		{"the address never came", "fs:data", pendingFolder, "Y", "gone"},
		{"other nodes use the list", "clusterfs:data", notifiedFolder, "Y", "gone"},
	} {
		n := newNFSNode(t)
		dir := varNFS + "/" + attachedLists + "/" + tc.list + "/"
		write(t, n.Env, dir+formerClients+"/gone", "")
		write(t, n.Env, tc.folder+"/"+tc.list, "gone")
		write(t, n.Env, lockdGrace, tc.graceOver)
		write(t, n.Env, varNFS+"/sm/c.example.com", "0100007f 000186b5 00000003 00000010 00 192.0.2.77 n1\n")
		if err := saveClients(&Call{Env: n.Env.Env}, tc.list); err != nil {
			t.Fatal(err)
		}
		if former, recent := n.names(dir+formerClients),
			n.names(dir+recentClients); former != tc.former || recent != "192.0.2.77" {
			t.Errorf("%s: former clients %q, recent ones %q", tc.name, former, recent)
		}
	}
}

// TestNFSServer_TheNodesOwn: a server that the boot has started is not the resource's.
func TestNFSServer_TheNodesOwn(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	for action, want := range map[string]int{"status": NotRunning, "stop": OK, "recover": Generic} {
		if got := do(t, n.Env, NFSServer(n.machine), RGManager, action, 0,
			"path=/srv"); got != want || len(n.Runner.Calls) > 0 {
			t.Errorf("%s: %d, want %d; it ran %q", action, got, want, n.Runner.Calls)
		}
	}
}

// TestNFS_Shutdown: a start takes the units away from a shutdown, and only the stop of nfsserver gives them back.
func TestNFS_Shutdown(t *testing.T) {
	t.Parallel()
	hold := []string{"hold nfs-server.service[nfs-mountd.service rpc-statd.service nfsdcld.service]"}
	for _, tc := range []struct {
		name   string
		agent  func(Machine) *Agent
		action string
		want   []string
	}{
		{"start of nfsserver", NFSServer, "start", hold},
		{"start of nfsexport", NFSExport, "start", hold},
		{"stop of nfsserver", NFSServer, "stop",
			[]string{"release", "stop nfs-server.service", "stop nfs-mountd.service", "stop rpc-statd.service"}},
		{"stop of nfsexport", NFSExport, "stop", nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n, systemd := newNFSNode(t), &units{}
			n.machine.Units = systemd
			n.bind(attachedLists+"/nfsserver:x", "nfsdcltrack", "v4recovery")
			for _, file := range []string{"/run/systemd/system/x", "/srv/x", nameFile} {
				write(t, n.Env, file, "")
			}
			if tc.action == "start" { // of a server that runs already
				for pid, name := range map[string]string{"17": statDaemon, "18": mountDaemon} {
					write(t, n.Env, "proc/"+pid+"/comm", name+"\n")
					write(t, n.Env, "proc/"+pid+"/stat", pid+" ("+name+") S 2 0")
				}
			}
			if code := do(t, n.Env, tc.agent(n.machine), RGManager, tc.action, 0, "path=/srv"); code != OK {
				t.Errorf("status %d\n%s%s", code, n.Stdout, n.Stderr)
			}
			if d := cmp.Diff(tc.want, systemd.calls); d != "" {
				t.Errorf("calls (-want +got):\n%s", d)
			}
		})
	}
}

// bind puts folders below varNFS into the mount table.
func (n *nfsNode) bind(dirs ...string) {
	var text string
	for _, dir := range dirs {
		text += "30 1 8:16 /state " + n.FS.Path(varNFS+"/"+dir) + " rw - ext4 /dev/sdb rw\n"
	}
	write(n.t, n.Env, mountTable, text)
}

// TestNFS_Release: the kernel frees a file system, and only one that still has files of version 4 costs a restart.
func TestNFS_Release(t *testing.T) {
	t.Parallel()
	for superblock, want := range map[string][]string{"fd:10:12": {"threads 0", "threads 8"}, "fd:01:12": nil} {
		n := newNFSNode(t)
		write(t, n.Env, nfsControl+"/clients/3/states",
			`- 0x01: { type: open, access: rw, deny: --, superblock: "`+superblock+`" }`)
		c := &Call{Env: n.Env.Env, Params: []Param{{"force_unmount", "1"}}}
		mounter{Machine: n.machine, kind: "fs"}.releaseNFS(t.Context(), c,
			&Mount{Device: "253:16", Point: "/srv/my data", Type: "xfs"})
		if got := n.read(nfsControl + "/unlock_filesystem"); got != `/srv/my\040data`+"\n" ||
			!slices.Equal(n.steps, want) {
			t.Errorf("%s: unlock_filesystem %q, then %q", superblock, got, n.steps)
		}
	}
}

// TestSystemDaemons: a user's process can have any name.
func TestSystemDaemons(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for pid, exe := range map[string]string{
		"17": "/usr/sbin/rpc.statd", "19": "/home/u/rpc.statd", "20": "/usr/bin/python3",
	} {
		write(t, env, "proc/"+pid+"/comm", "rpc.statd\n")
		write(t, env, "proc/"+pid+"/stat", pid+" (rpc.statd) S 2 0")
		if err := os.Symlink(exe, filepath.Join(env.Root, "proc", pid, "exe")); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff([]Process{{17, statDaemon}}, systemDaemons(&Call{Env: env.Env}, statDaemon)); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
}

// TestNFS_Reclaimers: only a client of version 4.0 that has reclaimed something is recorded.
func TestNFS_Reclaimers(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	for dir, x := range map[string][3]string{
		"1": {`"a\x00\x22"`, "0", "open"}, "2": {`"b"`, "0", ""}, "3": {`"c"`, "2", "open"},
	} {
		write(t, n.Env, nfsControl+"/clients/"+dir+"/info", "clientid: 0x1\nname: "+x[0]+"\nminor version: "+x[1]+"\n")
		write(t, n.Env, nfsControl+"/clients/"+dir+"/states", x[2])
	}
	if got := reclaimers(&Call{Env: n.Env.Env}); !slices.Equal(got, []string{"610022"}) {
		t.Errorf("got %q", got)
	}
}
