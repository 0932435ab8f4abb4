package nfs

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/network"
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
			agentstest.Write(t, n.Env, "etc/passwd", "root")
			agentstest.Write(t, n.Env, "srv/home/passwd", "user")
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
			a := Server(n.machine)
			c, err := a.NewCallFor(n.Env.Env, tc.action, 0, "nfs",
				[]agents.Param{{Name: "name", Value: "nfs"}, {Name: "path", Value: "/srv"}})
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
	machine agents.Machine
	net     *agentstest.Network
	// steps has what clients can notice, and states the number in each notice.
	steps  []string
	states []uint32
}

func newNFSNode(t *testing.T) *nfsNode {
	n := &nfsNode{Env: agentstest.EnvWithMounts(t, "", "chown", "rpc.statd", "rpc.nfsd", "sm-notify"), t: t,
		net: &agentstest.Network{Current: platform.Network{
			Links: []platform.Link{{Index: 2, Name: "eth0", Up: true}},
			Addrs: []platform.LinkAddr{{Link: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}},
		}}}
	n.machine = agents.Machine{TryLock: proc.Hold, Net: func() (agents.Net, error) { return n.net, nil }}
	for file, text := range map[string]string{
		nfsControl + "/threads": "8\n", nfsControl + "/unlock_ip": "", nfsControl + "/unlock_filesystem": "",
		lockdGrace: "Y\n", varNFS + "/sm/.keep": "",
	} {
		agentstest.Write(t, n.Env, file, text)
	}
	n.Runner.Programs["rpc.nfsd"] = platformtest.Program{Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		n.steps = append(n.steps, "threads "+cmd.Args[1])
		agentstest.Write(t, n.Env, nfsControl+"/threads", cmd.Args[1])
		agentstest.Write(t, n.Env, lockdGrace, map[bool]string{true: "Y\n", false: "N\n"}[cmd.Args[1] == "0"])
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
				if n.net.Current.Find(netip.MustParseAddr(server)) == nil {
					t.Errorf("%s is told of %s, which is not here", client, server)
				}
				n.steps = append(n.steps, server+" tells "+client)
			}
		}
		return platform.Result{}, nil
	}}
	return n
}

func (n *nfsNode) read(file string) string { return (&agents.Call{Env: n.Env.Env}).ReadText(file) }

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
	ip := WithLocks(n.machine, network.IP(n.machine.Net, nil))
	if code := agentstest.Do(n.t, n.Env, ip, agents.InProcess, action, 0, "address="+address+"/24", "monitor_link=0",
		"nfslock="+nfslock); code != agents.OK {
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
	agentstest.Write(t, n.Env, pendingFolder+"/fs:data", "a")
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
	agentstest.Write(t, n.Env, lockdGrace, "Y\n")
	n.address("start", "192.0.2.61", "0") // the grace period is over
}

// TestNFS_LateAddress: the log says so if the grace period has ended before any client could reach the server.
func TestNFS_LateAddress(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	agentstest.Write(t, n.Env, graceFile, "1")
	agentstest.Write(t, n.Env, lockdGrace, "Y\n")
	agentstest.Write(t, n.Env, pendingFolder+"/nfsserver:nfs", "a")
	n.address("start", "192.0.2.50", "0")
	if log := fmt.Sprint(n.Log); !strings.Contains(log, "192.0.2.50 was added after the grace period") {
		t.Errorf("log:\n%s", log)
	}
}

// TestNFS_GraceEnds: lockd does not wait for clients that do not exist.
func TestNFS_GraceEnds(t *testing.T) {
	t.Parallel()
	for clients, want := range map[string]string{"": "Y\n", "a": "N\n"} {
		n := newNFSNode(t)
		agentstest.Write(t, n.Env, lockdGrace, "N\n")
		agentstest.Write(t, n.Env, pendingFolder+"/nfsserver:nfs", clients)
		if err := recordGracePeriod(&agents.Call{Env: n.Env.Env}, nil); err != nil || n.read(lockdGrace) != want {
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
		agentstest.Write(t, n.Env, dir+formerClients+"/gone", "")
		agentstest.Write(t, n.Env, tc.folder+"/"+tc.list, "gone")
		agentstest.Write(t, n.Env, lockdGrace, tc.graceOver)
		agentstest.Write(t, n.Env, varNFS+"/sm/c.example.com",
			"0100007f 000186b5 00000003 00000010 00 192.0.2.77 n1\n")
		if err := saveClients(&agents.Call{Env: n.Env.Env}, tc.list); err != nil {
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
	for action, want := range map[string]int{"status": agents.NotRunning, "stop": agents.OK,
		"recover": agents.Generic} {
		if got := agentstest.Do(t, n.Env, Server(n.machine), agents.RGManager, action, 0,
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
		agent  func(agents.Machine) *agents.Agent
		action string
		want   []string
	}{
		{"start of nfsserver", Server, "start", hold},
		{"start of nfsexport", Export, "start", hold},
		{"stop of nfsserver", Server, "stop",
			[]string{"release", "stop nfs-server.service", "stop nfs-mountd.service", "stop rpc-statd.service"}},
		{"stop of nfsexport", Export, "stop", nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n, systemd := newNFSNode(t), &agentstest.Systemd{}
			n.machine.Units = systemd
			n.bind(attachedLists+"/nfsserver:x", "nfsdcltrack", "v4recovery")
			for _, file := range []string{"/run/systemd/system/x", "/srv/x", nameFile} {
				agentstest.Write(t, n.Env, file, "")
			}
			if tc.action == "start" { // of a server that runs already
				for pid, name := range map[string]string{"17": statDaemon, "18": mountDaemon} {
					agentstest.Write(t, n.Env, "proc/"+pid+"/comm", name+"\n")
					agentstest.Write(t, n.Env, "proc/"+pid+"/stat", pid+" ("+name+") S 2 0")
				}
			}
			if code := agentstest.Do(t, n.Env, tc.agent(n.machine), agents.RGManager, tc.action, 0,
				"path=/srv"); code != agents.OK {
				t.Errorf("status %d\n%s%s", code, n.Stdout, n.Stderr)
			}
			if d := cmp.Diff(tc.want, systemd.Calls); d != "" {
				t.Errorf("calls (-want +got):\n%s", d)
			}
		})
	}
}

// TestNFSServer_StopAfterALostMount: the resource that has taken the server stops it, and no other one does.
func TestNFSServer_StopAfterALostMount(t *testing.T) {
	t.Parallel()
	for owner, stops := range map[string]bool{"nfsserver:x": true, "nfsserver:other": false} {
		n, systemd := newNFSNode(t), &agentstest.Systemd{}
		n.machine.Units = systemd
		n.bind()
		agentstest.Write(t, n.Env, "/run/systemd/system/x", "")
		agentstest.Write(t, n.Env, ownerFile, attachedLists+"/"+owner)
		code := agentstest.Do(t, n.Env, Server(n.machine), agents.RGManager, "stop", 0, "path=/srv")
		_, err := n.FS.Stat(ownerFile)
		if code != agents.OK || slices.Contains(systemd.Calls, "stop nfs-server.service") != stops ||
			agents.IsMissing(err) != stops {
			t.Errorf("the server of %s: status %d, calls %q, its record: %v", owner, code, systemd.Calls, err)
		}
	}
}

// bind puts folders below varNFS into the mount table.
func (n *nfsNode) bind(dirs ...string) {
	var text string
	for _, dir := range dirs {
		text += "30 1 8:16 /state " + n.FS.Path(varNFS+"/"+dir) + " rw - ext4 /dev/sdb rw\n"
	}
	agentstest.Write(n.t, n.Env, agents.MountTable, text)
}

// TestNFS_Release: the kernel frees a file system, and only one that still has files of version 4 costs a restart.
func TestNFS_Release(t *testing.T) {
	t.Parallel()
	for superblock, want := range map[string][]string{"fd:10:12": {"threads 0", "threads 8"}, "fd:01:12": nil} {
		n := newNFSNode(t)
		agentstest.Write(t, n.Env, nfsControl+"/clients/3/states",
			`- 0x01: { type: open, access: rw, deny: --, superblock: "`+superblock+`" }`)
		c := &agents.Call{Env: n.Env.Env, Params: []agents.Param{{Name: "force_unmount", Value: "1"}}}
		ReleaseMount(t.Context(), c, n.machine,
			&agents.Mount{Device: "253:16", Point: "/srv/my data", Type: "xfs"})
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
		agentstest.Write(t, env, "proc/"+pid+"/comm", "rpc.statd\n")
		agentstest.Write(t, env, "proc/"+pid+"/stat", pid+" (rpc.statd) S 2 0")
		if err := os.Symlink(exe, filepath.Join(env.Root, "proc", pid, "exe")); err != nil {
			t.Fatal(err)
		}
	}
	if d := cmp.Diff([]agents.Process{{PID: 17, Command: statDaemon}},
		agents.SystemDaemons(&agents.Call{Env: env.Env}, statDaemon)); d != "" {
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
		agentstest.Write(t, n.Env, nfsControl+"/clients/"+dir+"/info",
			"clientid: 0x1\nname: "+x[0]+"\nminor version: "+x[1]+"\n")
		agentstest.Write(t, n.Env, nfsControl+"/clients/"+dir+"/states", x[2])
	}
	if got := reclaimers(&agents.Call{Env: n.Env.Env}); !slices.Equal(got, []string{"610022"}) {
		t.Errorf("got %q", got)
	}
}

// TestNFS_RecordAfterGrace: a client that could not be recorded during the grace period is recorded later, and the log
// says both. The VM case nfs-recorded-late has the real Python and the real database.
func TestNFS_RecordAfterGrace(t *testing.T) {
	t.Parallel()
	const warning, cured, lost = "would lose their locks", "are now recorded", "will lose their locks"
	for _, tc := range []struct {
		name string
		// failures is how often Python fails. With stops, the server is stopped during the last of them.
		failures int
		stops    bool
		log      []string
		status   int
	}{
		{name: "at once"},
		{name: "after three failures", failures: 3, log: []string{warning, cured}},
		{name: "the server stops meanwhile", failures: 3, stops: true, log: []string{warning}},
		{name: "never", failures: math.MaxInt, log: []string{warning, lost}, status: agents.Generic},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n := newNFSNode(t)
			agentstest.Write(t, n.Env, version4Grace, "N\n")
			agentstest.Write(t, n.Env, nfsControl+"/clients/1/info", "\nname: \"a\"\nminor version: 0\n")
			agentstest.Write(t, n.Env, nfsControl+"/clients/1/states", "open")
			agentstest.Write(t, n.Env, "sbin/python3", "x")
			calls, recorded := 0, ""
			n.Runner.Programs["python3"] = platformtest.Program{Do: func(
				_ context.Context, cmd platform.Cmd,
			) (platform.Result, error) {
				agentstest.Write(t, n.Env, version4Grace, "Y\n")
				if calls++; calls > tc.failures {
					recorded += cmd.Args[len(cmd.Args)-1]
					return platform.Result{}, nil
				}
				if tc.stops && calls == tc.failures {
					return platform.Result{ExitCode: 1}, os.RemoveAll(n.Root + nfsControl + "/clients/1")
				}
				return platform.Result{ExitCode: 1}, nil
			}}
			a := Server(n.machine)
			c, err := a.NewCallFor(n.Env.Env, recordAction, 0, "nfs", nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := a.Do(t.Context(), c); got != tc.status {
				t.Errorf("status %d, want %d", got, tc.status)
			}
			if want := tc.status == agents.OK && !tc.stops; (recorded == "61") != want {
				t.Errorf("recorded %q after %d calls", recorded, calls)
			}
			log := fmt.Sprint(n.Log)
			got := regexp.MustCompile(warning+"|"+cured+"|"+lost).FindAllString(log, -1)
			if !slices.Equal(got, tc.log) {
				t.Errorf("the log has %q, want %q:\n%s", got, tc.log, log)
			}
		})
	}
}

// TestExports reads what exportfs of nfs-utils 2.6 prints, and a wrapped line.
func TestExports(t *testing.T) {
	t.Parallel()
	got := parseExports(
		"/srv/a    \t192.0.2.0/24(sync,wdelay,hide,no_subtree_check,fsid=7,sec=sys,rw,root_squash,no_all_squash)\n" +
			"/srv/a    \t<world>(ro)\n/srv/a long path, with a comma\n\t\t2001:db8::1(rw)\n/srv/b\\040c\thost(rw)\n" +
			"noise\n\thost2(rw)\n")
	want := []export{{"/srv/a", "192.0.2.0/24"}, {"/srv/a", "*"}, {"/srv/a long path, with a comma", "2001:db8::1"},
		{"/srv/b c", "host"}}
	if d := cmp.Diff(want, got, cmp.AllowUnexported(export{})); d != "" {
		t.Errorf("exports (-want +got):\n%s", d)
	}
	for _, tc := range [][2]string{
		{"192.0.2.7/255.255.255.0", "192.0.2.0/24"}, {"[2001:DB8::0:1]", "2001:db8::1"},
		{"Host.Example.", "host.example"},
		{"192.0.2.0/99", "invalid Prefix"}, {"*.x", "*.x"}, {"@g", "@g"},
	} {
		if got := canonicalClient(tc[0]); got != tc[1] {
			t.Errorf("%q is compared as %q, want %q", tc[0], got, tc[1])
		}
	}
}

// resolver is a name service.
type resolver map[string][]string

func (r resolver) LookupAddr(_ context.Context, a string) ([]string, error) { return r[a], nil }

func (r resolver) LookupHost(_ context.Context, n string) ([]string, error) { return r[n], nil }

func TestNFSClient_ExportedAs(t *testing.T) {
	t.Parallel()
	find := resolver{"192.0.2.7": {"client.example."}, "client": {"192.0.2.7"}, "other": {"192.0.2.8"}}
	for _, tc := range []struct{ name, target, client, want string }{
		{"as it is", "192.0.2.7", "192.0.2.7", "192.0.2.7"},
		{"an address that the table has as a name", "192.0.2.7", "client.example", "client.example"},
		{"a name that the table has as an address", "client", "192.0.2.7", "192.0.2.7"},
		{"a short name that the table has as a long one", "client", "client.example", "client.example"},
		{"another", "other", "client.example", ""},
		{"a wildcard is not a name", "*.example", "client.example", ""},
	} {
		c := &agents.Call{Type: "nfsclient",
			Params: []agents.Param{{Name: "target", Value: tc.target}, {Name: "path", Value: "/srv/"}}}
		got := nfsClient{find}.exportedAs(t.Context(), c, []export{{"/other", tc.target}, {"/srv", tc.client}})
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// silentResolver is a name service that does not answer.
type silentResolver struct{ resolver }

func (silentResolver) LookupHost(ctx context.Context, _ string) ([]string, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// The table has an address for the target, and nobody can say whether that is the same host.
func TestNFSClient_SilentNameServer(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	synctest.Test(t, func(t *testing.T) {
		agent := Client(nil)
		agent.Status = func(ctx context.Context, c *agents.Call) error {
			nfsClient{silentResolver{}}.exportedAs(ctx, c, []export{{"/srv", "192.0.2.7"}})
			return agents.Quiet(agents.NotRunning)
		}
		got := agentstest.Do(t, env, agent, agents.InProcess, "status", 0, "name=a", "target=client", "path=/srv")
		if got != agents.Unknown {
			t.Errorf("the check has the status %d", got)
		}
	})
}

func TestExportOptions(t *testing.T) {
	t.Parallel()
	for o, want := range map[string]bool{
		"rw": true, "fsid=0": true, "fsid=root": true, "anonuid=65534": true, "sec=krb5:krb5i": true, "mp": true,
		"mountpoint=/x": true,
		"fsid":          false, "fsid=": false, "rw=1": false, "bogus": false, "": false, "RW": false,
	} {
		if knownOption(o) != want {
			t.Errorf("option %q: %v", o, !want)
		}
	}
}

// Without exportfs the kernel still serves what was exported.
func TestNFSClient_StopWithoutExportfs(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	if agentstest.Do(t, n.Env, Client(nil), agents.RGManager, "stop", 0, "target=*", "path=/srv") == agents.OK {
		t.Error("the stop succeeds while the server is running")
	}
}

func FuzzExports(f *testing.F) {
	f.Add("/srv\t*(rw)\n/long\n\thost(ro)\n")
	f.Add("\\040\\999")
	f.Fuzz(func(_ *testing.T, text string) {
		for _, e := range parseExports(text) {
			_ = canonicalClient(e.client)
		}
	})
}
