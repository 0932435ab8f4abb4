package storage

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestMounters_WhatIsRun(t *testing.T) {
	t.Parallel()
	const nfs = "50 1 0:44 / /mnt/nfs rw - nfs4 srv:/export/ rw\n"
	const gfs = "51 1 253:6 / /var/www/html rw - gfs2 /dev/dm-6 rw\n"
	machine := agents.Machine{Kill: func(int, int) error { return nil }, Reboot: func() error { return nil }}
	for _, tc := range []struct {
		name      string
		agent     *agents.Agent
		dialect   agents.Dialect
		mounts    string
		action    string
		params    []string
		others    int
		want      int
		calls     string
		afterward string
	}{
		{name: "NFS gets rgmanager's options", agent: NetFS(machine), action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=srv", "export=/export"},
			calls:  "mount -t nfs -o sync,soft,noac srv:/export /mnt/nfs"},
		{name: "NFS version 4 over IPv6", agent: NetFS(machine), action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=2001:db8::1", "export=/", "fstype=nfs4", "options=ro"},
			calls:  "mount -t nfs4 -o ro [2001:db8::1]:/ /mnt/nfs"},
		{name: "NFS never mounts in the background", agent: NetFS(machine), action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=srv", "export=/export", "options=hard,bg,vers=4"},
			calls:  "mount -t nfs -o hard,vers=4 srv:/export /mnt/nfs"},
		{name: "CIFS", agent: NetFS(machine), action: "start",
			params: []string{"mountpoint=/mnt/c", "host=srv", "export=data", "fstype=cifs"},
			calls:  "mount -t cifs -o guest //srv/data /mnt/c"},
		{name: "NFS that is mounted", agent: NetFS(machine), mounts: nfs, action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=srv", "export=/export"}},
		{name: "a mount point in use", agent: NetFS(machine), mounts: nfs, action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=other", "export=/export"}, want: agents.BadArguments},
		{name: "no_unmount", agent: NetFS(machine), mounts: nfs, action: "stop",
			params: []string{"mountpoint=/mnt/nfs", "host=srv", "export=/export", "no_unmount=1"}},
		{name: "an option in the place of a host", agent: NetFS(machine), action: "start",
			params: []string{"mountpoint=/mnt/nfs", "host=-o", "export=/export"}, want: agents.BadArguments},
		{name: "an option in the place of a mount point", agent: NetFS(machine), action: "stop",
			params: []string{"mountpoint=-a", "host=srv", "export=/export"}},
		{name: "a file system of another agent", agent: FS(machine), action: "start",
			params: []string{"mountpoint=/m", "device=/dev/x", "fstype=nfs"}, want: agents.BadArguments},
		{name: "options with a blank", agent: FS(machine), action: "start",
			params: []string{"mountpoint=/m", "device=/dev/x", "options=ro -o rw"}, want: agents.BadArguments},
		{name: "a device that is not there", agent: FS(machine), action: "start",
			params: []string{"mountpoint=/m", "device=/dev/none"}, want: agents.BadArguments},
		{name: "a device that is a file", agent: FS(machine), action: "start",
			params: []string{"mountpoint=/m", "device=/sbin/mount"}, want: agents.BadArguments},
		{name: "stop without the device", agent: FS(machine), action: "stop",
			params: []string{"mountpoint=/m", "device=/dev/none"}},
		{name: "status without the device", agent: FS(machine), action: "status",
			params: []string{"mountpoint=/m", "device=/dev/none"}, want: agents.NotRunning},
		{name: "a cluster file system stays mounted", agent: ClusterFS(machine), mounts: gfs, action: "stop",
			params: []string{"mountpoint=/var/www/html", "device=/dev/dm-6"}},
		{name: "a cluster file system that another service uses", agent: ClusterFS(machine), mounts: gfs,
			action: "stop", others: 1,
			params: []string{"mountpoint=/var/www/html", "device=/dev/dm-6", "force_unmount=1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := agentstest.EnvWithMounts(t, tc.mounts)
			var list []agents.Param
			for _, p := range tc.params {
				k, v, _ := strings.Cut(p, "=")
				list = append(list, agents.Param{Name: k, Value: v})
			}
			c, err := tc.agent.NewCallFor(env.Env, tc.action, 0, "x", list)
			if err != nil {
				t.Fatal(err)
			}
			c.Dialect, c.Others = tc.dialect, tc.others
			if got := tc.agent.Do(t.Context(), c); got != tc.want {
				t.Errorf("%d, want %d\n%s%s", got, tc.want, env.Stdout, env.Stderr)
			}
			if diff := cmp.Diff(tc.calls, agentstest.CommandLines(env.Runner.Calls)); diff != "" {
				t.Errorf("programs (-want +got):\n%s", diff)
			}
		})
	}
}

func TestMounters_SuccessWithoutAMount(t *testing.T) {
	t.Parallel()
	env := agentstest.EnvWithMounts(t, "")
	env.Runner.Programs["mount"] = platformtest.Program{}
	status := agentstest.Do(t, env, NetFS(agents.Machine{}), agents.RGManager, "start", 0, "mountpoint=/m", "host=h",
		"export=/x", "options=nofail")
	if status != agents.Generic || !strings.Contains(env.Stdout.String(), "h:/x is not mounted on /m") {
		t.Errorf("status %d\n%s", status, env.Stdout)
	}
}

// With self_fence, a stop reboots the node only if the mount itself hangs.
func TestNetFS_SelfFence(t *testing.T) {
	t.Parallel()
	for name, look := range map[string]platform.Result{
		"it answers": {}, "its file handle is stale": {ExitCode: 1}, "it hangs": {ExitCode: -1, TimedOut: true},
	} {
		env := agentstest.EnvWithMounts(t, "50 1 0:44 / /m rw - nfs4 h:/x rw\n", "stat", "sync")
		env.Runner.Programs["stat"] = platformtest.Program{
			Do: func(context.Context, platform.Cmd) (platform.Result, error) { return look, nil },
		}
		env.Runner.Programs["umount"] = platformtest.Program{
			Do: func(context.Context, platform.Cmd) (platform.Result, error) {
				return platform.Result{}, env.FS.WriteFile("/proc/self/mountinfo", nil, 0o644)
			},
		}
		rebooted := false
		a := NetFS(agents.Machine{Reboot: func() error { rebooted = true; return nil }})
		agentstest.Do(t, env, a, agents.RGManager, "stop", 0, "mountpoint=/m", "host=h", "export=/x", "self_fence=1")
		if rebooted != look.TimedOut {
			t.Errorf("%s: rebooted is %v\n%s", name, rebooted, env.Stdout)
		}
	}
}

// TestNetFS_PasswordStaysSecret: other users can read command lines, and logs go
// to many places.
func TestNetFS_PasswordStaysSecret(t *testing.T) {
	t.Parallel()
	env := agentstest.EnvWithMounts(t, "")
	var got []string
	env.Runner.Programs["mount"] = platformtest.Program{Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		got = append(slices.Clone(cmd.Args), cmd.Env...)
		return platform.Result{ExitCode: 32}, nil
	}}
	status := agentstest.Do(t, env, NetFS(agents.Machine{}), agents.RGManager, "start", 0, "name=n", "mountpoint=/m",
		"host=h", "export=x",
		"fstype=cifs",
		"options=username=u,password=S3CRET,uid=0")
	if status == 0 || !slices.Contains(got, "username=u,uid=0") || !slices.Contains(got, "PASSWD=S3CRET") {
		t.Errorf("status %d, mount was given %q", status, got)
	}
	for _, other := range []string{"fstype=nfs", "fstype=davfs"} { // whose options nobody else takes
		status = agentstest.Do(t, env, NetFS(agents.Machine{}), agents.RGManager, "start", 0, "name=n",
			"mountpoint=/m", "host=h", "export=/x",
			other, "options=password=S3CRET")
		if status == 0 || !slices.Contains(got, "password=S3CRET") {
			t.Errorf("%s: status %d, mount was given %q", other, status, got)
		}
	}
	if log := env.Stdout.String() +
		env.Stderr.String(); strings.Contains(log, "S3CRET") || !strings.Contains(log, "error=32") {
		t.Errorf("the log has it:\n%s", log)
	}
}

// TestMounters_LogOfTheManual: the lines of the manual, section 6.10.
func TestMounters_LogOfTheManual(t *testing.T) {
	t.Parallel()
	env := agentstest.EnvWithMounts(t, "51 1 253:6 / /var/www/html rw - gfs2 /dev/dm-6 rw\n")
	env.Env.FS = blockFS{env.Env.FS}
	agentstest.Do(t, env, ClusterFS(agents.Machine{}), agents.RGManager, "status", 0, "name=ZHA-GFS",
		"mountpoint=/var/www/html",
		"device=/dev/dm-6")
	agentstest.Write(t, env, "proc/self/mountinfo", "")
	agentstest.Do(t, env, ClusterFS(agents.Machine{}), agents.RGManager, "start", 0, "name=ZHA-GFS",
		"mountpoint=/var/www/html",
		"device=/dev/dm-6", "fstype=gfs2")
	want := "<debug> Checking fs \"x\", level 0\n<info> creating mount point /var/www/html for device /dev/dm-6\n" +
		"<info> mounting /dev/dm-6 on /var/www/html\n<debug> mount -t gfs2 /dev/dm-6 /var/www/html\n"
	if diff := cmp.Diff(want, env.Stdout.String()); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

// blockFS says that everything in /dev is a block device.
type blockFS struct{ platform.FS }

func (b blockFS) Stat(name string) (os.FileInfo, error) {
	if strings.HasPrefix(name, "/dev/") {
		return blockInfo{}, nil
	}
	return b.FS.Stat(name)
}

type blockInfo struct{ os.FileInfo }

func (blockInfo) Mode() os.FileMode { return os.ModeDevice }

// deadFS is a file system with a mount point at which every look hangs.
type deadFS struct {
	platform.FS
	t     *testing.T
	point string
	gone  *atomic.Bool
}

func (d deadFS) look(name string) {
	if !d.gone.Load() && (name == d.point || strings.HasPrefix(name, d.point+"/")) {
		d.t.Errorf("%s is looked at: while its server is gone, that hangs", name)
	}
}

func (d deadFS) Path(name string) string { d.look(name); return d.FS.Path(name) }

func (d deadFS) Stat(name string) (os.FileInfo, error) { d.look(name); return d.FS.Stat(name) }

func (d deadFS) Lstat(name string) (os.FileInfo, error) { d.look(name); return d.FS.Lstat(name) }

func (d deadFS) Readlink(name string) (string, error) { d.look(name); return d.FS.Readlink(name) }

// TestMounters_DeadServer: no action looks at what does not answer, but for the
// program of the check, which is killed; the stop gets as far as umount, and
// has that not look either.
func TestMounters_DeadServer(t *testing.T) {
	t.Parallel()
	const mounted = "50 1 0:44 / /mnt/nfs rw - nfs4 srv:/export rw\n"
	for _, tc := range []struct{ name, action, point, calls string }{
		{"a start", "start", "/mnt/nfs", ""},
		{"a check", "status", "/mnt/nfs", "netfs.sh access"},
		{"a check through a symlink", "status", "/srv/a/../data/", "netfs.sh access"},
		{"a stop", "stop", "/mnt/nfs", "umount -c /mnt/nfs\numount -f -c /mnt/nfs"},
		{"a stop through a symlink", "stop", "/srv/data", "umount -c /mnt/nfs\numount -f -c /mnt/nfs"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := agentstest.EnvWithMounts(t, mounted)
			var gone atomic.Bool
			env.Env.FS = deadFS{env.Env.FS, t, "/mnt/nfs", &gone}
			env.Runner.Programs["umount"] = platformtest.Program{Do: func(
				_ context.Context, cmd platform.Cmd,
			) (platform.Result, error) {
				if cmd.Args[1] != "-f" {
					return platform.Result{ExitCode: 32}, nil
				}
				agentstest.Write(t, env, "proc/self/mountinfo", "")
				gone.Store(true)
				return platform.Result{}, nil
			}}
			if err := os.MkdirAll(filepath.Join(env.Root, "srv/a"), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink("../mnt/./nfs", filepath.Join(env.Root, "srv/data")); err != nil {
				t.Fatal(err)
			}
			a := NetFS(agents.Machine{Kill: func(int, int) error { return nil }})
			if got := agentstest.Do(t, env, a, agents.RGManager, tc.action, 0, "mountpoint="+tc.point, "host=srv",
				"export=/export",
				"force_unmount=1"); got != agents.OK {
				t.Errorf("status %d\n%s", got, env.Stdout)
			}
			if diff := cmp.Diff(tc.calls, agentstest.CommandLines(env.Runner.Calls)); diff != "" {
				t.Errorf("programs (-want +got):\n%s", diff)
			}
		})
	}
}

// TestPlace: as the kernel resolves a path, as far as nothing is mounted there.
func TestPlace(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for name, target := range map[string]string{
		"abs": "/x/y", "rel": "x/../x/./y", "up": "x/up", "x/up": "../../..", "loop": "loop",
		"host": filepath.Join(env.Root, "x"),
	} {
		if err := os.MkdirAll(filepath.Join(env.Root, "x/y"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(target, filepath.Join(env.Root, name)); err != nil {
			t.Fatal(err)
		}
	}
	c := &agents.Call{Env: env.Env}
	for name, want := range map[string]string{
		"/": "/", "/x//y/": "/x/y", "/abs/z": "/x/y/z", "/rel": "/x/y", "/up": "/", "/loop": "/loop",
		"/host/y": "/x/y", "/none/x": "/none/x",
	} {
		if got := c.ResolveMountPoint(name, nil); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
	if got := c.ResolveMountPoint("/abs/z", []agents.Mount{{Point: "/abs"}}); got != "/abs/z" {
		t.Errorf("with a mount on it /abs is %s", got)
	}
}

// TestMounters_SelfFence: what cannot be unmounted takes the node down, and
// only if that is asked for.
func TestMounters_SelfFence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, fence string
		reboots     int
	}{{"asked for", "1", 1}, {"not asked for", "0", 0}} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := agentstest.EnvWithMounts(t, "51 1 8:1 / /m rw - ext4 /dev/sdz1 rw\n", "sync")
			env.Env.FS = blockFS{env.Env.FS}
			env.Runner.Programs["umount"] = platformtest.Program{
				Stdout: "umount: /m: target is busy.\n", Result: platform.Result{ExitCode: 32},
			}
			agentstest.Write(t, env, "proc/77/comm", "db\n")
			if err := os.Symlink("/m/data", filepath.Join(env.Root, "proc/77/cwd")); err != nil {
				t.Fatal(err)
			}
			agentstest.Write(t, env, "proc/78/comm", "sh\n")
			reboots, signals := 0, []int{}
			a := FS(agents.Machine{Kill: func(pid, sig int) error { signals = append(signals, pid, sig); return nil },
				Reboot: func() error { reboots++; return nil }})
			got := agentstest.Do(t, env, a, agents.RGManager, "stop", 0, "mountpoint=/m", "device=/dev/sdz1",
				"force_unmount=1",
				"self_fence="+tc.fence)
			if got != agents.Generic || reboots != tc.reboots {
				t.Errorf("status %d, %d reboots", got, reboots)
			}
			if want := []int{77, agents.SIGTERM, 77, agents.SIGKILL}; !cmp.Equal(want, signals) {
				t.Errorf("signals (-want +got):\n%s", cmp.Diff(want, signals))
			}
			out := env.Stdout.String()
			for _, want := range []string{"<warning> Sending SIGTERM to processes on /m\n" +
				"<warning> SIGTERM to process 77 (db): cwd /m/data\n",
				"<warning> Sending SIGKILL to processes on /m\n", "<err> 'umount /m' failed, error=32\n"} {
				if !strings.Contains(out, want) {
					t.Errorf("no %q in:\n%s", want, out)
				}
			}
			if strings.Contains(out, "<alert> umount failed - REBOOTING") != (tc.reboots > 0) {
				t.Errorf("output:\n%s", out)
			}
		})
	}
}

// TestMounters_BusyForAMoment: the process that held the file system is gone
// from /proc, but the kernel has not let go yet. Each umount fails until it has.
func TestMounters_BusyForAMoment(t *testing.T) {
	t.Parallel()
	env := agentstest.EnvWithMounts(t, "51 1 8:1 / /m rw - ext4 /dev/sdz1 rw\n")
	env.Env.FS = blockFS{env.Env.FS}
	calls := 0
	env.Runner.Programs["umount"] = platformtest.Program{Do: func(
		context.Context, platform.Cmd,
	) (platform.Result, error) {
		calls++
		if calls < 10 {
			return platform.Result{ExitCode: 32}, nil
		}
		agentstest.Write(t, env, "proc/self/mountinfo", "")
		return platform.Result{}, nil
	}}
	agentstest.Write(t, env, "proc/77/comm", "db\n")
	if err := os.Symlink("/m/data", filepath.Join(env.Root, "proc/77/cwd")); err != nil {
		t.Fatal(err)
	}
	a := FS(agents.Machine{Kill: func(int, int) error { return os.RemoveAll(filepath.Join(env.Root, "proc/77")) }})
	if got := agentstest.Do(t, env, a, agents.RGManager, "stop", 0, "mountpoint=/m", "device=/dev/sdz1",
		"force_unmount=1"); got != agents.OK || calls != 10 {
		t.Errorf("status %d after %d calls of umount:\n%s", got, calls, env.Stdout)
	}
}

// TestGuard_Stuck: a program in an uninterruptible wait does not hold an agent.
func TestGuard_Stuck(t *testing.T) {
	t.Parallel()
	env := agentstest.EnvWithMounts(t, "51 1 8:1 / /m rw - ext4 /dev/sdz1 rw\n")
	env.Env.FS = blockFS{env.Env.FS}
	env.Env.Clock = platform.SystemClock{}
	release := make(chan struct{})
	defer close(release)
	env.Runner.Programs["exe"] = platformtest.Program{Do: func(
		context.Context, platform.Cmd,
	) (platform.Result, error) {
		<-release
		return platform.Result{}, nil
	}}
	c, err := FS(agents.Machine{}).
		NewCallFor(env.Env, "monitor", 20, "x",
			[]agents.Param{{Name: "mountpoint", Value: "/m"}, {Name: "device", Value: "/dev/sdz1"}})
	if err != nil {
		t.Fatal(err)
	}
	c.Dialect, c.Timeout = agents.OCF, 100_000_000
	if got := FS(agents.Machine{}).Do(t.Context(), c); got != agents.Generic {
		t.Errorf("status %d", got)
	}
	if !strings.Contains(env.Stderr.String(), "did not exit after SIGKILL") ||
		!strings.Contains(env.Stderr.String(), "does not answer within") {
		t.Errorf("messages:\n%s", env.Stderr)
	}
}

func TestFS_StatesAfterAnError(t *testing.T) {
	t.Parallel()
	for options, works := range map[string]bool{"rw": true, "rw,emergency_ro": false, "rw,shutdown": false} {
		if err := (mounter{}).checkWritable(&agents.Call{}, &agents.Mount{Options: options}); (err == nil) != works {
			t.Errorf("%s: %v", options, err)
		}
	}
}

func TestFS_AccessAfterAShutdown(t *testing.T) {
	t.Parallel()
	c := &agents.Call{Env: platformtest.NewEnv(t).Env, Params: []agents.Param{{Name: "mountpoint", Value: "/"}}}
	m := mounter{isShutDown: func(string) bool { return true }}
	if err := m.checkAccess(t.Context(), c); agents.Code(err) != readFailed {
		t.Errorf("got %v", err)
	}
}

// A machine that cannot tell the device of a file finds no user by it.
func TestUserFinder_WithoutDeviceOfFile(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	agentstest.Write(t, env, "proc/7/comm", "sh\n")
	if err := os.Symlink("/d", filepath.Join(env.Root, "proc/7/cwd")); err != nil {
		t.Fatal(err)
	}
	v := userFinder{deviceNumber: "8:0", deviceFile: "/dev/sda"}
	if what, _, ok := v.findDetachedUse(&agents.Call{Env: env.Env}, 7); ok {
		t.Errorf("found %s", what)
	}
}
