//go:build linux

package corosync

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sockets implements channels for a daemon with "system { qb_ipc_type: socket }". Messages are datagrams. A small
// shared file has two words for each of the request, response and event channels: the number of messages that were
// sent and not yet received, and the flow control.
type sockets struct {
	ctl  []byte        // the shared control file, mapped into memory
	file string        // its name
	req  *net.UnixConn // requests out, answers in
	ev   *net.UnixConn // events in
	max  int           // the size of the largest message
	sock *net.UnixConn // It carries no data, but its end shows that the daemon has gone.
}

// Offsets in the control file, all int32.
const (
	controlSize     = 24
	offRequestSent  = 0
	offRequestFlow  = 4
	offResponseSent = 8
	offEventSent    = 16
)

// openSockets connects the channels that the daemon has named in its handshake. With this transport, h.request names
// the control file, and h.response is the prefix of the names of all sockets.
func openSockets(h handshake, sock *net.UnixConn) (*sockets, error) {
	s := &sockets{file: h.request, max: h.maxMsg, sock: sock}
	var err error
	if s.ctl, err = mapFile(h.request, controlSize); err != nil {
		return nil, err
	}
	s.req, err = s.pair(h.response+"-response", h.response+"-request")
	if err == nil {
		s.ev, err = s.pair(h.response+"-event", h.response+"-event-tx")
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// pair binds one name and connects it to another. If only the buffer sizes cannot be set, it returns the socket with
// the error, and the caller has to close it.
func (s *sockets) pair(local, remote string) (*net.UnixConn, error) {
	if len(local) > sunPathLen-1 || len(remote) > sunPathLen-1 {
		return nil, fmt.Errorf("socket name of %d bytes: %w", max(len(local), len(remote)), ErrProtocol)
	}
	c, err := net.DialUnix("unixgram",
		&net.UnixAddr{Name: abstractName(local), Net: "unixgram"},
		&net.UnixAddr{Name: abstractName(remote), Net: "unixgram"})
	if err != nil {
		return nil, fmt.Errorf("connect datagram sockets: %w", err)
	}
	return c, errors.Join(c.SetReadBuffer(s.max), c.SetWriteBuffer(s.max))
}

// word points at a word of the control file. The daemon changes them too, so all accesses must be atomic.
func (s *sockets) word(off int) *int32 { return (*int32)(unsafe.Pointer(&s.ctl[off])) }

func (s *sockets) send(deadline time.Time, parts [][]byte) error {
	s.req.SetWriteDeadline(deadline)
	switch _, err := s.req.Write(bytes.Join(parts, nil)); {
	case errors.Is(err, syscall.ENOBUFS), errors.Is(err, syscall.EAGAIN):
		return ErrTryAgain
	case err != nil:
		return lost(err)
	}
	atomic.AddInt32(s.word(offRequestSent), 1)
	return nil
}

// recv waits for one answer until the deadline. It gives up earlier if stop returns true.
func (s *sockets) recv(deadline time.Time, stop func() bool) ([]byte, error) {
	for {
		s.req.SetReadDeadline(time.Now().Add(min(time.Until(deadline), waitSlice)))
		b, err := s.read(s.req, offResponseSent)
		switch {
		case err == nil:
			return b, nil
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return nil, lost(err)
		case stop():
			return nil, errCallTimedOut
		case time.Until(deadline) <= 0:
			return nil, ErrTimeout
		}
	}
}

// read takes one datagram, and counts it as received in the control word at the offset counter. It peeks at the size
// first, so that it need not allocate a buffer for the largest message.
func (s *sockets) read(c *net.UnixConn, counter int) ([]byte, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	var b []byte
	var recvErr error
	err = raw.Read(func(fd uintptr) bool {
		n, _, err := unix.Recvfrom(int(fd), nil, unix.MSG_PEEK|unix.MSG_TRUNC)
		if err == nil {
			b = make([]byte, min(n, s.max))
			_, _, err = unix.Recvfrom(int(fd), b, 0)
		}
		recvErr = err
		return !errors.Is(err, unix.EAGAIN) // With false, raw.Read waits for a datagram, and calls again.
	})
	if err == nil {
		err = recvErr
	}
	if err != nil {
		return nil, err
	}
	atomic.AddInt32(s.word(counter), -1)
	return b, nil
}

func (s *sockets) flow() uint32 { return uint32(atomic.LoadInt32(s.word(offRequestFlow))) }

// dropped is always false, because only the end of the stream socket shows that the daemon has dropped the connection.
func (s *sockets) dropped() bool { return false }

// run hands each event to put until the connection ends, and returns why it has.
func (s *sockets) run(put func([]byte) error) error {
	// A datagram socket does not notice that its peer has gone. So a goroutine waits for the end of the stream socket,
	// and then interrupts the read below with a deadline. Nothing else sets one on s.ev.
	over := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.Discard, s.sock)
		if err == nil {
			err = io.EOF
		}
		s.ev.SetReadDeadline(time.Now())
		over <- err
	}()
	for {
		b, err := s.read(s.ev, offEventSent)
		if err == nil {
			err = put(b)
		}
		if err != nil {
			s.sock.Close() // This ends the goroutine if it is still waiting.
			cause := <-over
			if errors.Is(err, os.ErrDeadlineExceeded) {
				return ended(cause)
			}
			return err
		}
	}
}

// wake has nothing to do, because recv checks its stop condition every waitSlice.
func (s *sockets) wake() {}

func (s *sockets) removeFiles() { removeChannel(s.file) }

func (s *sockets) close() {
	for _, c := range []*net.UnixConn{s.req, s.ev} {
		if c != nil {
			c.Close()
		}
	}
	if s.ctl != nil {
		_ = unix.Munmap(s.ctl)
	}
}
