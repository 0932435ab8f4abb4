//go:build linux

// This file has the connection that all five corosync services use. It begins with a handshake on a unix socket, in
// which the daemon names three channels: for requests, answers and events. shm.go and socket.go implement them.
//
// Answers carry no request id, and come in the order of the requests. So only one call is under way at a time, and the
// late answer to a call that has timed out is read and dropped before the next request. While the daemon's flow
// control is closed, as during a change of the membership, a call waits and tries again.

package corosync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// Limits of a connection.
const (
	// DefaultLimit bounds a call without an earlier deadline. Calls that go
	// through the ring wait while the membership changes: token plus consensus,
	// 22 s with cman's default token of 10 s.
	DefaultLimit = 30 * time.Second
	// DefaultQueueLimit is how many bytes of events may wait for their reader.
	DefaultQueueLimit = 256 << 20

	// smallMessages is the message size asked for on services with short
	// messages; it costs 200 kB of /dev/shm instead of 3 MB. The largest
	// is a cmap value of 16 KiB.
	smallMessages = 64 << 10
	// fullMessages is what the daemon's own libraries ask for. On cpg a
	// smaller size stops all deliveries at the first bigger message.
	fullMessages = 1 << 20

	// retryFirst and retryMax bound the pause before a request that the
	// daemon could not take is sent again.
	retryFirst = 100 * time.Microsecond
	retryMax   = 10 * time.Millisecond
	// notReadyPause is the pause before connecting again to a daemon that is
	// still starting.
	notReadyPause = 50 * time.Millisecond
	// spins is how often a caller polls for its answer before it sleeps. That takes 20 µs at most, and an answer takes
	// a few. With 64, a third of the callers slept, which made calls four times as slow.
	spins = 256

	// These are sizes in bytes: of the two messages of the handshake, and of a channel's name in the reply.
	handshakeRequest = 24
	handshakeReply   = 12328
	channelName      = 4096
)

// Config says how connections are made. The zero value is right on a cluster
// node.
type Config struct {
	// Limit bounds each call, without the pauses of this process; 0 means DefaultLimit.
	Limit time.Duration
	// QueueLimit is how many bytes of events may wait to be read before the
	// connection is given up; 0 means DefaultQueueLimit.
	QueueLimit int
	// Address returns the address of a service's socket as net.Dial takes it;
	// nil means the daemon's own.
	Address func(service string) string
}

// Address is where a service listens: the abstract name padded with NULs to
// the full length of a socket address, since abstract names are compared by
// length; or a file, if libqb was told to use files.
func Address(service string) string {
	exists := func(file string) bool {
		_, err := os.Stat(file)
		return err == nil
	}
	// /run comes first. qdiskd connects when the disks are silent, and a stat in /etc would then hang.
	if exists("/run/"+service) && exists("/etc/libqb/force-filesystem-sockets") {
		return "/run/" + service
	}
	return abstractName(service)
}

// sunPathLen is the size of sun_path in struct sockaddr_un.
const sunPathLen = 108

func abstractName(name string) string {
	if len(name) > sunPathLen-1 {
		name = name[:sunPathLen-1]
	}
	return "@" + name + strings.Repeat("\x00", sunPathLen-1-len(name))
}

// Conn is a connection to one service of the daemon. The services' own types
// embed it. A goroutine reads its events, so that the daemon never has to keep
// them; Close waits for its end.
type Conn struct {
	service string
	limit   time.Duration
	// queueLimit is the most that queued may reach.
	queueLimit int
	maxMsg     int
	sock       *net.UnixConn
	pid        int
	ch         channels

	// call is a lock that can be waited for in a select. It is held while a request and its answer are under way. Its
	// holder owns answerPending, which is true if a caller gave up and its answer is still to come.
	call          chan struct{}
	answerPending bool

	// When the connection ends, dead is set for those who poll, and done is closed for those who wait.
	dead    atomic.Bool
	done    chan struct{}
	reading sync.WaitGroup // waits for the goroutine that reads the events
	once    sync.Once      // frees the channels

	mu     sync.Mutex // guards the fields below
	err    error
	events [][]byte
	queued int           // the bytes in events
	ready  chan struct{} // one element: there may be something to read
}

// channels carry the messages of a connection, through rings or sockets.
type channels interface {
	// send hands over one request. ErrTryAgain means that there is no room now.
	send(deadline time.Time, parts [][]byte) error
	// recv waits for one answer.
	recv(deadline time.Time, stop func() bool) ([]byte, error)
	// run hands each event to put until the connection ends, and returns why it has.
	run(put func([]byte) error) error
	// flow is the daemon's flow control: 0 open, 1 closed, 2 no multicast.
	flow() uint32
	// dropped says that the daemon has let go of the connection.
	dropped() bool
	// wake makes a waiting recv look at its stop condition.
	wake()
	// removeFiles removes what a dead daemon left of the connection.
	removeFiles()
	close()
}

// dial connects to a service. A daemon that is still starting is tried again
// within the limit.
func dial(ctx context.Context, service string, maxMsg int, cfg Config) (*Conn, error) {
	c := &Conn{
		service: service, limit: cfg.Limit, queueLimit: cfg.QueueLimit, maxMsg: maxMsg,
		call: make(chan struct{}, 1), done: make(chan struct{}), ready: make(chan struct{}, 1),
	}
	if c.limit <= 0 {
		c.limit = DefaultLimit
	}
	if c.queueLimit <= 0 {
		c.queueLimit = DefaultQueueLimit
	}
	addr := cfg.Address
	if addr == nil {
		addr = Address
	}
	ctx, cancel := platform.WithLimit(ctx, c.limit)
	defer cancel()
	for {
		err := c.connect(ctx, addr(service))
		if err == nil {
			break
		}
		if !errors.Is(err, ErrNotReady) {
			return nil, fmt.Errorf("connect to service %s: %w", service, err)
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("connect to service %s: %w", service, err)
		case <-time.After(notReadyPause):
		}
	}
	c.reading.Go(c.read)
	return c, nil
}

// connect makes one attempt.
func (c *Conn) connect(ctx context.Context, addr string) (err error) {
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) error {
		var serr error
		err := raw.Control(func(fd uintptr) {
			// The daemon learns who we are from the first bytes; this makes it
			// independent of when it accepts.
			serr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1)
		})
		return errors.Join(err, serr)
	}}
	nc, err := d.DialContext(ctx, "unix", addr)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ENOENT):
		return ErrNotRunning
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return ErrNotAllowed
	case errors.Is(err, syscall.EAGAIN):
		return ErrNotReady // its queue of connections is full
	case errors.Is(err, context.DeadlineExceeded), err != nil && ctx.Err() != nil:
		return ErrTimeout // The dialer may see a deadline before the context does.
	case err != nil:
		return err
	}
	sock, isUnix := nc.(*net.UnixConn)
	if !isUnix {
		nc.Close()
		return ErrNotDaemon
	}
	defer func() {
		if err != nil {
			sock.Close()
		}
	}()
	cred, err := peer(sock)
	if err != nil {
		return fmt.Errorf("ask who listens: %w", err)
	}
	// Any user can be the first to bind an abstract name, and could then make root
	// open arbitrary files for writing.
	if cred.Uid != 0 && int(cred.Uid) != os.Geteuid() {
		return fmt.Errorf("the listener is process %d of user %d: %w", cred.Pid, cred.Uid, ErrNotDaemon)
	}
	// If ctx ends during the handshake, a deadline in the past interrupts it.
	stopWatching := context.AfterFunc(ctx, func() { sock.SetDeadline(time.Unix(1, 0)) })
	defer stopWatching()
	const handshakeID, maxMsgOffset = -1, 16
	req := newRequest(handshakeID, handshakeRequest, 0)
	req.u32(maxMsgOffset, uint32(c.maxMsg))
	if _, err := sock.Write(req); err != nil {
		return lost(err)
	}
	b := make([]byte, handshakeReply)
	if _, err := io.ReadFull(sock, b); err != nil {
		return lost(err)
	}
	if !stopWatching() { // ctx has ended after all, and the deadline has made the socket useless.
		return ErrTimeout
	}
	h, err := decodeHandshake(b)
	if err != nil {
		return err
	}
	var ch channels
	if h.shm {
		ch, err = openRings(h, sock)
	} else {
		ch, err = openSockets(h, sock)
	}
	if err != nil {
		return err
	}
	c.sock, c.pid, c.ch, c.maxMsg = sock, int(cred.Pid), ch, h.maxMsg
	return nil
}

// peer is who listens on the other side.
func peer(sock *net.UnixConn) (*unix.Ucred, error) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return nil, err
	}
	var cred *unix.Ucred
	var serr error
	err = raw.Control(func(fd uintptr) {
		cred, serr = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	return cred, errors.Join(err, serr)
}

// lost turns an error of the socket into one of ours.
func lost(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return ErrTimeout
	}
	return fmt.Errorf("%w (%v)", ErrLost, err)
}

// handshake is the daemon's answer to a new client. Its fields are at these byte offsets:
//
//	 0  the id, which is -1
//	 8  the size of the answer
//	16  0, or a negative errno
//	24  the type of the connection
//	28  the largest size of a message
//	40  the names of the channels for requests, responses and events
type handshake struct {
	shm                      bool
	maxMsg                   int
	request, response, event string
}

func decodeHandshake(b []byte) (handshake, error) {
	r := reply{b: b}
	if id, size := r.i32(0), r.i32(8); id != -1 || size != handshakeReply {
		return handshake{}, fmt.Errorf("handshake %d of %d bytes, another version of libqb than 1 or 2: %w",
			id, size, ErrProtocol)
	}
	code := r.i32(16)
	h := handshake{
		maxMsg:  int(r.u32(28)),
		request: r.text(40, channelName), response: r.text(40+channelName, channelName),
		event: r.text(40+2*channelName, channelName),
	}
	if err := r.err("handshake"); err != nil {
		return h, err
	}
	if code != 0 {
		switch syscall.Errno(-code) {
		case syscall.EAGAIN:
			return h, ErrNotReady
		case syscall.EACCES, syscall.EPERM:
			return h, ErrNotAllowed
		case syscall.ENOSYS:
			return h, ErrNoService
		default:
			return h, fmt.Errorf("the daemon answered: %w", syscall.Errno(-code))
		}
	}
	connType := r.i32(24) // 0 is a socket, 1 is shared memory
	if connType != 0 && connType != 1 {
		return h, fmt.Errorf("connection type %d: %w", connType, ErrProtocol)
	}
	h.shm = connType == 1
	if h.maxMsg < requestHeader || h.maxMsg > maxRingWords*4 { // A word of a ring has four bytes.
		return h, fmt.Errorf("message size %d: %w", h.maxMsg, ErrProtocol)
	}
	lacksEventRing := h.shm && h.event == ""
	lacksChannel := h.request == "" || h.response == "" || lacksEventRing
	if lacksChannel {
		return h, fmt.Errorf("handshake without channel names: %w", ErrProtocol)
	}
	return h, nil
}

// Done is closed when the connection has ended, by Close or by a fault.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Err says why the connection ended; nil while it lives.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// DaemonPID is the process id of the daemon, 0 if it is in a process namespace
// that cannot be seen from here.
func (c *Conn) DaemonPID() int { return c.pid }

// Close ends the connection, also after a fault, and frees what it holds. The
// daemon forgets trackers and groups of the connection. The error is always nil.
func (c *Conn) Close() error {
	c.fail(ErrClosed)
	c.once.Do(func() {
		c.reading.Wait()
		c.call <- struct{}{} // Wait for the last call, and keep the lock so that no other one uses the channels.
		c.ch.close()
	})
	return nil
}

// fail ends the connection once; later reasons are dropped.
func (c *Conn) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return
	}
	c.err = err
	c.dead.Store(true)
	close(c.done)
	c.sock.Close()
	c.ch.wake()
}

// read is the goroutine of the connection.
func (c *Conn) read() {
	err := recoverFault(func() error { return c.ch.run(c.put) })
	closed := c.dead.Load()
	c.fail(err)
	// A daemon that has died cannot remove the files of this connection, so they would fill /dev/shm.
	if !closed && c.daemonExited() {
		c.ch.removeFiles()
	}
}

// recoverFault runs f; a fault of the mapping (somebody truncated the file) becomes
// ErrLost instead of the end of the process.
func recoverFault(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch p := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = fmt.Errorf("%w (its shared memory is gone)", ErrLost)
		default:
			panic(p)
		}
	}()
	return f()
}

// daemonExited reports whether the daemon's process has ended. That may be a moment after its sockets have closed.
func (c *Conn) daemonExited() bool {
	if c.pid <= 0 {
		return false
	}
	for i := range 3 {
		if i > 0 {
			time.Sleep(10 * time.Millisecond) // This waits for the kernel, so no simulated clock applies.
		}
		if errors.Is(syscall.Kill(c.pid, 0), syscall.ESRCH) {
			return true
		}
		stat, _ := os.ReadFile("/proc/" + strconv.Itoa(c.pid) + "/stat") // without one: look again
		if f := platform.StatFields(string(stat)); len(f) > statFlags {
			flags, _ := strconv.ParseUint(f[statFlags], 10, 64)
			isZombie := f[0] == "Z"
			if isZombie || flags&exiting != 0 {
				return true
			}
		}
	}
	return false
}

// The kernel sets PF_EXITING in the flags of proc_pid_stat(5) before it closes the sockets of a
// process. On a busy machine it may be long until that one is a zombie.
const (
	statFlags = 6   // the index of the flags in platform.StatFields, which begins with the state
	exiting   = 0x4 // PF_EXITING
)

// put queues one event. It fails if the reader is too far behind, which ends the connection.
func (c *Conn) put(ev []byte) error {
	c.mu.Lock()
	c.events = append(c.events, ev)
	c.queued += len(ev)
	over := c.queued > c.queueLimit
	c.mu.Unlock()
	select {
	case c.ready <- struct{}{}:
	default:
	}
	if over {
		return fmt.Errorf("%d bytes are waiting: %w", c.queueLimit, ErrOverrun)
	}
	return nil
}

// next waits for the next event. What came before the end of the connection is
// still delivered. It has one caller at a time.
func (c *Conn) next(ctx context.Context) ([]byte, error) {
	for {
		c.mu.Lock()
		if len(c.events) > 0 {
			ev := c.events[0]
			c.events[0] = nil
			c.events = c.events[1:]
			c.queued -= len(ev)
			c.mu.Unlock()
			return ev, nil
		}
		err := c.err
		c.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		select {
		case <-c.ready:
		case <-c.done:
		case <-ctx.Done():
		}
	}
}

// do sends one request and waits for its answer. If the daemon reports an error, do returns both the answer and that
// error, as an Error.
func (c *Conn) do(ctx context.Context, parts ...[]byte) (reply, error) {
	var r reply
	err := c.exchange(ctx, parts, func(deadline time.Time, stop func() bool) error {
		b, err := c.ch.recv(deadline, stop)
		if err != nil {
			return err
		}
		_, code, err := header(b)
		if err != nil {
			return err
		}
		r = reply{b: b}
		if code != ok {
			return code
		}
		return nil
	})
	return r, err
}

// post sends one request that has no answer.
func (c *Conn) post(ctx context.Context, parts ...[]byte) error {
	return c.exchange(ctx, parts, nil)
}

// exchange sends a request, and repeats it while the daemon cannot take it. It then calls answer to receive the
// answer, unless answer is nil. answer gets a deadline, and a function that reports whether to stop waiting.
func (c *Conn) exchange(ctx context.Context, parts [][]byte, answer func(time.Time, func() bool) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	limit := lazyLimit{ctx: ctx, limit: c.limit}
	defer limit.release()
	deadline, set := ctx.Deadline()
	if !set { // The deadline never comes. The limit ends the call through stop instead.
		deadline = time.Now().Add(math.MaxInt64 / 2)
	}
	total := 0
	for _, p := range parts {
		total += len(p)
	}
	if total > c.maxMsg {
		return fmt.Errorf("message of %d bytes, at most %d: %w", total, c.maxMsg, ErrTooBig)
	}
	select {
	case c.call <- struct{}{}: // Usually the lock is free, and the limit need not be started.
	default:
		select {
		case c.call <- struct{}{}:
		case <-c.done:
			return c.Err()
		case <-limit.start().Done():
			return c.outcome(ctx, errCallTimedOut)
		}
	}
	defer func() { <-c.call }()
	stop := func() bool { return c.dead.Load() || limit.start().Err() != nil }
	return c.outcome(ctx, recoverFault(func() error { return c.attempt(deadline, parts, answer, stop) }))
}

// lazyLimit is the time limit of a call. It starts only when the call first has to wait, and most calls are answered
// before that. This avoids a Go timer, which would wake the process later even if it was stopped.
type lazyLimit struct {
	ctx    context.Context
	limit  time.Duration
	cancel context.CancelFunc // nil before start
}

// start returns a context that ends at the limit, which counts from the first call.
func (l *lazyLimit) start() context.Context {
	if l.cancel == nil {
		l.ctx, l.cancel = platform.WithLimit(l.ctx, l.limit)
	}
	return l.ctx
}

func (l *lazyLimit) release() {
	if l.cancel != nil {
		l.cancel()
	}
}

// outcome turns the result of an exchange into the caller's error. It ends the connection
// if that can no longer be used.
func (c *Conn) outcome(ctx context.Context, err error) error {
	var code Error
	canceledWhileRetrying := errors.Is(err, ErrTryAgain) && errors.Is(ctx.Err(), context.Canceled)
	switch {
	case canceledWhileRetrying && c.Err() == nil:
		return ctx.Err()
	case err == nil, errors.As(err, &code) && c.Err() == nil, errors.Is(err, ErrTooBig):
		// The call has succeeded, the daemon has refused it, or nothing was sent. None of that harms the connection.
		return err
	}
	if cause := c.Err(); cause != nil { // The connection has ended meanwhile, and err is only an effect of that.
		return fmt.Errorf("service %s: %w", c.service, cause)
	}
	if errors.Is(err, errCallTimedOut) { // Only this call fails; the connection stays usable.
		if errors.Is(ctx.Err(), context.Canceled) {
			return ctx.Err()
		}
		return fmt.Errorf("service %s: %w", c.service, ErrTimeout)
	}
	// Any other error comes from the channels or the protocol, so later answers might not match their requests.
	err = fmt.Errorf("service %s: %w", c.service, err)
	c.fail(err)
	return err
}

var (
	// errCallTimedOut means that the caller's time is over. The connection remains usable.
	errCallTimedOut = errors.New("gave up")
	// errLater means that the daemon answers when the membership is settled.
	errLater = errors.New("the membership is changing")
)

// attempt runs the request until it is answered with something other than
// "try again".
func (c *Conn) attempt(
	deadline time.Time, parts [][]byte, answer func(time.Time, func() bool) error, stop func() bool,
) error {
	pause := retryFirst
	for {
		err := c.round(deadline, parts, answer, stop)
		later := errors.Is(err, errLater)
		if !later && !errors.Is(err, ErrTryAgain) {
			return err
		}
		if stop() || time.Until(deadline) <= pause {
			if later {
				return errCallTimedOut
			}
			return fmt.Errorf("service %s: the daemon did not accept the request: %w", c.service, ErrTryAgain)
		}
		t := time.NewTimer(pause)
		select {
		case <-t.C:
		case <-c.done:
			t.Stop()
		}
		pause = min(2*pause, retryMax)
	}
}

// round sends the request one time and waits for its answer.
func (c *Conn) round(
	deadline time.Time, parts [][]byte, answer func(time.Time, func() bool) error, stop func() bool,
) error {
	if c.dead.Load() || c.ch.dropped() {
		return ErrLost
	}
	id, flow := request(parts[0]).id(), c.ch.flow()
	if flow != flowOpen && flow != flowNoMulticast {
		return ErrTryAgain
	}
	if flow == flowNoMulticast {
		multicast := id == cpgMulticast || id == cpgPartial
		if c.service == "cpg" && multicast {
			return ErrTryAgain
		}
		// The membership is changing. The daemon would accept the request, and then poll it in a busy loop until it
		// can answer. It runs with real-time priority, so that would starve the processes that it is waiting for. Only
		// votequorum answers at once in this state.
		if c.service != "votequorum" {
			return errLater
		}
	}
	if answer != nil && c.answerPending {
		// The next answer belongs to an earlier call that has timed out. Read and drop it before sending anything, so
		// that a daemon that hangs later finds one old request and not hundreds.
		if err := c.await(func() error { _, err := c.ch.recv(deadline, stop); return err }); err != nil {
			return err
		}
	}
	sendBy := time.Now().Add(min(time.Until(deadline), c.limit)) // A blocked send cannot check stop.
	if err := c.ch.send(sendBy, parts); err != nil {
		return err
	}
	if answer == nil {
		return nil
	}
	return c.await(func() error { return answer(deadline, stop) })
}

// await waits for an answer and remembers if the caller has stopped waiting for it.
func (c *Conn) await(answer func() error) error {
	err := answer()
	gaveUp := errors.Is(err, ErrTimeout) || errors.Is(err, errCallTimedOut)
	c.answerPending = gaveUp && !c.dead.Load()
	if c.answerPending {
		return errCallTimedOut
	}
	return err
}

// Values of the daemon's flow control.
const (
	flowOpen        = 0
	flowNoMulticast = 2
)

// spin gives the daemon, on another processor, the moment it needs to answer.
func spin(ready func() bool) bool {
	for range spins {
		if ready() {
			return true
		}
		runtime.Gosched()
	}
	return false
}

// removeChannel removes the files of one ring, at least one, and their folder.
func removeChannel(names ...string) {
	for _, n := range names {
		_ = os.Remove(n)
	}
	// Fails while other files are in it, and for libqb 1, which has no
	// folder for each connection.
	if dir := filepath.Dir(names[0]); strings.HasPrefix(filepath.Base(dir), "qb-") {
		_ = os.Remove(dir)
	}
}
