// This file tells a daemon at once that a resource may have failed, so that it need not wait for the next periodic
// check. The caller lists "targets" (addresses, processes, mounts and units) under a "key" of its choice. When the
// kernel or systemd reports a change of a target, Watcher.add puts the key into the set of changed keys, which the
// caller takes. A key is only a hint to check now: a needless one costs a check, and a missed one costs time.

package watch

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/mounttable"
)

// Config says what the machine's Watcher uses.
type Config struct {
	// Units calls changed with the name of each unit whose state changed, and
	// with "" when some changes may have been missed, until ctx is done or it
	// fails. nil: units are not watched.
	Units func(ctx context.Context, changed func(unit string)) error
}

// mountTable signals each mount and unmount to those who poll it, proc_pid_mounts(5).
const mountTable = "/proc/self/mountinfo"

// unitsPause is the pause before units are watched again after a failure.
// Our choice: polling covers the time in between.
const unitsPause = 5 * time.Second

// Watcher reports changes of targets. One goroutine waits for the kernel; a source is
// opened with its first target. Safe for concurrent use.
type Watcher struct {
	*pending // the set of changed keys
	cfg      Config
	ep       int // the epoll set
	wake     int // an eventfd, by which Close ends run

	// mu guards the fields from here to present, and unitsStarted.
	mu      sync.Mutex
	closed  bool
	targets map[string][]Target // by key
	count   int                 // the number of targets of all keys
	// byName finds keys by target: addresses, mounts and units.
	byName  map[Target]map[string]bool
	procs   map[int32]string // pidfd to its key
	links   map[int32]bool   // interface index: it has a carrier
	net     int              // netlink socket, -1 if none
	mounts  int              // the mount table, -1 if it is not open
	present map[string]bool  // mount points that are there

	cancel       context.CancelFunc
	ctx          context.Context
	unitsStarted bool // watchUnits has been started
	wg           sync.WaitGroup
}

// Open returns the Watcher of this machine. It belongs to the network
// namespace of the calling thread.
func Open(cfg Config) (*Watcher, error) {
	ctx, cancel := context.WithCancel(context.Background())
	w := &Watcher{pending: newPending(), cfg: cfg, ep: -1, wake: -1, net: -1, mounts: -1,
		targets: map[string][]Target{},
		byName:  map[Target]map[string]bool{}, procs: map[int32]string{}, links: map[int32]bool{},
		ctx: ctx, cancel: cancel}
	var err error
	if w.ep, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC); err != nil {
		cancel()
		return nil, fmt.Errorf("watch resources: epoll: %w", err)
	}
	w.wake, err = unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err == nil {
		err = w.addToEpoll(w.wake, unix.EPOLLIN)
	}
	if err == nil {
		// Opened now, because it belongs to this thread's namespace.
		err = w.openNet()
	}
	if err != nil {
		cancel()
		w.release()
		return nil, fmt.Errorf("watch resources: %w", err)
	}
	w.wg.Go(w.run)
	return w, nil
}

// addToEpoll makes run wait for events of a descriptor.
func (w *Watcher) addToEpoll(fd int, events uint32) error {
	return unix.EpollCtl(w.ep, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)})
}

func (w *Watcher) openNet() error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("open a netlink socket: %w", err)
	}
	groups := uint32(1<<(unix.RTNLGRP_LINK-1) | 1<<(unix.RTNLGRP_IPV4_IFADDR-1) | 1<<(unix.RTNLGRP_IPV6_IFADDR-1))
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups}); err != nil {
		unix.Close(fd)
		return fmt.Errorf("listen to changes of network interfaces: %w", err)
	}
	w.net = fd
	return w.addToEpoll(fd, unix.EPOLLIN)
}

// Set replaces the targets of key; none forgets it. A target that cannot be watched is
// an error, and the others are watched. A process that is gone already counts as changed.
func (w *Watcher) Set(key string, targets []Target) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return errors.New("watch resources: closed")
	}
	w.forget(key)
	var faults []error
	var kept []Target
	for _, t := range targets {
		if w.count >= MaxTargets {
			faults = append(faults, fmt.Errorf("watch %s: %d targets are already watched", key, w.count))
			break
		}
		if err := w.begin(key, &t); err != nil {
			faults = append(faults, fmt.Errorf("watch %s: %w", key, err))
			continue
		}
		kept = append(kept, t)
		w.count++
	}
	if len(kept) > 0 {
		w.targets[key] = kept
	}
	return errors.Join(faults...)
}

// begin starts to watch one target for a key, and notifies the key if the target is gone already. It normalises the
// name of an address in t. w.mu is held.
func (w *Watcher) begin(key string, t *Target) error {
	switch t.Kind {
	case Address:
		a, err := netip.ParseAddr(t.Name)
		if err != nil {
			return err
		}
		t.Name = a.WithZone("").Unmap().String()
	case Process:
		fd, err := unix.PidfdOpen(t.PID, 0)
		if errors.Is(err, unix.ESRCH) {
			w.add(key)
			return nil
		}
		if err != nil {
			return fmt.Errorf("process %d: %w", t.PID, err)
		}
		if err := w.addToEpoll(fd, unix.EPOLLIN); err != nil {
			unix.Close(fd)
			return fmt.Errorf("process %d: %w", t.PID, err)
		}
		w.procs[int32(fd)] = key
		return nil
	case Mount:
		if w.mounts < 0 {
			// The kernel reports each change only once for each open file, to whoever polls first. Go's run time would
			// poll an os.File too, and take the events away. So this is a raw descriptor.
			fd, err := unix.Open(mountTable, unix.O_RDONLY|unix.O_CLOEXEC, 0)
			if err != nil {
				return &os.PathError{Op: "open", Path: mountTable, Err: err}
			}
			if err := w.addToEpoll(fd, unix.EPOLLPRI); err != nil {
				unix.Close(fd)
				return fmt.Errorf("%s: %w", mountTable, err)
			}
			w.mounts = fd
		}
		// Read the table again, so that it has a mount that was made just before this call. This also notifies the
		// other keys whose mounts have gone.
		if err := w.readMounts(); err != nil {
			return err
		}
		if !w.present[t.Name] {
			w.add(key)
		}
	case Unit:
		if w.cfg.Units == nil {
			return errors.New("units are not watched on this machine")
		}
		if !w.unitsStarted {
			w.unitsStarted = true
			w.wg.Go(w.watchUnits)
		}
	default:
		return fmt.Errorf("kind %d is not known", t.Kind)
	}
	keys := w.byName[Target{Kind: t.Kind, Name: t.Name}]
	if keys == nil {
		keys = map[string]bool{}
		w.byName[Target{Kind: t.Kind, Name: t.Name}] = keys
	}
	keys[key] = true
	return nil
}

// forget drops the targets of a key.
func (w *Watcher) forget(key string) {
	for _, t := range w.targets[key] {
		w.count--
		name := Target{Kind: t.Kind, Name: t.Name}
		if keys := w.byName[name]; keys != nil {
			delete(keys, key)
			if len(keys) == 0 {
				delete(w.byName, name)
			}
		}
	}
	for fd, owner := range w.procs {
		if owner == key {
			w.closePidfd(fd)
		}
	}
	delete(w.targets, key)
}

// closePidfd stops watching a process.
func (w *Watcher) closePidfd(fd int32) {
	delete(w.procs, fd)
	unix.Close(int(fd)) // That also removes it from the epoll set.
}

// notify reports a change for every key that watches the target.
func (w *Watcher) notify(t Target) {
	for k := range w.byName[t] {
		w.add(k)
	}
}

// notifyKind reports a change for every key that watches a target of the kind.
func (w *Watcher) notifyKind(k Kind) {
	for t := range w.byName {
		if t.Kind == k {
			w.notify(t)
		}
	}
}

// hasExited reports whether the process of a pidfd has ended. An error counts as an end, which only costs a check.
func hasExited(fd int32) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: fd, Events: unix.POLLIN}}, 0)
	return n > 0 || err != nil
}

// run handles the kernel's events until Close. Apart from EINTR, epoll_wait(2) fails only for invalid arguments, so
// another attempt would not help. The caller's periodic checks would then be all that is left.
func (w *Watcher) run() {
	events := make([]unix.EpollEvent, 64)
	buf := make([]byte, 1<<16)
	for {
		n, err := unix.EpollWait(w.ep, events, -1)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		w.mu.Lock()
		if w.closed || err != nil {
			w.mu.Unlock()
			return
		}
		for _, ev := range events[:max(n, 0)] {
			key, isProcess := w.procs[ev.Fd]
			switch {
			case isProcess:
				// The descriptor may have belonged to another process a moment ago, so ask again.
				if hasExited(ev.Fd) {
					w.add(key)
					w.closePidfd(ev.Fd)
				}
			case int(ev.Fd) == w.net:
				w.readNet(buf)
			case int(ev.Fd) == w.mounts:
				_ = w.readMounts() // After an error, it has notified all keys with a mount.
			}
		}
		w.mu.Unlock()
	}
}

// readNet takes all messages off the socket.
func (w *Watcher) readNet(buf []byte) {
	for {
		n, _, err := unix.Recvfrom(w.net, buf, unix.MSG_DONTWAIT)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.ENOBUFS): // some were lost
			w.notifyKind(Address)
			continue
		case err != nil:
			return
		}
		for b := buf[:n]; len(b) >= unix.NLMSG_HDRLEN; {
			// Netlink is in the machine's own order.
			l, typ := int(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint16(b[4:])
			if l < unix.NLMSG_HDRLEN || l > len(b) {
				break
			}
			w.message(typ, b[unix.NLMSG_HDRLEN:l])
			b = b[min(netlinkAlign(l), len(b)):]
		}
	}
}

// netlinkAlign rounds a length up to a multiple of 4, where the next message or attribute of netlink(7) begins.
func netlinkAlign(length int) int { return (length + 3) &^ 3 }

// message looks at one message of rtnetlink(7).
func (w *Watcher) message(typ uint16, b []byte) {
	switch typ {
	case unix.RTM_DELADDR, unix.RTM_NEWADDR:
		a, flags, ok := decodeAddr(b)
		// The loss of an address matters. So does an IPv4 address that becomes the first of its network, because it
		// is then the source of what this machine sends.
		first := a.Is4() && flags&unix.IFA_F_SECONDARY == 0
		lost := typ == unix.RTM_DELADDR || flags&unix.IFA_F_DADFAILED != 0
		matters := lost || first
		if ok && matters {
			w.notify(Target{Kind: Address, Name: a.String()})
		}
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		// struct ifinfomsg: family u8, pad u8, type u16, index i32 @4, flags u32 @8.
		if len(b) < unix.SizeofIfInfomsg {
			return
		}
		index, flags := int32(binary.NativeEndian.Uint32(b[4:])), binary.NativeEndian.Uint32(b[8:])
		up := typ == unix.RTM_NEWLINK && flags&unix.IFF_UP != 0 && flags&unix.IFF_LOWER_UP != 0
		if was, known := w.links[index]; known && was == up {
			return // Something else has changed, such as statistics or the address of a bridge.
		}
		w.links[index] = up
		if typ == unix.RTM_DELLINK {
			delete(w.links, index)
		}
		w.notifyKind(Address) // It is not known which addresses the interface has.
	}
}

// decodeAddr reads struct ifaddrmsg (family u8, prefixlen u8, flags u8, scope
// u8, index u32) and its attributes IFA_LOCAL or IFA_ADDRESS, and IFA_FLAGS.
func decodeAddr(b []byte) (a netip.Addr, flags uint32, ok bool) {
	if len(b) < unix.SizeofIfAddrmsg {
		return a, 0, false
	}
	flags = uint32(b[2])
	local := false
	for b = b[unix.SizeofIfAddrmsg:]; len(b) >= unix.SizeofRtAttr; {
		l, typ := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])
		if l < unix.SizeofRtAttr || l > len(b) {
			break
		}
		v := b[unix.SizeofRtAttr:l]
		switch typ {
		case unix.IFA_LOCAL:
			if x, good := netip.AddrFromSlice(v); good {
				a, local = x, true
			}
		case unix.IFA_ADDRESS:
			if x, good := netip.AddrFromSlice(v); good && !local {
				a = x
			}
		case unix.IFA_FLAGS:
			if len(v) == 4 {
				flags = binary.NativeEndian.Uint32(v)
			}
		}
		b = b[min(netlinkAlign(l), len(b)):]
	}
	return a.Unmap(), flags, a.IsValid()
}

// readMounts finds out which mounts have gone.
func (w *Watcher) readMounts() error {
	now, err := mountPoints()
	if err != nil {
		w.notifyKind(Mount)
		return err
	}
	for t := range w.byName {
		unmounted := t.Kind == Mount && w.present[t.Name] && !now[t.Name]
		if unmounted {
			w.notify(t)
		}
	}
	w.present = now
	return nil
}

// mountPoints returns the places of the mount table.
func mountPoints() (map[string]bool, error) {
	text, err := os.ReadFile(mountTable)
	if err != nil {
		return nil, err
	}
	mounts, err := mounttable.Parse(text)
	points := map[string]bool{}
	for _, m := range mounts {
		points[m.Mountpoint] = true
	}
	return points, err
}

// watchUnits keeps the subscription to systemd. After each gap everything may
// have changed.
func (w *Watcher) watchUnits() {
	for {
		// Whatever has ended the subscription, it is made again. The periodic checks cover the gap.
		_ = w.cfg.Units(w.ctx, func(unit string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if unit == "" {
				w.notifyKind(Unit)
				return
			}
			w.notify(Target{Kind: Unit, Name: unit})
		})
		select {
		case <-w.ctx.Done():
			return
		case <-time.After(unitsPause):
		}
	}
}

// Close stops watching. Changed delivers nothing more.
func (w *Watcher) Close() {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return
	}
	w.closed = true
	w.mu.Unlock()
	w.cancel()
	_, _ = unix.Write(w.wake, binary.NativeEndian.AppendUint64(nil, 1)) // It ends run.
	w.wg.Wait()
	w.release()
}

func (w *Watcher) release() {
	for fd := range w.procs {
		w.closePidfd(fd)
	}
	for _, fd := range []int{w.mounts, w.net, w.wake, w.ep} {
		if fd >= 0 {
			unix.Close(fd)
		}
	}
}
