//go:build linux && system

package libvirtcmd

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// kvmHost starts a private libvirtd and prints its events. virsh does not say when it has
// subscribed, so the guest boots several times, but too few to fill an output buffer.
// libvirtd probes every emulator in its path, so it gets only two.
const kvmHost = `set -e
export HOME=$PWD XDG_RUNTIME_DIR=$PWD LIBVIRT_DEFAULT_URI=qemu:///session LIBVIRT_AUTOSTART=0
mkdir -p bin .config/libvirt
ln -s /usr/bin/qemu-system-s390x /usr/bin/qemu-system-x86_64 bin
printf 'stdio_handler="file"\nmax_core=0\n' >.config/libvirt/qemu.conf
PATH=$PWD/bin /usr/sbin/libvirtd >&2 &
until virsh version >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done
echo "<domain type='qemu'><name>n2</name><memory unit='MiB'>64</memory>
<os><type arch='s390x' machine='s390-ccw-virtio'>hvm</type><kernel>$PWD/kernel</kernel></os></domain>" >n2.xml
virsh event --event lifecycle --loop &
for boot in 1 2 3 4 5; do sleep $boot; virsh create n2.xml >&2 || true; done
`

// disabledWait is an s390x kernel that stops at once, as Linux does after a panic.
func disabledWait() []byte {
	image := make([]byte, 0x10020)
	copy(image, "\x00\x08\x00\x00\x80\x01\x00\x00")                   // IPL PSW: start at 0x10000
	copy(image[0x10000:], "\xc0\x10\x00\x00\x00\x08\xb2\xb2\x10\x00") // larl %r1,.+16; lpswe 0(%r1)
	copy(image[0x10010:], "\x00\x02\x00\x01\x80")                     // PSW: wait, without interrupts
	return image
}

// TestVote_Libvirt: a guest of a real libvirtd panics, and fenced hears of it while virsh runs.
func TestVote_Libvirt(t *testing.T) {
	testskip.IfForeign(t, "needs the libvirt of the build machine")
	testskip.IfShort(t, "starts libvirtd and QEMU")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	n, root := fenceDomain(t), platformtest.ShortDir(t)
	var log strings.Builder
	libvirt := exec.CommandContext(ctx, "unshare", "-mpf", "--mount-proc", "--kill-child", "sh", "-ec",
		`mount -t tmpfs none /run; cp kernel /run; cd /run; `+
			`setpriv --reuid 65534 --regid 65534 --clear-groups sh -c "$0"; exit`, kvmHost)
	libvirt.Dir, libvirt.Env, libvirt.Stderr = root, []string{"PATH=/usr/bin:/bin"}, &log
	if err := os.WriteFile(filepath.Join(root, "kernel"), disabledWait(), 0o644); err != nil {
		t.Fatal(err)
	}
	events, err := libvirt.StdoutPipe()
	if err == nil {
		err = libvirt.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	env := n.Env(t).WithStdin("")
	var printed platformtest.Buffer
	env.Stdin = io.TeeReader(events, &printed)
	ended := make(chan error, 1)
	program := haobox.Program{Commands: Feature.Commands}
	go func() { ended <- program.Run(ctx, env, []string{"haobox", "vote", "--virsh"}) }()

	// fenced logs only the first report about a node, until that has proved to be alive.
	for !strings.Contains(strings.Join(virshVotes(printed.String()), ", "), "failed n2, off n2") ||
		!strings.Contains(n.Log("fenced"), "libvirt reports n2 as failed") {
		select {
		case <-time.After(50 * time.Millisecond):
		case err := <-ended:
			t.Fatalf("virsh printed %q, want a panic and then a stop; vote: %v; host: %v\n%s",
				&printed, err, libvirt.Wait(), &log)
		}
	}
	cancel()
	<-ended
	_ = libvirt.Wait() // it was killed
}
