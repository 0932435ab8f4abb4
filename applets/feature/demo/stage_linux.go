// This file starts the stage, the process that plays a demo. All other processes of the demo descend from the stage,
// and so share its limits. These keep a demo from touching the real machine, in one of two ways:
//   - An enclosed stage has its own namespaces and its own root folder. That needs root, and only "haobox demo luci"
//     uses it. Each of its nodes gets namespaces too.
//   - A confined stage has no namespaces, and is confined to the demo's folder. It never runs as root, and its nodes
//     share the loopback interface.
// A confined stage has a "guard": a process that removes its processes and its folder, even if this command is killed.

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sandbox"
	"github.com/haobox/haobox/platform/statedir"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// enclosedDir is the demo's folder on an enclosed stage.
	enclosedDir = "/mnt"
	// loopbackNetwork is all that a demo without namespaces connects to.
	loopbackNetwork = "127.0.0.0/8"
	// stageAddress is where the simulated z/VM is on an enclosed stage.
	stageAddress = "172.17.16.254/24"
	// exitNoStage is the status of a stage that could not be enclosed.
	exitNoStage = 3
	// minFreeBytes is the free space that a demo without namespaces needs. Our choice: it writes a tenth of that,
	// mostly logs.
	minFreeBytes = 4 << 20
	// maxParentLength bounds the path of the folder in which a demo makes its own. A socket's path has at most
	// 107 bytes (unix(7)), and a demo adds "/d-0123456789/BILLING1/r/haobox/ricci-worker.sock".
	maxParentLength = 107 - 49
	// specialInQuotes must not be in that name, because the demo's scripts and configuration files quote it.
	specialInQuotes = "'\"`$\\\n"
)

// These are the demos that need a stage.
const (
	serviceDemo  = "service"
	luciDemo     = "luci"
	postgresDemo = "postgres"
)

// stageOrder tells the stage what to play, and where. It travels as JSON.
type stageOrder struct {
	// Demo is serviceDemo, luciDemo or postgresDemo.
	Demo string `json:"demo"`
	Dir  string `json:"dir"`
	// Enclosed says that the stage has namespaces.
	Enclosed bool `json:"enclosed"`
	// WhyConfined says why "haobox demo luci" has none.
	WhyConfined string `json:"why_confined"`
	// LeftRoot says that root has started the demo, and the stage is another user's.
	LeftRoot bool `json:"left_root"`
	// Postgres is the folder of PostgreSQL's programs.
	Postgres string `json:"postgres"`
	// luciSocket is the listening socket through which a browser reaches luci.
	luciSocket *os.File
}

// runLuciDemo runs the stage in namespaces, or without them where they cannot be had.
func (t tool) runLuciDemo(ctx context.Context, loopback bool) error {
	socket, err := listenForLuci()
	if err != nil {
		return err
	}
	defer socket.Close()
	order := stageOrder{Demo: luciDemo, luciSocket: socket}
	switch {
	case loopback:
		order.WhyConfined = "--loopback was given"
	case os.Geteuid() != 0:
		order.WhyConfined = `they need root, or "unshare -Ur" before the command`
	default:
		order.WhyConfined, err = t.runEnclosed(ctx, order)
		if err != nil || order.WhyConfined == "" {
			return err
		}
	}
	return t.runConfined(ctx, order)
}

// findSelf returns the running binary, if it has the daemons that a demo needs.
func (t tool) findSelf() (string, error) {
	if !slices.ContainsFunc(t.all, func(e applet.Entry) bool { return e.Answers("rgmanager") }) {
		return "", errNoCluster
	}
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the running binary: %w", err)
	}
	return self, nil
}

// runEnclosed runs the stage in namespaces. If it cannot have them, whyNot gives the reason, and nothing was played.
func (t tool) runEnclosed(ctx context.Context, order stageOrder) (whyNot string, err error) {
	self, err := t.findSelf()
	if err != nil {
		return "", err
	}
	order.Dir, order.Enclosed = enclosedDir, true
	end := t.runStageProcess(ctx, self, order)
	switch {
	case errors.Is(end.err, syscall.EPERM):
		return "this process is not allowed to create them (CAP_SYS_ADMIN)", nil
	case errors.Is(end.err, syscall.ENOSYS), errors.Is(end.err, syscall.EINVAL), errors.Is(end.err, syscall.ENOSPC):
		// These come from a kernel that lacks a kind of namespace, or has reached its limit for them (clone(2)).
		errno, _ := errors.AsType[syscall.Errno](end.err)
		return "the kernel does not provide them (" + errno.Error() + ")", nil
	case end.ExitCode == exitNoStage:
		return end.stderr, nil
	}
	return "", t.verdict(ctx, order, end)
}

// runConfined runs the stage without namespaces. Root gives up its rights first.
func (t tool) runConfined(ctx context.Context, order stageOrder) error {
	self, err := t.findSelf()
	if err != nil {
		return err
	}
	// The binary may be where only root can reach it, such as in root's home. So it is opened before root gives up its
	// rights, and then copied into the demo's folder if the new user cannot run it.
	program, err := os.Open(self)
	if err != nil {
		return err
	}
	defer program.Close()
	if order.LeftRoot, err = sandbox.LeaveRoot(); err != nil {
		return err
	}
	needsCopy := unix.Access(self, unix.X_OK) != nil
	room := uint64(minFreeBytes)
	if info, err := program.Stat(); err == nil && needsCopy {
		room += uint64(info.Size())
	}
	if order.Dir, err = t.makeStoryDir(room); err != nil {
		return err
	}
	defer os.RemoveAll(order.Dir) // Once the guard runs, it tries that too.
	if needsCopy {
		self = order.Dir + "/haobox"
		if err := copyProgram(program, self); err != nil {
			return err
		}
	}
	tidy, err := t.startGuard(ctx, self, order.Dir)
	if err != nil {
		return err
	}
	defer tidy()
	var end stageEnd
	if err := sandbox.Confined(order.Dir, func() { end = t.runStageProcess(ctx, self, order) }); err != nil {
		return err
	}
	return t.verdict(ctx, order, end)
}

// makeStoryDir makes the folder of a confined stage, with room for so many bytes, in the first place that is suitable.
func (t tool) makeStoryDir(room uint64) (string, error) {
	var faults []string
	for _, parent := range []string{os.TempDir(), t.env.Getenv("XDG_RUNTIME_DIR"), "/dev/shm", "/var/tmp"} {
		if !filepath.IsAbs(parent) {
			continue
		}
		dir, err := makeDirIn(parent, room)
		if err == nil {
			return dir, nil
		}
		faults = append(faults, err.Error())
	}
	return "", fmt.Errorf("no directory for the demo's files (set TMPDIR): %s", strings.Join(faults, "; "))
}

// makeDirIn makes a folder in parent, if a demo can work there.
func makeDirIn(parent string, room uint64) (string, error) {
	if strings.ContainsAny(parent, specialInQuotes) {
		return "", fmt.Errorf("%q: the name has a character that is special to the shell", parent)
	}
	if err := sandbox.Fits(parent, room); err != nil {
		return "", err
	}
	if len(parent) > maxParentLength {
		return "", fmt.Errorf("%s: the name is too long for a socket", parent)
	}
	dir, err := os.MkdirTemp(parent, "d-")
	if err != nil {
		return "", err
	}
	// The demo runs the scripts of KSYS, which refuse a folder that other users could replace.
	state, err := statedir.Open(dir) // This only tests the folder.
	if err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, state.Close()
}

// startGuard starts the guard for the demo in dir. The guard cleans up when its standard input closes, which happens
// when tidy is called or this process dies. tidy waits until the guard is done.
func (t tool) startGuard(ctx context.Context, self, dir string) (tidy func(), err error) {
	if err := os.WriteFile(filepath.Join(dir, storyFile), nil, 0o600); err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	// The guard has its own process group, so Ctrl-C does not reach it.
	guard, err := t.env.Runner.Start(context.WithoutCancel(ctx), platform.Cmd{
		Path: self, Args: []string{"haobox", "demo", "guard", dir}, Stdin: r, Dir: "/",
		Env: t.stageEnviron(dir, false),
	})
	if err != nil {
		w.Close()
		return nil, fmt.Errorf("start the demo's cleanup process: %w", err)
	}
	return func() {
		w.Close()
		_, _ = guard.Wait()
	}, nil
}

func copyProgram(from io.Reader, name string) error {
	to, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}

// errOutputClosed ends a demo whose output goes to a program that has exited, as in "haobox demo | head".
var errOutputClosed = errors.New("stopped early, because its output was closed")

// stageEnd is how the stage has ended. err is set if it did not start.
type stageEnd struct {
	platform.Result
	stderr string
	err    error
}

func (t tool) runStageProcess(ctx context.Context, self string, order stageOrder) (end stageEnd) {
	text, err := json.Marshal(order)
	if err != nil {
		return stageEnd{err: err}
	}
	var errs strings.Builder
	cmd := platform.Cmd{
		Path: self, Args: []string{"haobox", "demo", "service-stage", string(text)}, Dir: "/",
		Env:    t.stageEnviron(order.Dir, order.Enclosed),
		Stdout: t.env.Stdout, Stderr: &errs, Private: order.Enclosed, Grace: stopGrace,
	}
	if order.Demo == luciDemo {
		cmd.Stdin = order.luciSocket // The stage inherits the listening socket as its standard input.
	} else {
		cmd.Limit = demoLimit + stopGrace // The stage has that limit too, and can say what it has waited for.
	}
	end.Result, end.err = t.env.Runner.Run(ctx, cmd)
	end.stderr = strings.TrimSpace(errs.String())
	return end
}

// verdict turns the end of a stage into the result of the command. The last line on the standard error of a failed
// stage is its error. The lines before that are logs, which verdict prints.
func (t tool) verdict(ctx context.Context, order stageOrder, end stageEnd) error {
	switch {
	case ctx.Err() != nil && order.Demo == luciDemo: // Ctrl-C is its normal end.
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case end.err != nil:
		return end.err
	case end.TimedOut:
		return fmt.Errorf("it took longer than %v", phrase.Duration(demoLimit))
	case end.OK():
		return nil
	case isBrokenPipe(t.env.Stdout): // The stage has only seen that a command failed, and not why.
		return errOutputClosed
	case end.stderr == "":
		return fmt.Errorf("it has ended with exit status %d, signal %d", end.ExitCode, end.Signal)
	}
	last := strings.LastIndexByte(end.stderr, '\n') + 1
	fmt.Fprint(t.env.Stderr, end.stderr[:last])
	return errors.New(end.stderr[last:])
}

// isBrokenPipe reports whether out is a pipe that nobody reads any longer. poll(2) gives POLLERR for that.
func isBrokenPipe(out io.Writer) bool {
	file, isFile := out.(*os.File)
	if !isFile {
		return false
	}
	polled := []unix.PollFd{{Fd: int32(file.Fd())}}
	_, err := unix.Poll(polled, 0)
	return err == nil && polled[0].Revents&unix.POLLERR != 0
}

// passedVariables are all that a demo takes from the environment of its caller.
var passedVariables = []string{"TERM", "TZ", "NO_COLOR", "SMAPID_INSTANT"}

// stageEnviron is the environment of the stage and of the guard.
func (t tool) stageEnviron(dir string, enclosed bool) []string {
	all := append(commonEnviron(dir, enclosed), "PATH="+proc.SystemPath, "HOME="+dir)
	for _, name := range passedVariables {
		if value := t.env.Getenv(name); value != "" {
			all = append(all, name+"="+value)
		}
	}
	if !enclosed {
		all = append(all, host.RootVariable+"="+dir)
	}
	return all
}

// commonEnviron is a part of the environment of all processes of a demo.
func commonEnviron(dir string, enclosed bool) []string {
	reach := loopbackNetwork
	if enclosed {
		reach = "0.0.0.0/0" // The network is its own.
	}
	return []string{storyMark(dir), "LC_ALL=C", "TMPDIR=" + dir, transport.ReachVariable + "=" + reach,
		"DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + dir + "/no-bus"}
}

// runStage is the main function of the stage, which starts the simulated z/VM and the nodes. text is a stageOrder.
func (t tool) runStage(ctx context.Context, text string) error {
	var order stageOrder
	if err := json.Unmarshal([]byte(text), &order); err != nil {
		return errOnlyByDemo
	}
	order.luciSocket = os.Stdin // See runStageProcess.
	self, err := os.Executable()
	if err != nil {
		return cmdline.Fail("find the running binary: %v", err)
	}
	x := &scene{tool: t, self: self, dir: order.Dir, order: order, zvmAddress: "127.0.0.1"}
	// x.enter begins the command that the demo suggests for looking into a node. Root must not run what the stage's
	// user can write, so that command switches to this user.
	if order.LeftRoot {
		x.enter = fmt.Sprintf("setpriv --reuid=%d --regid=%[1]d --clear-groups ", sandbox.Nobody)
	}
	if order.Enclosed {
		if err := x.enclose(); err != nil {
			return exit.Errorf(exitNoStage, "%v", err)
		}
	}
	if err := x.perform(ctx); err != nil {
		return cmdline.Fail("%v", err)
	}
	return nil
}

// enclose cuts the stage off from the real machine, and gives it its own folder and a network bridge.
func (x *scene) enclose() (err error) {
	// /proc is still that of the machine, so this is the process ID outside. It only goes into a hint for the user.
	outer, _ := os.Readlink("/proc/self")
	x.enter = "nsenter -t " + outer + " -m -p "
	if x.self, err = sandbox.Enclose(x.self); err != nil {
		return err
	}
	if err := sandbox.Stage(x.dir, netip.MustParsePrefix(stageAddress)); err != nil {
		return err
	}
	x.inNamespaces, x.corosync = true, corosyncInstalled()
	x.zvmAddress, _, _ = strings.Cut(stageAddress, "/")
	return makeDevices(x.dir)
}

// corosyncInstalled reports whether a node would find corosync.
func corosyncInstalled() bool {
	return slices.ContainsFunc([]string{"/usr/sbin", "/sbin"}, func(dir string) bool {
		info, err := os.Stat(dir + "/corosync")
		return err == nil && info.Mode()&0o111 != 0
	})
}
