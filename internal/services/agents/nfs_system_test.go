//go:build linux && system

package agents

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
)

// lockSurvives holds a lock of version 4.2 while the server stops, and starts under another
// host name without the node's own state: what a move looks like to a client.
func lockSurvives(t *testing.T, server *realResource) {
	t.Helper()
	client := realResource{t: t, agent: NFSClient(net.DefaultResolver), params: []string{
		"path=/srv/state/export", "target=192.0.2.0/24", "options=rw,no_root_squash,fsid=1,insecure"}}
	client.want(OK, "start")
	sh(t, "mount", "-t", "nfs", "-o", "vers=4.2,hard,timeo=10", webIP4+":/srv/state/export", "/tmp/room/mnt")
	held, err := os.OpenFile("/tmp/room/mnt/locked", os.O_RDWR|os.O_CREATE, 0o644)
	if err == nil {
		err = syscall.FcntlFlock(held.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: syscall.F_WRLCK})
	}
	if err != nil {
		t.Fatal(err)
	}
	server.want(OK, "stop")
	if left, err := os.ReadDir("/var/lib/nfs/nfsdcld"); err != nil || len(left) > 0 {
		t.Errorf("the clients of version 4 stay on the node: %v, %v", left, err)
	}
	put(t, "/proc/sys/kernel/hostname", "other")
	server.want(OK, "start") // without systemd the export has stayed
	if _, err := held.WriteString("record\n"); err != nil {
		t.Errorf("write after the move: %v", err)
	}
	if err := held.Sync(); err != nil {
		t.Errorf("sync after the move: %v", err)
	}
	states, _ := filepath.Glob(nfsControl + "/clients/*/states")
	// With a delegation, the client keeps the lock to itself.
	if !slices.ContainsFunc(states, func(f string) bool {
		return regexp.MustCompile("type: (lock|deleg)").MatchString(call().ReadText(f))
	}) {
		t.Errorf("the server has no lock after the move; its clients: %q", states)
	}
	held.Close()
	sh(t, "umount", "/tmp/room/mnt")
	client.want(OK, "stop")
}

// TestReal_NFSClientList: the real rpc.statd reports a client as its own user, although that
// user cannot enter the file system. This needs no NFS server in the kernel.
func TestReal_NFSClientList(t *testing.T) {
	if !inside(t, true) {
		return
	}
	nfsRoom(t)
	private(t, "/usr/share/cluster")
	sh(t, "install", "-m", "755", os.Getenv("HAOBOX_TEST_BINARY"), "/usr/share/cluster/nfsserver.sh")
	sh(t, "chmod", "700", "/srv/state")
	server := realResource{t: t, agent: NFSServer(here()), params: []string{"path=/srv/state", "statdport=4711"}}
	server.run(false, 0, "start") // it fails after the start of rpc.statd if the kernel has no nfsd
	statd := systemDaemons(call(), statDaemon)
	if len(statd) != 1 {
		t.Fatalf("rpc.statd does not run\n%s", server.out)
	}
	monitor(t, "192.0.2.77")
	const kept = "/srv/state/.clumanager/nfs/statd/sm-ha/192.0.2.77"
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("the client is not on the disk when rpc.statd answers: %v", err)
	}
	if got := statdClients(call()); len(got) != 1 || got[0] != "192.0.2.77" {
		t.Errorf("the list of rpc.statd: %q", got)
	}
	server.want(OK, "stop")
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("a client that holds locks is forgotten: %v", err)
	}
	if Alive(call(), statd[0].PID) {
		t.Error("rpc.statd goes on after stop")
	}
	if text := call().ReadText(mountTable); strings.Contains(text, " /var/lib/nfs/") {
		t.Errorf("the state is still mounted:\n%s", text)
	}
	server.want(OK, "stop")
	for _, bad := range []string{"nfspath=../x", "nfspath=/abs", "path=relative", "statdport=99999", "krbhost=-x"} {
		server.params = []string{"path=/srv/state", bad}
		server.want(BadArguments, "start")
	}
}

// monitor asks rpc.statd on port 4711 to watch a client, as lockd does (X/Open XNFS, SM_MON).
func monitor(t *testing.T, client string) {
	t.Helper()
	var request []byte
	numbers := func(list ...uint32) {
		for _, n := range list {
			request = binary.BigEndian.AppendUint32(request, n)
		}
	}
	numbers(1, 0, 2, 100024, 1, 2, 0, 0, 0, 0)
	for _, name := range []string{client, "localhost"} {
		numbers(uint32(len(name)))
		request = append(append(request, name...), make([]byte, -len(name)&3)...)
	}
	numbers(100021, 3, 16, 0, 0, 0, 0)
	conn, err := net.Dial("udp", "127.0.0.1:4711")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = conn.SetDeadline(time.Now().Add(time.Minute))
	if err == nil {
		_, err = conn.Write(request)
	}
	if err == nil {
		_, err = conn.Read(request)
	}
	if err != nil {
		t.Fatalf("ask rpc.statd: %v", err)
	}
}

// TestReal_NFSNotice: the real sm-notify reaches a real rpc.statd for an address without a name.
func TestReal_NFSNotice(t *testing.T) {
	if !inside(t, false) {
		return
	}
	nfsRoom(t)
	private(t, "/proc/fs")
	put(t, lockdGrace, "N\n")
	put(t, graceFile, "4711")
	put(t, pendingFolder+"/fs:data", webIP4)
	put(t, "/tmp/room/heard", "")
	put(t, "/tmp/room/callout", "#!/bin/sh\necho \"$@\" >>/tmp/room/heard\n")
	sh(t, "chmod", "777", "/tmp/room/heard", "/tmp/room/callout")
	c := call()
	for _, words := range [][]string{{"rpcbind"}, {"rpc.statd", "--no-notify", "-H", "/tmp/room/callout"}} {
		if err := c.ExecChecked(t.Context(), QueryLimit, words[0], words[1:]...); err != nil {
			t.Fatal(err)
		}
	}
	if err := notifyClients(t.Context(), c, QueryLimit, "test", []string{"192.0.2.99", "2001:db8::99"}); err != nil {
		t.Fatal(err)
	}
	for _, server := range []string{"192.0.2.99", "2001:db8::99"} {
		platformtest.Eventually(t, "the notice of "+server, func() error {
			if heard := c.ReadText("/tmp/room/heard"); !strings.Contains(heard,
				"sm-notify "+server+" "+webIP4+" 4711") {
				return fmt.Errorf("rpc.statd has heard %q", heard)
			}
			return nil
		})
	}
}
