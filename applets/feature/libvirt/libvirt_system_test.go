//go:build linux && system

package libvirt

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// hostScript runs libvirtd as a host of its own in the folder $1, and again whenever it ends. A container cannot give
// a guest control groups or devices. libvirtd asks every emulator in its path what it can do, so it gets only one.
const hostScript = `set -e; cd "$1"
mkdir run etc work path log cache lib
hostname "$2"
mount --bind run /run
mount -t overlay overlay -o lowerdir=/etc,upperdir=etc,workdir=work /etc
for d in log cache lib; do mount --bind $d /var/$d; done
mkdir -p /etc/libvirt /run/libvirt
id libvirt-qemu || echo libvirt-qemu:x:64055:64055::/:/bin/false >>/etc/passwd
for g in libvirt-qemu:x:64055: kvm:x:64056:; do grep -q "^${g%%:*}:" /etc/group || echo $g >>/etc/group; done
printf '%s\n' auth_unix_rw=\"none\" auth_unix_ro=\"none\" unix_sock_group=\"root\" \
	"host_uuid=\"$(cat /proc/sys/kernel/random/uuid)\"" >/etc/libvirt/libvirtd.conf
printf '%s\n' user=\"root\" group=\"root\" security_driver=\"none\" cgroup_controllers=[] namespaces=[] \
	remember_owner=0 stdio_handler=\"file\" >/etc/libvirt/qemu.conf
ln -s "$(command -v qemu-system-x86_64)" path/
test -x /usr/sbin/libvirtd
while :; do PATH=/usr/sbin:$1/path libvirtd -p /run/libvirt/pid || sleep 0.1; done`

// guestXML is a guest without an operating system. Its arguments are the name and a disk.
const guestXML = `<domain type='qemu'><name>%s</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><on_crash>preserve</on_crash>
<devices><panic model='isa'/><controller type='usb' model='none'/><memballoon model='none'/>
<disk type='file'><driver name='qemu' type='raw' cache='writeback'/><source file='%s'/><target dev='hda'/></disk>
</devices></domain>`

// realHost is a libvirtd in namespaces of its own. Its guests end with the test.
type realHost struct {
	t        *testing.T
	dir, uri string
	// pid is that of its first process.
	pid string
}

func startHost(t *testing.T, name string) *realHost {
	t.Helper()
	testskip.IfForeign(t, "needs libvirtd and QEMU")
	h := &realHost{t: t, dir: platformtest.ShortDir(t)}
	h.uri = "qemu+unix:///system?socket=" + h.dir + "/run/libvirt/libvirt-sock"
	cmd := exec.Command("sh", "-c", "mount --make-rprivate / && mount -t proc proc /proc || exit\n"+hostScript,
		"sh", h.dir, name)
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
	}
	var said platformtest.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	h.pid = strconv.Itoa(cmd.Process.Pid)
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said: %s", name, &said)
		}
	})
	return h
}

func (h *realHost) try(args ...string) error {
	out, err := exec.Command("virsh", append([]string{"-c", h.uri}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("virsh %s: %s", args, out)
	}
	return nil
}

func (h *realHost) virsh(args ...string) {
	h.t.Helper()
	if err := h.try(args...); err != nil {
		h.t.Fatal(err)
	}
}

func (h *realHost) await() {
	h.t.Helper()
	platformtest.Eventually(h.t, "libvirtd answers", func() error { return h.try("version") })
}

// load gives virsh a new guest: verb is define or create.
func (h *realHost) load(verb, name string) {
	h.t.Helper()
	h.await()
	file, disk := filepath.Join(h.dir, name+".xml"), filepath.Join(h.dir, name+".disk")
	err := errors.Join(os.WriteFile(disk, make([]byte, 512), 0o600),
		os.WriteFile(file, fmt.Appendf(nil, guestXML, name, disk), 0o600))
	if err != nil {
		h.t.Fatal(err)
	}
	h.virsh(verb, file)
}

// signal sends a signal to the process of a file below /run/libvirt. first is a command that runs before.
func (h *realHost) signal(signal, pidFile, first string) {
	h.t.Helper()
	script := fmt.Sprintf("cd /run/libvirt; %s\nkill -%s $(cat %s)", first, signal, pidFile)
	out, err := exec.Command("nsenter", "-t", h.pid, "-m", "-p", "sh", "-ec", script).CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %s", script, out)
	}
}

func realEnv(t *testing.T) *platformtest.Env {
	env := platformtest.NewEnv(t)
	env.Env.Clock, env.FS = host.Env().Clock, host.NewFS("/")
	return env
}

// fenceAt runs the agent, and expects a status and a part of its output. more has further options.
func fenceAt(t *testing.T, uri, action, plug string, status int, says string, more ...string) {
	t.Helper()
	env := realEnv(t)
	input := fmt.Sprintf("uri=%s\naction=%s\nport=%s\nlogin_timeout=60\nshell_timeout=60\n%s\n",
		uri, action, plug, strings.Join(more, "\n"))
	got := Agent{}.Run(t.Context(), env.WithStdin(input), nil)
	if out := env.Stdout.String() + env.Stderr.String(); got != status || !strings.Contains(out, says) {
		t.Fatalf("%s of %s: status %d, %s; want %d and %q", action, plug, got, out, status, says)
	}
}

// connected stands among the votes for the line that a watcher logs when it has subscribed.
const connected api.VoteVerb = "connected"

// recorder notes the votes of a watcher.
type recorder struct {
	guestwatch.Host
	watcher *watcher
	t       *testing.T
	env     platform.Env

	mu    sync.Mutex
	votes []api.VoteVerb
}

func (r *recorder) Env() platform.Env    { return r.env }
func (r *recorder) Infof(string, ...any) { r.Vote(fencing.Vote{Verb: connected}) }
func (r *recorder) Warnf(string, ...any) {}
func (r *recorder) ProveAgain()          {}

func (r *recorder) Vote(v fencing.Vote) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.votes = append(r.votes, v.Verb)
}

// expect waits for a vote, and forgets it with those before. None of those may be one of never.
func (r *recorder) expect(verb api.VoteVerb, never ...api.VoteVerb) {
	r.t.Helper()
	platformtest.Eventually(r.t, "the vote "+string(verb), func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		i := slices.Index(r.votes, verb)
		if i < 0 {
			return fmt.Errorf("got %v", r.votes)
		}
		if slices.ContainsFunc(r.votes[:i], func(v api.VoteVerb) bool { return slices.Contains(never, v) }) {
			r.t.Errorf("got %v, and want none of %v before %s", r.votes, never, verb)
		}
		r.votes = r.votes[i+1:]
		return nil
	})
}

// watch follows the guest g as node 1.
func watch(t *testing.T, uri string) *recorder {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"><fence><method name="1"><device name="kvm" port="g"/></method></fence>
		</clusternode></clusternodes><fencedevices>
		<fencedevice name="kvm" agent="fence_libvirt" uri="`+uri+`" login_timeout="60" shell_timeout="60"/>
		</fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	r := &recorder{t: t, env: realEnv(t).Env}
	r.watcher = Driver{}.Watch(t.Context(), r, config.Decode(doc), true).(*watcher)
	r.expect(api.VoteWatch)
	return r
}

const ok, failed, off = agentproto.ExitOK, agentproto.ExitFailed, agentproto.ExitOff

func TestReal_Ends(t *testing.T) {
	t.Parallel()
	h := startHost(t, "a")
	h.load("define", "g")
	r := watch(t, h.uri)
	fenceAt(t, h.uri, "status", "nobody", failed, "no host in uri has such a guest")
	fenceAt(t, h.uri, "status", "g", failed, "has not seen it stop")
	fenceAt(t, h.uri, "on", "g", ok, "Powered ON")
	fenceAt(t, h.uri, "list-status", "", ok, ",ON\n")
	fenceAt(t, h.uri+"-ro", "off", "g", failed, "correct privileges")

	h.virsh("suspend g; resume g; qemu-monitor-command g --hmp 'o /b 0x505 1'") // The guest's word for a panic.
	r.expect(api.VoteFailed, api.VoteOff)
	fenceAt(t, h.uri, "status", "g", ok, "ON")
	fenceAt(t, h.uri, "reboot", "g", ok, "Rebooted")
	r.expect(api.VoteOff)

	h.signal("KILL", "pid", "")
	r.expect(connected, api.VoteOff)
	h.signal("KILL", "qemu/g.pid", "")
	r.expect(api.VoteOff)
	fenceAt(t, h.uri, "status", "g", off, "OFF")

	h.load("create", "g2")
	if err := r.watcher.checkProvable(t.Context(), r.watcher.devices[0], "g2"); err == nil {
		t.Error("a transient guest may be switched off early")
	}
	fenceAt(t, h.uri, "reboot", "g2", ok, "was transient")
}

func TestReal_Doubts(t *testing.T) {
	t.Parallel()
	h := startHost(t, "a")
	h.load("define", "g")
	h.virsh("start g; managedsave g")
	fenceAt(t, h.uri, "status", "g", ok, "ON")
	fenceAt(t, h.uri, "off", "g", ok, "Powered OFF")
	fenceAt(t, h.uri, "status", "g", off, "OFF")

	h.virsh("start", "g")
	h.signal("STOP", "pid", "")
	fenceAt(t, h.uri, "status", "g", failed, "no answer in 100 ms", "login_timeout=0.1")
	h.signal("KILL", "pid", "rm qemu/g.xml") // libvirtd forgets the guest, which runs on.
	h.await()
	fenceAt(t, h.uri, "status", "g", failed, "has not seen it stop")
	fenceAt(t, h.uri, "off", "g", failed, `"write" lock`)
}

func TestReal_Migration(t *testing.T) {
	t.Parallel()
	a, b := startHost(t, "a"), startHost(t, "b")
	both := a.uri + "," + b.uri
	a.load("define", "g")
	a.virsh("start", "g")
	b.await()
	r := watch(t, both)

	a.virsh("migrate", "--live", "--unsafe", "--persistent", "g", b.uri, "--migrateuri", "unix://"+b.dir+"/migration")
	r.expect(api.VoteMoving, api.VoteOff)
	r.expect(api.VoteArrived, api.VoteOff)
	platformtest.Eventually(t, "the watcher has heard both hosts", func() error {
		r.watcher.mu.Lock()
		defer r.watcher.mu.Unlock()
		if at := r.watcher.devices[0].guests[0].at; !slices.Equal(at, []presence{absent, present}) {
			return fmt.Errorf("it has %v", at)
		}
		return nil
	})
	fenceAt(t, a.uri, "off", "g", failed, "it has migrated from")
	fenceAt(t, a.uri, "on", "g", failed, "it has migrated from")
	fenceAt(t, both, "status", "g", ok, "ON")
	b.virsh("destroy", "g")
	r.expect(api.VoteOff)
	fenceAt(t, both, "status", "g", off, "OFF")

	b.virsh("domjobinfo", "g", "--completed") // Now b forgets the arrival.
	fenceAt(t, both, "status", "g", failed, "remembers its arrival")
	fenceAt(t, both, "off", "g", ok, "Already OFF")
}
