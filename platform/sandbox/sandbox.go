//go:build linux

// Package sandbox makes machines that are only namespaces (namespaces(7)): a
// stage with a bridge, and nodes on it with a cable each. The programs are
// started with platform.Cmd.Private; what is here they call themselves, as
// process 1 of their namespaces:
//
//	sandbox.Stage("/mnt", netip.MustParsePrefix("172.17.16.254/24")) // the stage
//	sandbox.Plug("v1", address.Addr(), pid)                           // the stage, for a node
//	sandbox.Node(ctx, address, binds)                                 // the node
//	sandbox.Init(ctx, programs)                                       // the node
//
// Nothing of it outlives the processes: the kernel ends the interfaces, mounts
// and loop devices with the last of them. All folders that are not named stay the
// machine's, unless the stage calls Enclose first. Confined is for a user who cannot have namespaces.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const (
	bridge = "br0"
	// cable is the interface of a node.
	cable = "eth0"
	// cablePause is how often a node checks whether its interface has appeared. Our choice.
	cablePause = 10 * time.Millisecond
	// reapEvery finds a child whose SIGCHLD came together with another's. Our choice.
	reapEvery = time.Second
	// loopTries is how many free loop devices are tried, because another program may take one first.
	loopTries = 16
)

// Stage makes this process's namespaces a place for nodes: an empty folder in
// memory at dir, and a bridge with the address at, on which Plug connects them.
func Stage(dir string, at netip.Prefix) error {
	if err := isolate(); err != nil {
		return err
	}
	if err := unix.Mount("haobox", dir, "tmpfs", 0, "mode=0755"); err != nil {
		return &os.PathError{Op: "mount a file system in memory at", Path: dir, Err: err}
	}
	// Without an address of its own a bridge takes the lowest of its ports', and
	// another one when that is unplugged: the stage would become unreachable.
	br := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: bridge, HardwareAddr: hardwareAddress(at.Addr())}}
	if err := netlink.LinkAdd(br); err != nil {
		return fmt.Errorf("create the bridge %s: %w", bridge, err)
	}
	return configure(bridge, at)
}

// hardwareAddress returns the hardware address for an IP address in the sandbox. It is locally
// administered (IEEE 802, section 8.4) and ends with the IP address's last four
// bytes.
func hardwareAddress(of netip.Addr) net.HardwareAddr {
	b := of.AsSlice()
	return append(net.HardwareAddr{2, 0}, b[max(0, len(b)-4):]...)
}

// separateMounts keeps the mounts of this process from its parent.
func separateMounts() error {
	if os.Getpid() != 1 {
		return errors.New("set up namespaces: this process has none of its own")
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	return nil
}

// isolate separates this process's mounts from its parent's, shows its own
// processes in /proc, and has the loopback interface up.
func isolate() error {
	if err := separateMounts(); err != nil {
		return err
	}
	// Enclose may have made /proc read-only to protect the machine. The new /proc must not undo that.
	var old unix.Statfs_t
	wasReadOnly := unix.Statfs("/proc", &old) == nil && old.Flags&unix.ST_RDONLY != 0
	if err := mountProc("/proc", wasReadOnly); err != nil {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	if err != nil {
		return fmt.Errorf("set up the loopback interface: %w", err)
	}
	return nil
}

// configure gives an interface an address and sets it up.
func configure(name string, at netip.Prefix) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find the interface %s: %w", name, err)
	}
	addr := &netlink.Addr{
		IPNet: &net.IPNet{IP: at.Addr().AsSlice(), Mask: net.CIDRMask(at.Bits(), at.Addr().BitLen())},
	}
	if err := netlink.AddrAdd(link, addr); err != nil {
		return fmt.Errorf("give %s to %s: %w", at, name, err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("set up the interface %s: %w", name, err)
	}
	return nil
}

// Plug connects the node whose process 1 has the number pid here: its eth0, which
// gets the hardware address of at, to port, an interface of the stage. A cable
// that port had before is taken away.
func Plug(port string, at netip.Addr, pid int) error {
	_ = Unplug(port) // Usually there is none. If one stays, LinkAdd fails.
	veth := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: port}, PeerName: cable, PeerHardwareAddr: hardwareAddress(at),
		PeerNamespace: netlink.NsPid(pid),
	}
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("create the veth pair %s: %w", port, err)
	}
	br, err := netlink.LinkByName(bridge)
	if err != nil {
		return fmt.Errorf("find the bridge %s: %w", bridge, err)
	}
	if err := netlink.LinkSetMaster(veth, br); err != nil {
		return fmt.Errorf("connect the veth pair %s: %w", port, err)
	}
	return netlink.LinkSetUp(veth)
}

// Unplug removes both ends of a cable. Otherwise a dead node would answer for its
// addresses until the kernel removes its network.
func Unplug(port string) error {
	link, err := netlink.LinkByName(port)
	if err != nil {
		return fmt.Errorf("find the veth pair %s: %w", port, err)
	}
	return netlink.LinkDel(link)
}

// A Bind shows the folder From in the place of At. If At does not exist, its parent first gets an overlay, so that At
// can be created without changing the real machine. That overlay keeps its data in From.upper and From.work.
type Bind struct {
	From, At string
	// Overlay shows the machine's files of At below those of From. Changes go to From.
	Overlay bool
}

func overlay(at, upper, work string) error {
	if err := errors.Join(os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
		return err
	}
	if err := unix.Mount("overlay", at, "overlay", 0, "lowerdir="+at+",upperdir="+upper+",workdir="+work); err != nil {
		return &os.PathError{Op: "mount an overlay at", Path: at, Err: err}
	}
	return nil
}

// Mount applies the Bind. Call it only after Stage; Node does it for a node.
func (b Bind) Mount() error {
	if b.Overlay {
		return overlay(b.At, b.From, b.From+".work")
	}
	if _, err := os.Lstat(b.At); errors.Is(err, os.ErrNotExist) {
		if err := overlay(filepath.Dir(b.At), b.From+".upper", b.From+".work"); err != nil {
			return err
		}
		if err := os.MkdirAll(b.At, 0o755); err != nil {
			return err
		}
	}
	if err := unix.Mount(b.From, b.At, "", unix.MS_BIND, ""); err != nil {
		return &os.PathError{Op: "show " + b.From + " at", Path: b.At, Err: err}
	}
	return nil
}

// Node makes this process's namespaces a node: folders of its own in the place of
// the machine's, and the address at on eth0, for which it waits until ctx ends.
func Node(ctx context.Context, at netip.Prefix, binds []Bind) error {
	if err := isolate(); err != nil {
		return err
	}
	for _, b := range binds {
		if err := b.Mount(); err != nil {
			return err
		}
	}
	for {
		if _, err := netlink.LinkByName(cable); err == nil {
			return configure(cable, at)
		}
		select {
		case <-time.After(cablePause):
		case <-ctx.Done():
			return fmt.Errorf("wait for the interface %s: %w", cable, ctx.Err())
		}
	}
}

// A Program is one that Init starts.
type Program struct {
	Path string
	Args []string // with argv[0]
	Env  []string
	// Output is the file that gets its output, appended.
	Output string
	// Once marks a program that may end without ending Init.
	Once bool
}

// Init starts programs and reaps orphans, like process 1. It returns an error when a program without Once exits, and
// nil when ctx ends. It reaps all children, so no other code may wait for one.
func Init(ctx context.Context, programs []Program) error {
	// Outside a process namespace of its own, too, orphans come here.
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("adopt orphans: %w", err)
	}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	defer signal.Stop(ended)
	names := map[int]string{}
	for _, p := range programs {
		out, err := os.OpenFile(p.Output, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		child, err := os.StartProcess(p.Path, p.Args, &os.ProcAttr{Env: p.Env, Files: []*os.File{nil, out, out}})
		out.Close()
		if err != nil {
			return err
		}
		if !p.Once {
			names[child.Pid] = p.Args[0]
		}
		_ = child.Release() // it is waited for below
	}
	for {
		select {
		case <-ended:
		case <-time.After(reapEvery):
		case <-ctx.Done():
			return nil
		}
		for {
			var status unix.WaitStatus
			pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
			if err == unix.EINTR {
				continue
			}
			if err != nil || pid <= 0 {
				break
			}
			if name, ok := names[pid]; ok {
				return fmt.Errorf("%s has exited: exit status %d, signal %d",
					name, status.ExitStatus(), max(status.Signal(), 0)) // Signal is -1 after a normal exit.
			}
		}
	}
}

// Fits returns an error if a folder has less than bytes of free space, or if no program may be run there (mount(8),
// "noexec").
func Fits(dir string, bytes uint64) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return &os.PathError{Op: "look at", Path: dir, Err: err}
	}
	switch {
	case st.Flags&unix.ST_NOEXEC != 0:
		return fmt.Errorf("%s: no program may be run there (noexec)", dir)
	case st.Bavail*uint64(st.Bsize) < bytes:
		return fmt.Errorf("%s: %w", dir, unix.ENOSPC)
	}
	return nil
}

// Loop attaches a file to a loop device. The device disappears once the returned
// file is closed and the device is no longer mounted.
func Loop(path string) (*os.File, error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer control.Close()
	back, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer back.Close()
	for range loopTries {
		var n int
		if n, err = unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE); err != nil {
			return nil, fmt.Errorf("find a free loop device: %w", err)
		}
		var dev *os.File
		if dev, err = openLoop(fmt.Sprint("loop", n)); err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(back.Fd())}
		config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		err = unix.IoctlLoopConfigure(int(dev.Fd()), &config)
		if err == nil {
			return dev, nil
		}
		dev.Close()
		if !errors.Is(err, unix.EBUSY) {
			break
		}
	}
	return nil, fmt.Errorf("make %s a loop device: %w", path, err)
}

// openLoop opens a loop device. It first tries to make the device file, which is missing after Enclose.
func openLoop(name string) (*os.File, error) {
	var major, minor uint32
	text, _ := os.ReadFile("/sys/block/" + name + "/dev") // The open says what is missing.
	if _, err := fmt.Sscanf(string(text), "%d:%d", &major, &minor); err == nil {
		_ = unix.Mknod("/dev/"+name, unix.S_IFBLK|0o600, int(unix.Mkdev(major, minor))) // It may be there.
	}
	return os.OpenFile("/dev/"+name, os.O_RDWR, 0)
}
