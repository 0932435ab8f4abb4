//go:build linux && system

package vm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// libvirtRoom starts libvirtd with the drivers for QEMU and for tests.
func libvirtRoom(t *testing.T) {
	t.Helper()
	agentstest.SetUpNode(t)
	agentstest.Private(t, "/run/libvirt", "/var/log/libvirt", "/etc/libvirt", "/var/lib/libvirt", "/var/cache/libvirt")
	// The QEMU driver does not start without its user, which another package
	// makes.
	agentstest.AddUser(t, "libvirt-qemu", 64055)
	agentstest.Put(t, "/etc/libvirt/libvirtd.conf",
		"unix_sock_group = \"root\"\nauth_unix_ro = \"none\"\nauth_unix_rw = \"none\"\n")
	agentstest.Put(t, "/etc/libvirt/qemu.conf", "user = \"root\"\ngroup = \"root\"\nsecurity_driver = \"none\"\n"+
		"cgroup_controllers = []\nnamespaces = []\nremember_owner = 0\nstdio_handler = \"file\"\n")
	// libvirtd asks every emulator in its path what it can do, for half a minute
	// where all are installed, and does not answer without this machine's own.
	for _, name := range []string{"qemu-system-x86_64", "qemu-system-s390x"} {
		file, err := exec.LookPath(name)
		if err != nil {
			t.Fatalf("%v: run the system tests in tools/cleanroom", err)
		}
		if err := os.Symlink(file, filepath.Join("/tmp/room", name)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("/usr/sbin/libvirtd", "-f", "/etc/libvirt/libvirtd.conf", "-p", "/run/libvirt/pid")
	cmd.Env = append(os.Environ(), "PATH=/usr/sbin:/sbin:/tmp/room")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait() }()
	agentstest.Until(t, "libvirtd answers", func() bool {
		return exec.Command("virsh", "-c", "qemu:///system", "version").Run() == nil
	})
}

// TestReal_VM runs a guest of the right architecture: an endless loop at the
// place where QEMU for s390x starts a kernel.
func TestReal_VM(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	libvirtRoom(t)
	agentstest.Put(t, "/tmp/room/kernel", string(make([]byte, 0x10000))+"\xa7\xf4\x00\x00") // j .
	agentstest.Put(t, "/tmp/room/guests/g1.xml", `<domain type='qemu'><name>g1</name>
<memory unit='MiB'>64</memory><vcpu>1</vcpu>
<os><type arch='s390x' machine='s390-ccw-virtio'>hvm</type><kernel>/tmp/room/kernel</kernel></os>
<devices><emulator>/usr/bin/qemu-system-s390x</emulator></devices></domain>
`)
	r := agentstest.Resource{
		T: t, Agent: Agent(agentstest.RealMachine()),
		Params: []string{"name=g1", "path=/none:/tmp/room/guests", "RGMANAGER_meta_timeout=15"},
	}
	qemu := func() []int { return agentstest.Running("qemu-system-s390x") }
	r.Want(agents.NotRunning, "status")
	r.Want(agents.OK, "stop")
	r.Want(agents.OK, "validate-all")
	r.Want(agents.OK, "start")
	first := qemu()
	if len(first) != 1 {
		t.Fatalf("processes of the guest: %v", first)
	}
	r.Want(agents.OK, "status")
	r.Want(agents.OK, "start")
	agentstest.Run(t, "virsh", "-c", "qemu:///system", "suspend", "g1")
	r.Want(agents.OK, "status")
	agentstest.Run(t, "virsh", "-c", "qemu:///system", "resume", "g1")
	if err := proc.Kill(first[0], int(syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	r.Want(agents.Generic, "status")
	r.Says("stopped by a signal")
	agentstest.KillAndWait(t, first[0], agents.SIGKILL)
	agentstest.Until(t, "libvirt knows that the guest is gone", func() bool {
		return r.Run(false, 0, "status") == agents.NotRunning
	})
	r.Want(agents.OK, "start")

	// It takes no notice of a shutdown.
	r.Params = append(r.Params, "no_kill=1")
	r.Want(agents.Generic, "stop")
	r.Says("no_kill forbids")
	r.Params = append(r.Params, "no_kill=0")
	r.Want(agents.OK, "stop")
	r.Says("Destroying virtual machine g1")
	if left := qemu(); len(left) > 0 {
		t.Errorf("processes of the guest after stop: %v", left)
	}
	r.Want(agents.OK, "stop")

	// Saved and restored.
	r.Want(agents.OK, "start")
	r.Params = append(r.Params, "snapshot=/tmp/room/snap")
	r.Want(agents.OK, "stop")
	if _, err := os.Stat("/tmp/room/snap"); err != nil {
		t.Error(err)
	}
	r.Want(agents.NotRunning, "status")
	r.Want(agents.OK, "start")
	r.Says("Restoring")
	if _, err := os.Stat("/tmp/room/snap"); err == nil {
		t.Error("a snapshot that is used up is kept")
	}
	r.Params = append(r.Params, "snapshot=")

	// The status program counts from check level 10 on.
	r.Params = append(r.Params, "status_program=/bin/sh -c 'exit 3'")
	r.Want(agents.OK, "status")
	if got := r.Run(false, 10, "status"); got != 3 {
		t.Errorf("status at depth 10: %d, want the program's 3\n%s", got, r.Out)
	}
	r.Params = append(r.Params, "status_program=")
	r.WantOCF(agents.OK, "monitor")

	// Nobody listens at the other end; the guest stays.
	r.Params = append(r.Params, "migration_uri=qemu+tcp://127.0.0.1:1/system")
	r.Want(migrateUncertain, "migrate", "node2")
	r.Want(agents.OK, "status")

	// Without libvirt the guest's process is what is known.
	libvirtd := agentstest.Running("libvirtd")
	if len(libvirtd) != 1 {
		t.Fatalf("processes of libvirtd: %v", libvirtd)
	}
	agentstest.KillAndWait(t, libvirtd[0], agents.SIGKILL)
	r.Want(agents.OK, "status")
	r.Says("running without libvirt")
	r.Want(agents.OK, "start")
	r.Params = append(r.Params, "RGMANAGER_meta_timeout=1")
	r.Want(agents.OK, "stop")
	if left := qemu(); len(left) > 0 {
		t.Errorf("processes of the guest after a stop without libvirt: %v", left)
	}
	// Now nothing is known, and a second guest is not risked.
	r.Want(agents.Generic, "status")
	r.Want(agents.Generic, "start")
	r.Says("cannot tell whether it is already running")
}

// TestReal_VMTestDriver has a guest that obeys a shutdown: one of libvirt's own
// test driver.
func TestReal_VMTestDriver(t *testing.T) {
	if !agentstest.Inside(t, false) {
		return
	}
	libvirtRoom(t)
	// Its guests live as long as somebody is connected.
	hold := exec.Command("virsh", "-c", "test+unix:///default")
	in, err := hold.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var said platformtest.Buffer
	hold.Stdout = &said
	if err := hold.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = hold.Wait() }()
	fmt.Fprintln(in, "list")
	agentstest.Until(t, "virsh is connected", func() bool { return strings.Contains(said.String(), "running") })
	r := agentstest.Resource{T: t, Agent: Agent(agentstest.RealMachine()),
		Params: []string{"name=test", "hypervisor_uri=test+unix:///default"}}
	agentstest.Until(t, "the driver's guest is there", func() bool { return r.Run(false, 0, "status") == agents.OK })
	r.Want(agents.OK, "stop")
	r.Want(agents.NotRunning, "status")
	r.Want(agents.OK, "stop")
	r.WantOCF(agents.NotRunning, "monitor")
	r.Want(agents.OK, "start")
	r.Want(agents.OK, "start")
	r.Want(agents.OK, "status")
	r.Params = append(r.Params, "name=nobody")
	r.Want(agents.NotRunning, "status")
	r.Want(agents.Generic, "start")
	r.Want(agents.NotConfigured, "migrate", "node2")
}
