//go:build linux && system

package nfs

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestReal_NFSClientList: the real rpc.statd reports a client as its own user, although that
// user cannot enter the file system. This needs no NFS server in the kernel.
func TestReal_NFSClientList(t *testing.T) {
	if !agentstest.Inside(t, true) {
		return
	}
	agentstest.SetUpNFSNode(t)
	agentstest.Private(t, "/usr/share/cluster")
	agentstest.Run(t, "install", "-m", "755", os.Getenv("HAOBOX_TEST_BINARY"), "/usr/share/cluster/nfsserver.sh")
	agentstest.Run(t, "chmod", "700", "/srv/state")
	server := agentstest.Resource{T: t, Agent: Server(agentstest.RealMachine()),
		Params: []string{"path=/srv/state", "statdport=4711"}}
	server.Run(false, 0, "start") // it fails after the start of rpc.statd if the kernel has no nfsd
	statd := agents.SystemDaemons(agentstest.RealCall(), statDaemon)
	if len(statd) != 1 {
		t.Fatalf("rpc.statd does not run\n%s", server.Out)
	}
	monitor(t, "192.0.2.77")
	const kept = "/srv/state/.clumanager/nfs/statd/sm-ha/192.0.2.77"
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("the client is not on the disk when rpc.statd answers: %v", err)
	}
	if got := statdClients(agentstest.RealCall()); len(got) != 1 || got[0] != "192.0.2.77" {
		t.Errorf("the list of rpc.statd: %q", got)
	}
	server.Want(agents.OK, "stop")
	if _, err := os.Stat(kept); err != nil {
		t.Errorf("a client that holds locks is forgotten: %v", err)
	}
	if agents.Alive(agentstest.RealCall(), statd[0].PID) {
		t.Error("rpc.statd goes on after stop")
	}
	if text := agentstest.RealCall().ReadText(agents.MountTable); strings.Contains(text, " /var/lib/nfs/") {
		t.Errorf("the state is still mounted:\n%s", text)
	}
	server.Want(agents.OK, "stop")
	for _, bad := range []string{"nfspath=../x", "nfspath=/abs", "path=relative", "statdport=99999", "krbhost=-x"} {
		server.Params = []string{"path=/srv/state", bad}
		server.Want(agents.BadArguments, "start")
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
	if !agentstest.Inside(t, false) {
		return
	}
	agentstest.SetUpNFSNode(t)
	agentstest.Private(t, "/proc/fs")
	agentstest.Put(t, lockdGrace, "N\n")
	agentstest.Put(t, graceFile, "4711")
	agentstest.Put(t, pendingFolder+"/fs:data", agentstest.WebIP4)
	agentstest.Put(t, "/tmp/room/heard", "")
	agentstest.Put(t, "/tmp/room/callout", "#!/bin/sh\necho \"$@\" >>/tmp/room/heard\n")
	agentstest.Run(t, "chmod", "777", "/tmp/room/heard", "/tmp/room/callout")
	c := agentstest.RealCall()
	for _, words := range [][]string{{"rpcbind"}, {"rpc.statd", "--no-notify", "-H", "/tmp/room/callout"}} {
		if err := c.ExecChecked(t.Context(), agents.QueryLimit, words[0], words[1:]...); err != nil {
			t.Fatal(err)
		}
	}
	if err := notifyClients(t.Context(), c, agents.QueryLimit, "test",
		[]string{"192.0.2.99", "2001:db8::99"}); err != nil {
		t.Fatal(err)
	}
	for _, server := range []string{"192.0.2.99", "2001:db8::99"} {
		platformtest.Eventually(t, "the notice of "+server, func() error {
			if heard := c.ReadText("/tmp/room/heard"); !strings.Contains(heard,
				"sm-notify "+server+" "+agentstest.WebIP4+" 4711") {
				return fmt.Errorf("rpc.statd has heard %q", heard)
			}
			return nil
		})
	}
}
