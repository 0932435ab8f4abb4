//go:build linux && system

package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

// secondNode returns another device for the disk of a loop device, and the file that both are on.
func secondNode(t *testing.T, device string) (other, image string) {
	t.Helper()
	image = runTool(t, "losetup", "-n", "-O", "BACK-FILE", device)
	other = runTool(t, "losetup", "-f", "--show", image)
	t.Cleanup(func() { _ = exec.Command("losetup", "-d", other).Run() })
	return other, image
}

// mountedAt mounts a device in a new folder, whose name is hard for a shell.
func mountedAt(t *testing.T, device string) FileSystem {
	t.Helper()
	point := filepath.Join(t.TempDir(), "a b&c:d")
	runTool(t, "mount", "--mkdir", device, point)
	t.Cleanup(func() { _ = exec.Command("umount", point).Run() })
	return FileSystem{Type: "fs", Params: map[string]string{"name": "x", "device": device, "mountpoint": point}}
}

// followAdvice runs the command that an error recommends.
func followAdvice(t *testing.T, err error) {
	t.Helper()
	_, command, found := strings.Cut(fmt.Sprint(err), `run "`)
	if !found {
		t.Fatalf("no advice in: %v", err)
	}
	command, _, _ = strings.Cut(command, `"`)
	runTool(t, "sh", "-c", command)
}

func TestGrow_Mounted(t *testing.T) {
	for _, kind := range []string{"xfs", "ext4"} {
		t.Run(kind, func(t *testing.T) {
			testskip.IfNoGuestProgram(t, "mkfs."+kind, "losetup")
			may, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_SYS_RESOURCE, 0, 0, 0)
			if may != 1 && kind == "ext4" {
				testskip.Kernel(t, "CAP_SYS_RESOURCE", "ext4 grows a mounted file system only with that capability")
			}
			ctx, env := t.Context(), agentstest.RealEnv(t).Env
			device := loopDevice(t, 320*mib, "mkfs."+kind, "-q")
			_, image := secondNode(t, device)
			f := mountedAt(t, device)
			grow := func(want uint64) []SharedDisk {
				t.Helper()
				disks, err := f.Rescan(ctx, env, "")
				if err != nil {
					t.Fatal(err)
				}
				if l, err := f.Grow(ctx, env, disks, Extension{}); err != nil || l.Size != want {
					t.Fatalf("%+v, %v; want %d bytes", l, err, want)
				}
				return disks
			}
			old := grow(320 * mib)
			runTool(t, "truncate", "-s", "400M", image)
			runTool(t, "losetup", "-c", device)
			if l, err := f.Grow(ctx, env, old, Extension{}); err == nil || l.Size != 320*mib {
				t.Errorf("it has grown to a size that no other node has confirmed: %+v, %v", l, err)
			}
			runTool(t, "truncate", "-s", "640M", image)
			grow(640 * mib)
			runTool(t, "fallocate", "-l", "400M", f.Dir()+"/more than before")
		})
	}
}

// lyingGrower is a runner on which the programs that grow a file system succeed without doing so.
type lyingGrower struct{ platform.Runner }

func (r lyingGrower) Start(ctx context.Context, c platform.Cmd) (platform.Process, error) {
	if c.Args[0] == "sh" {
		c.Args = []string{"sh", "-c", "true"}
	}
	return r.Runner.Start(ctx, c)
}

func TestGrow_Guards(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	ctx, env := t.Context(), agentstest.RealEnv(t).Env
	device := loopDevice(t, 32*mib, "mkfs.ext4", "-q")
	_, image := secondNode(t, device)
	f := mountedAt(t, device)
	runTool(t, "truncate", "-s", "64M", image)
	disks, err := f.Rescan(ctx, env, "")
	if err != nil {
		t.Fatal(err)
	}
	lying := env
	lying.Runner = lyingGrower{env.Runner}
	if _, err := f.Grow(ctx, lying, disks, Extension{}); !strings.Contains(fmt.Sprint(err), "32 MiB of the 64 MiB") {
		t.Errorf("a program that does nothing: %v", err)
	}
	c := f.look(env)
	m, err := f.mounted(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	if err := runInside(ctx, c, m, []string{"sh", "-c", `! umount "$PWD"`}); err != nil {
		t.Errorf("the file system can be unmounted while it grows: %v", err)
	}
	runTool(t, "umount", f.Dir())
	if err := runInside(ctx, c, m, []string{"true"}); !strings.Contains(fmt.Sprint(err), "no longer mounted") {
		t.Errorf("after the service has left: %v", err)
	}
}

func TestExamineMount_SmallerThanItsFileSystem(t *testing.T) {
	testskip.IfForeign(t, "mkfs and losetup")
	for _, kind := range []string{"xfs", "ext4", "ext2"} {
		device := loopDevice(t, 320*mib)
		standby, image := secondNode(t, device)
		runTool(t, "truncate", "-s", "400M", image)
		runTool(t, "losetup", "-c", device)
		runTool(t, "mkfs."+kind, "-q", device)
		f := FileSystem{Type: "fs", Params: map[string]string{"name": "x", "device": standby, "mountpoint": "/x"}}
		examine := func() error {
			_, err := ExamineMount(t.Context(), agents.PreflightResource{Type: "fs", Active: true},
				f.look(agentstest.RealEnv(t).Env), agentstest.RealMachine())
			return err
		}
		err := examine()
		if !strings.Contains(fmt.Sprint(err), "80 MiB smaller there than its file system") {
			t.Fatalf("%s: %v", kind, err)
		}
		followAdvice(t, err)
		if err := examine(); err != nil {
			t.Errorf("%s, after the advice: %v", kind, err)
		}
	}
}

func TestRescan_Partition(t *testing.T) {
	testskip.IfForeign(t, "losetup and partx")
	ctx, env := t.Context(), agentstest.RealEnv(t).Env
	disk := loopDevice(t, 32*mib)
	_, image := secondNode(t, disk)
	partition := func(size uint32) { // It writes an MBR with one partition, as another node would.
		table := make([]byte, sysSector)
		table[450], table[510], table[511] = 0x83, 0x55, 0xaa
		binary.LittleEndian.PutUint32(table[454:], mib/sysSector)
		binary.LittleEndian.PutUint32(table[458:], size/sysSector)
		if err := os.WriteFile(image+".mbr", table, 0o600); err != nil {
			t.Fatal(err)
		}
		runTool(t, "dd", "if="+image+".mbr", "of="+image, "conv=notrunc,fsync")
	}
	partition(31 * mib)
	runTool(t, "partx", "-a", disk)
	t.Cleanup(func() { _ = exec.Command("partx", "-d", disk).Run() })
	runTool(t, "truncate", "-s", "64M", image)
	partition(63 * mib)
	c, d := FileSystem{}.look(env), deviceNamed(filepath.Base(disk)+"p1")
	if err := d.rescan(ctx, c); err != nil || d.size(c) != 63*mib {
		t.Errorf("the partition has %d bytes: %v", d.size(c), err)
	}
	if advice := d.adviseLayer(c); !strings.Contains(advice, "growpart "+disk+" 1") {
		t.Errorf("the advice is %q", advice)
	}
}

// The volume is never active, so this needs no device mapper.
func TestGrow_Volume(t *testing.T) {
	testskip.IfNoGuestProgram(t, "vgcreate", "losetup")
	device := loopDevice(t, 64*mib)
	standby, image := secondNode(t, device)
	group, _ := newNames()
	nodeWith := func(device string) platform.Env {
		conf, env := t.TempDir(), agentstest.RealEnv(t).Env
		text := fmt.Sprintf("global/activation=0\ndevices/global_filter=[\"a|^%s$|\",\"r|.|\"]\n", device)
		if err := os.WriteFile(conf+"/lvm.conf", []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		t.Setenv("LVM_SYSTEM_DIR", conf) // for the programs of the test itself
		env.Runner = withEnv{env.Runner, "LVM_SYSTEM_DIR=" + conf}
		return env
	}
	ctx, n2, n1 := t.Context(), nodeWith(standby), nodeWith(device)
	runTool(t, "vgcreate", group, device)
	runTool(t, "lvcreate", "-an", "-Zn", "-L", "60M", "-n", "my-lv", group)
	runTool(t, "truncate", "-s", "128M", image)
	disks, err := FileSystem{}.Rescan(ctx, n1, group)
	if err != nil || len(disks) != 1 || disks[0].Size != 128*mib {
		t.Fatalf("%+v, %v", disks, err)
	}
	l := Layout{DeviceSize: 60 * mib}
	err = errors.Join(l.readVolume(ctx, FileSystem{}.look(n1), group+"-my--lv"), CheckGroupSize(ctx, n2, group))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		Extension
		size, says string
	}{
		{Extension{To: 80 * mib}, "80.00m", "<nil>"}, {Extension{To: 900 * mib}, "80.00m", "has 44 MiB free"},
		{Extension{All: true}, "124.00m", "<nil>"}, {Extension{All: true}, "124.00m", "<nil>"},
	} {
		err := extendVolume(ctx, n1, l, disks, step.Extension)
		size := runTool(t, "lvs", "--noheadings", "-o", "lv_size", group)
		if !strings.Contains(fmt.Sprint(err), step.says) || !strings.HasSuffix(size, step.size) {
			t.Errorf("%+v: %s, %v", step, size, err)
		}
	}
	followAdvice(t, CheckGroupSize(ctx, n2, group))
	if err := CheckGroupSize(ctx, n2, group); err != nil {
		t.Errorf("after the advice: %v", err)
	}
}
