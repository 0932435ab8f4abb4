package vm

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const qemuProcess = 77

// vmHost is a node with a fake virsh and the guest "db".
type vmHost struct {
	agentstest.FakeMachine
	// state is what domstate prints. With "error" it fails as it does when libvirtd ends, and so does all else.
	// With "undefined" only that command fails.
	state string
	// disk is the element of the guest's disk, and managedSave says that libvirt has saved its memory.
	disk        string
	managedSave bool
	// obeyed are the signals that end QEMU.
	obeyed []int
	// migration is the effect of a migration that reports success. Without it, a migration fails.
	migration func()
}

func newVMHost(t *testing.T, state string) *vmHost {
	h := &vmHost{FakeMachine: agentstest.NewFakeMachine(t), state: state,
		disk: `<disk type="file"><source file="/disk"/></disk>`}
	h.Env.Clock.Auto = true
	h.File("/usr/bin/virsh", "")
	h.File("/disk", "data")
	h.Env.Runner.Programs = map[string]platformtest.Program{"virsh": {Do: h.virsh}}
	return h
}

func (h *vmHost) startQEMU(state string) {
	h.AddProcess(qemuProcess, "/usr/bin/qemu-system-s390x", state, qemuProcess)
	h.File("/proc/77/comm", "qemu-system-s39\n")
	h.File("/proc/77/cmdline", "qemu\x00-name\x00guest=db,debug-threads=on\x00")
}

func (h *vmHost) virsh(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	verb := cmd.Args[5]
	if h.state == "error" || h.state == "undefined" && verb != "list" || verb == "migrate" && h.migration == nil {
		io.WriteString(cmd.Stderr, "error: failed to get domain 'db'\n")
		return platform.Result{ExitCode: 1}, nil
	}
	switch verb {
	case "domstate":
		io.WriteString(cmd.Stdout, h.state+"\n")
	case "dumpxml":
		io.WriteString(cmd.Stdout, "<domain><devices>"+h.disk+"</devices></domain>")
	case "dominfo":
		io.WriteString(cmd.Stdout, "Managed save:   "+map[bool]string{true: "yes", false: "no"}[h.managedSave])
	case "migrate":
		h.migration()
	case "managedsave-remove":
		h.managedSave = false
	case "save", "shutdown", "destroy":
		if h.state == "shut off (unknown)" {
			return platform.Result{ExitCode: 1}, nil
		}
		if verb == "save" {
			h.File("/snap", "memory")
		}
		h.state = "shut off (saved)"
		h.EndProcess(qemuProcess)
	}
	return platform.Result{}, nil
}

// want runs an action, and returns the commands of virsh so far.
func (h *vmHost) want(code int, action string, params ...string) string {
	h.T.Helper()
	a := Agent(agents.Machine{IsRoot: true, Kill: h.Killer(h.obeyed...)})
	params = append(params, "name=db", "hypervisor=qemu")
	if got := agentstest.Do(h.T, h.Env, a, agents.InProcess, action, 0, params...); got != code {
		h.T.Errorf("%s: %d, want %d\n%s", action, got, code, h.Env.Log)
	}
	return agentstest.CommandLines(h.Env.Runner.Calls)
}

func TestVM_States(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		// process is the state of QEMU, which no signal ends.
		name, state, process string
		status, start, stop  int
	}{
		{"running", "running (booted)", "S", agents.OK, agents.OK, agents.OK},
		{"off", "shut off (destroyed)", "", agents.NotRunning, agents.OK, agents.OK},
		{"paused by a person", "paused (user)", "S", agents.OK, agents.OK, agents.OK},
		{"paused by its disk", "paused (I/O error)", "S", agents.Generic, agents.Generic, agents.OK},
		{"paused by KVM", "paused (unknown)", "S", agents.Generic, agents.Generic, agents.OK},
		{"asleep", "pmsuspended (unknown)", "S", agents.Generic, agents.Generic, agents.OK},
		{"stopped by a signal", "running (booted)", "T", agents.Generic, agents.Generic, agents.OK},
		{"libvirtd ends", "error", "S", agents.OK, agents.OK, agents.Generic},
		{"libvirtd ends, and the guest has", "error", "", agents.Generic, agents.Unknown, agents.OK},
		{"not defined", "undefined", "", agents.NotRunning, agents.Generic, agents.OK},
		{"not defined, but running", "undefined", "S", agents.Unknown, agents.Unknown, agents.Generic},
		{"lost by libvirt", "shut off (unknown)", "S", agents.Unknown, agents.Unknown, agents.Generic},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := newVMHost(t, tc.state)
			if tc.process != "" {
				h.startQEMU(tc.process)
			}
			h.want(tc.status, "status")
			h.want(tc.start, "start")
			h.want(tc.stop, "stop")
		})
	}
}

func TestVM_StopEndsQEMUItself(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"error", "shut off (unknown)"} {
		h := newVMHost(t, state)
		h.obeyed = []int{agents.SIGTERM}
		h.startQEMU("S")
		h.want(agents.Generic, "stop", "no_kill=1")
		h.want(agents.BadArguments, "stop", "hypervisor=wrong")
		h.want(agents.OK, "stop")
	}
}

// The processes of this node say nothing about a guest on another host.
func TestVM_RemoteHypervisor(t *testing.T) {
	t.Parallel()
	newVMHost(t, "error").want(agents.Unknown, "stop", "hypervisor_uri=qemu+ssh://host/system")
	newVMHost(t, "undefined").want(agents.OK, "stop", "hypervisor_uri=qemu+ssh://host/system")
}

func TestVM_FailedMigration(t *testing.T) {
	t.Parallel()
	h := newVMHost(t, "running (booted)")
	h.Env.Vars["OCF_RESKEY_CRM_meta_migrate_target"] = "n2"
	h.want(migrateUncertain, "migrate")
	h.state = "undefined"
	h.want(agents.NotConfigured, "migrate")
}

func TestVM_MigrationIsReadBack(t *testing.T) {
	t.Parallel()
	h := newVMHost(t, "running (booted)")
	h.startQEMU("S")
	h.Env.Vars["OCF_RESKEY_CRM_meta_migrate_target"] = "n2"
	h.migration = func() {}
	h.want(migrateUncertain, "migrate")
	h.migration = func() { h.state = "shut off (migrated)" }
	h.want(agents.Generic, "migrate")
	h.migration = func() { h.EndProcess(qemuProcess) }
	h.want(agents.OK, "migrate")
}

func TestVM_FindsQEMU(t *testing.T) {
	t.Parallel()
	const line = "qemu\x00-name\x00guest=a,,b,debug-threads=on\x00-uuid\x006f1f\x00"
	for _, tc := range []struct {
		name, guest string
		files       map[string]string
		want        int
	}{
		{"a comma", "a,b", nil, qemuProcess},
		{"another guest", "a", nil, 0},
		{"a UUID", "6F1F", nil, qemuProcess},
		{"another emulator", "a,b", map[string]string{"/proc/77/comm": "emu\n", qemuRunFolder + "a,b.pid": "77"},
			qemuProcess},
		{"one thread is left", "a,b", map[string]string{"/proc/77/cmdline": "", "/proc/77/task/78/cmdline": line},
			qemuProcess},
	} {
		h := newVMHost(t, "")
		h.Env.Env.Clock = platform.SystemClock{}
		h.startQEMU("S")
		h.File("/proc/77/cmdline", line)
		for name, text := range tc.files {
			h.File(name, text)
		}
		g := &guest{c: &agents.Call{Env: h.Env.Env, Params: []agents.Param{{Name: "name", Value: tc.guest}}}}
		if got := g.qemuPID(); got != tc.want {
			t.Errorf("%s: process %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestVM_Snapshot(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		// changed is written between the stop and the start.
		name, state, disk, changed string
		saves, restores            bool
	}{
		{"nothing has changed", "running (booted)", "", "", true, true},
		{"the disk has changed", "running (booted)", "", "/disk", true, false},
		{"somebody else has saved it", "running (booted)", "", "/snap", true, false},
		{"a block device", "running (booted)", `<disk type="block"><source dev="/disk"/></disk>`, "", false, false},
		{"a device that is called a file", "running (booted)", `<disk><source file="/usr"/></disk>`, "", false, false},
		{"a CD", "running (booted)", `<disk type="block"><source dev="/cd"/><readonly/></disk>`, "", true, true},
		{"an I/O error", "paused (I/O error)", "", "", false, false},
		{"no record of the disks", "shut off (saved)", "", "/snap", false, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			h := newVMHost(t, tc.state)
			h.disk += tc.disk
			h.want(agents.OK, "stop", "snapshot=/snap")
			if tc.changed != "" {
				h.File(tc.changed, "written on another node")
			}
			calls := h.want(agents.OK, "start", "snapshot=/snap")
			if strings.Contains(calls, "-- save") != tc.saves ||
				strings.Contains(calls, "-- restore") != tc.restores ||
				strings.Contains(calls, "--force-boot") == tc.restores {
				t.Errorf("want a save %v and a restore %v:\n%s", tc.saves, tc.restores, calls)
			}
			if _, err := h.Env.FS.Stat("/snap"); err == nil {
				t.Error("the snapshot is still there")
			}
		})
	}
}

func TestVM_ManagedSave(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"stop", "start"} {
		h := newVMHost(t, "shut off (saved)")
		h.managedSave = true
		if calls := h.want(agents.OK, action); h.managedSave {
			t.Errorf("%s leaves the saved memory:\n%s", action, calls)
		}
	}
}

// TestVM_ProcessOfAUser: without libvirt, QEMU's process tells that a guest runs. A
// user can start one with any argument.
func TestVM_ProcessOfAUser(t *testing.T) {
	t.Parallel()
	for user, want := range map[string]int{"1000": 0, "0": 77, "107": 77, "64055": 77} {
		m := agentstest.NewFakeMachine(t)
		m.AddProcess(77, "/usr/bin/qemu-system-s390x", "S", 77)
		m.File("/proc/77/comm", "qemu-system-s39\n")
		m.File("/proc/77/cmdline", "qemu\x00-name\x00guest=db,debug\x00")
		m.File("/proc/77/status", "Name:\tq\nUid:\t"+user+"\t"+user+"\t"+user+"\t"+user+"\nGid:\t0\n")
		g := &guest{c: &agents.Call{Env: m.Env.Env, Params: []agents.Param{{Name: "name", Value: "db"}}}}
		if got := g.qemuPID(); got != want {
			t.Errorf("user %s: process %d, want %d", user, got, want)
		}
	}
}

// TestShutdownWait_Enforced: after an import, a guest has as long to shut down as it had under Pacemaker.
func TestShutdownWait_Enforced(t *testing.T) {
	t.Parallel()
	for enforced, want := range map[time.Duration]time.Duration{0: vmWait, 20 * time.Minute: 10 * time.Minute} {
		g := guest{c: &agents.Call{Enforced: enforced}}
		if got := g.shutdownWait(); got != want {
			t.Errorf("with a timeout of %v: got %v, want %v", enforced, got, want)
		}
	}
}
