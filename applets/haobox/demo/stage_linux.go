// This file starts the stage, the process that plays a demo. All other processes of the demo descend from the stage,
// and so share its limits. These keep a demo from touching the real machine, in one of two ways:
//   - An enclosed stage has its own namespaces and its own root folder. That needs root.
//   - A confined stage has no namespaces, and is confined to the demo's folder. It never runs as root.
// The "whole story" also gives each node its own namespaces. In the "smaller story", the nodes share one network.
// A confined stage has a "guard": a process that removes its processes and its folder, even if this command is killed.

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sandbox"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// enclosedDir is the demo's folder in an enclosure.
	enclosedDir = "/mnt"
	// loopbackNetwork is all that a demo without namespaces connects to.
	loopbackNetwork = "127.0.0.0/8"
)

// stageOrder tells the stage what to play, and where.
type stageOrder struct {
	serviceOptions
	Dir string `json:"dir"`
	// Enclosed says that the stage has namespaces.
	Enclosed bool `json:"enclosed"`
	// WhySmaller says why the nodes get no namespaces of their own. It is "" if they get them.
	WhySmaller string `json:"why_smaller"`
	// LeftRoot says that root has started the demo, and the stage is another user's.
	LeftRoot bool `json:"left_root"`
}

// runServiceDemo tells the whole story in namespaces, or the smaller one where they cannot be had.
func (t tool) runServiceDemo(ctx context.Context, o serviceOptions) error {
	if !slices.ContainsFunc(t.all, func(e applet.Entry) bool { return e.Answers("rgmanager") }) {
		return errNoCluster
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the running binary: %w", err)
	}
	if o.Corosync && !corosyncInstalled() {
		return fmt.Errorf("--corosync: there is no corosync in %s; install it, or run the demo without --corosync",
			strings.Join(daemonFolders, " or "))
	}
	if o.Luci {
		if o.luciSocket, err = listenForLuci(); err != nil {
			return err
		}
		defer o.luciSocket.Close()
	}
	order := stageOrder{serviceOptions: o}
	// "haobox demo fence" always plays the smaller story, although as root its stage is enclosed.
	if o.FenceOnly {
		order.WhySmaller = `"haobox demo service" uses them`
	}
	// why says why the stage has no namespaces. It is "" once an enclosed stage has run.
	why := `they need root, or "unshare -Ur" before the command`
	if o.Loopback {
		why = "--loopback was given"
	} else if os.Geteuid() == 0 {
		why, err = t.runEnclosed(ctx, self, order)
		if err != nil || why == "" {
			return err
		}
	}
	if o.Corosync {
		return fmt.Errorf("--corosync: no namespaces for its nodes: %s", why)
	}
	if !o.FenceOnly {
		order.WhySmaller = why
	}
	return t.runConfined(ctx, self, order)
}

// runEnclosed runs the stage in namespaces, or else says why it cannot have them.
func (t tool) runEnclosed(ctx context.Context, self string, order stageOrder) (whyNot string, err error) {
	order.Dir, order.Enclosed = enclosedDir, true
	end := t.runStageProcess(ctx, self, order)
	switch {
	case errors.Is(end.err, syscall.EPERM):
		return "this process is not allowed to create them (CAP_SYS_ADMIN)", nil
	case errors.Is(end.err, syscall.ENOSYS), errors.Is(end.err, syscall.EINVAL), errors.Is(end.err, syscall.ENOSPC):
		no, _ := errors.AsType[syscall.Errno](end.err)
		return "the kernel does not provide them (" + no.Error() + ")", nil
	case end.ExitCode == exitNoStage:
		return end.stderr, nil
	}
	return "", t.verdict(ctx, order, end)
}

// runConfined runs the stage without namespaces. Root gives up its rights first.
func (t tool) runConfined(ctx context.Context, self string, order stageOrder) error {
	program, err := os.Open(self)
	if err != nil {
		return err
	}
	defer program.Close()
	if order.LeftRoot, err = sandbox.LeaveRoot(); err != nil {
		return err
	}
	room, needsCopy := uint64(minFreeBytes), unix.Access(self, unix.X_OK) != nil // It may be in root's home.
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

func copyProgram(from io.Reader, name string) error {
	to, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o700)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close())
}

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
	if !order.Keep {
		cmd.Limit = serviceLimit + stopGrace // The stage has that limit too, and can say what it has waited for.
	}
	if order.Luci {
		cmd.Stdin = order.luciSocket // The stage inherits the listening socket as its standard input.
	}
	end.Result, end.err = t.env.Runner.Run(ctx, cmd)
	end.stderr = strings.TrimSpace(errs.String())
	return end
}

// verdict prints the logs of a stage that has failed, and returns its error, which is its last line.
func (t tool) verdict(ctx context.Context, order stageOrder, end stageEnd) error {
	switch {
	case ctx.Err() != nil && order.Keep:
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case end.err != nil:
		return end.err
	case end.TimedOut:
		return fmt.Errorf("it took longer than %v", phrase.Duration(serviceLimit))
	case end.OK():
		return nil
	case end.stderr == "":
		return fmt.Errorf("it has ended with exit status %d, signal %d", end.ExitCode, end.Signal)
	}
	last := strings.LastIndexByte(end.stderr, '\n') + 1
	fmt.Fprint(t.env.Stderr, end.stderr[:last])
	return errors.New(end.stderr[last:])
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

// runStage is the process that has the client, the simulated z/VM and the nodes.
func (t tool) runStage(ctx context.Context, text string) error {
	var order stageOrder
	if err := json.Unmarshal([]byte(text), &order); err != nil || order.check() != nil {
		return errOnlyByDemo
	}
	order.luciSocket = os.Stdin // See runStageProcess.
	self, err := os.Executable()
	if err != nil {
		return cmdline.Fail("find the running binary: %v", err)
	}
	x := &scene{tool: t, self: self, dir: order.Dir, options: order.serviceOptions, enclosed: order.Enclosed}
	if order.LeftRoot { // Root must not run what that user can write.
		x.enter = fmt.Sprintf("setpriv --reuid=%d --regid=%[1]d --clear-groups ", sandbox.Nobody)
	}
	if order.Enclosed {
		if err := x.enclose(); err != nil {
			return exit.Errorf(exitNoStage, "%v", err)
		}
	}
	if order.Enclosed && order.WhySmaller == "" {
		err = x.performInNamespaces(ctx)
	} else {
		err = x.performOnLoopback(ctx, order.WhySmaller)
	}
	if err != nil {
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
	if err := sandbox.Stage(x.dir, netip.MustParsePrefix(stageAddress)); err != nil || !x.options.Playground {
		return err
	}
	return makeDevices(x.dir)
}

// performInNamespaces plays the whole story, in which each node has namespaces of its own.
func (x *scene) performInNamespaces(ctx context.Context) (err error) {
	x.inNamespaces = true
	playgroundHasCorosync := x.options.Playground && corosyncInstalled()
	x.corosync = x.options.Corosync || playgroundHasCorosync
	x.zvmAddress, _, _ = strings.Cut(stageAddress, "/")
	x.address, x.web = serviceAddress+":80", x.chooseWeb()
	x.host, err = sandbox.NewHost("c1", netip.MustParsePrefix(fmt.Sprintf("172.17.16.%d/24", clientHost)))
	if err != nil {
		return fmt.Errorf("make the client's host: %w", err)
	}
	defer x.host.Close()
	return x.perform(ctx)
}

// performOnLoopback plays the smaller story: the nodes share one network, and nothing is mounted.
func (x *scene) performOnLoopback(ctx context.Context, why string) error {
	port, err := freePort(loopbackAddress)
	if err != nil {
		return err
	}
	x.zvmAddress, x.address, x.web = "127.0.0.1", loopbackAddress+":"+port, x.ownWeb()
	x.noteOmission("namespaces: %s", why)
	x.noteOmission("so the nodes are processes on the loopback interface;")
	if err := x.chooseRicciNetwork(); err != nil && x.options.Playground {
		return fmt.Errorf("%w; run the demo as root and without --loopback, or on another machine", err)
	} else if err != nil {
		x.options.Luci = false
		x.noteOmission("luci: %v;", err)
	}
	if x.options.Playground {
		x.noteOmission("addresses, file systems, Apache and the quorum disk")
		return x.perform(ctx)
	}
	x.noteOmission("the address %s as a resource: %s is everywhere already;", serviceAddress, loopbackAddress)
	x.noteOmission("the file system: only root can mount one;")
	x.noteOmission("apache2 and nginx: the web server is the demo's own")
	return x.perform(ctx)
}

// chooseRicciNetwork gives a demo with luci a part of the loopback network, because ricci's port is fixed. It fails
// if the machine has a ricci of its own, which would get the calls for the demo's nodes.
func (x *scene) chooseRicciNetwork() error {
	if !x.options.Luci {
		return nil
	}
	// A random /24 lets several demos run at once. It keeps clear of 127.0.0.1 and of loopbackAddress.
	x.zvmAddress = fmt.Sprintf("127.%d.%d.254", 32+rand.IntN(200), rand.IntN(256))
	l, err := net.Listen("tcp", net.JoinHostPort(x.zvmAddress, strconv.Itoa(ricci.Port)))
	if err != nil {
		return fmt.Errorf("port %d is in use, probably by this machine's own ricci", ricci.Port)
	}
	return l.Close()
}
