//go:build linux

// This file feeds systemd's watchdog; see sd_watchdog_enabled(3).

package systemd

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/host"
)

// feedings is how often the watchdog is fed within its unit's WatchdogSec. Our choice: the process may then pause for
// three quarters of that time.
const feedings = 4

// Watchdog is the WatchdogSec of this process's unit. Only the main loop may feed it, so that systemd restarts a
// process whose loop hangs. No method waits, and all are safe for concurrent use. A nil Watchdog does nothing.
type Watchdog struct {
	socket string
	// fd is connected to socket and never blocks, or it is -1. It lasts as long as the process.
	fd int
	// unitLimit is WatchdogSec.
	unitLimit time.Duration

	mu sync.Mutex
	// limit is how long systemd is to wait for a feeding. It is 0 once the watchdog is off.
	limit time.Duration
	fedAt time.Time
	// due says that a message still has to be sent to systemd. sending says that a goroutine is doing that.
	due, sending bool
}

// OpenWatchdog returns the watchdog of this process, or nil if systemd does not watch it.
func OpenWatchdog(getenv func(string) string) *Watchdog {
	micros, _ := strconv.ParseInt(getenv("WATCHDOG_USEC"), 10, 64)
	socket, limit := getenv("NOTIFY_SOCKET"), time.Duration(micros)*time.Microsecond
	enabled := socket != "" && limit > 0
	if !enabled || getenv("WATCHDOG_PID") != strconv.Itoa(os.Getpid()) {
		return nil
	}
	return &Watchdog{socket: socket, fd: connectDatagram(socket), unitLimit: limit, limit: limit}
}

// connectDatagram returns a descriptor, or -1. A net.Conn would wake this process whenever systemd reads a message.
func connectDatagram(socket string) int {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1
	}
	err = unix.Connect(fd, &unix.SockaddrUnix{Name: socket})
	if err != nil {
		unix.Close(fd)
		return -1
	}
	return fd
}

// Interval is the longest time that may pass between two calls of Feed. It must not be called on nil.
func (w *Watchdog) Interval() time.Duration { return w.unitLimit / feedings }

// Feed says that the main loop makes progress. It is cheap enough to be called for each event.
func (w *Watchdog) Feed() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	// Most calls send nothing. The pause is half of Interval, so that a timer that fires a little early still feeds.
	if w.limit > 0 && time.Since(w.fedAt) >= w.Interval()/2 {
		w.fedAt = time.Now()
		w.notify()
	}
}

// Allow sets how long systemd waits for a feeding, but never to less than WatchdogSec. systemd learns of that with the
// next feeding. It has no effect after Disable.
func (w *Watchdog) Allow(limit time.Duration) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limit > 0 {
		w.limit = max(limit, w.unitLimit)
	}
}

// Disable switches the watchdog off for the rest of this process.
func (w *Watchdog) Disable() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.limit = 0
	w.notify()
}

// message returns the text of a feeding. Each has the limit, so none depends on an earlier one, and a limit of 0
// switches the watchdog off. The caller must hold w.mu.
func (w *Watchdog) message() []byte {
	return fmt.Appendf(nil, "WATCHDOG_USEC=%d\nWATCHDOG=1", w.limit.Microseconds())
}

// notify sends a feeding without waiting. If the socket does not take it at once, a goroutine sends it, because
// systemd reads nothing while it executes itself again. The caller must hold w.mu.
func (w *Watchdog) notify() {
	if !w.sending && w.sendAtOnce(w.message()) {
		return
	}
	w.due = true
	if w.sending {
		return
	}
	w.sending = true
	go w.sendWhileDue()
}

// sendWhileDue sends messages until none is due. It releases the lock while it waits for systemd.
func (w *Watchdog) sendWhileDue() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.due {
		w.due = false
		text := w.message()
		w.mu.Unlock()
		w.send(text)
		w.mu.Lock()
	}
	w.sending = false
}

// sendAtOnce reports whether it has sent text, which must not be empty. If fd is -1, the write simply fails. The call
// is raw, so it wakes no other thread; that is safe because fd never blocks.
func (w *Watchdog) sendAtOnce(text []byte) bool {
	_, _, errno := unix.RawSyscall(unix.SYS_WRITE, uintptr(w.fd),
		uintptr(unsafe.Pointer(&text[0])), uintptr(len(text)))
	return errno == 0
}

// send connects again, and waits for room. It ignores errors, because the next feeding repeats the message.
func (w *Watchdog) send(text []byte) {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: w.socket, Net: "unixgram"})
	if err == nil {
		_, _ = conn.Write(text)
		conn.Close()
	}
}

// Listener is for a server whose main loop accepts connections. It returns l, changed so that the watchdog is fed
// whenever that loop calls Accept, and for as long as it waits there.
func (w *Watchdog) Listener(l net.Listener) net.Listener {
	if w == nil {
		return l
	}
	ctx, stop := context.WithCancel(context.Background())
	watched := &watchedListener{Listener: l, watchdog: w, stop: stop}
	go host.Repeat(ctx, w.Interval(), func() {
		if watched.accepting.Load() {
			w.Feed()
		}
	})
	return watched
}

type watchedListener struct {
	net.Listener
	watchdog *Watchdog
	// accepting says that the main loop is waiting in Accept.
	accepting atomic.Bool
	stop      context.CancelFunc
}

// Accept has the watchdog fed until a connection comes.
func (l *watchedListener) Accept() (net.Conn, error) {
	l.accepting.Store(true)
	defer l.accepting.Store(false)
	l.watchdog.Feed()
	return l.Listener.Accept()
}

// Close also ends the feeding.
func (l *watchedListener) Close() error {
	l.stop()
	return l.Listener.Close()
}
