//go:build linux

// This file carries a connection to corosync over three ring buffers in /dev/shm: for requests, answers and events.
// The unix socket of the handshake stays open. Each side writes a byte to it to wake the other one for a request or an
// event. When the socket closes, the daemon has gone. The layout of the rings is that of libqb, corosync's IPC
// library.

package corosync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// rings implements the interface channels in shared memory.
type rings struct {
	req, resp, ev ring
	files         []string // They come in pairs: the header file of a ring, and then its data file.
	sock          *net.UnixConn
	raw           syscall.RawConn
	// writeWakeByte wakes the daemon without waiting, and wakeErr is its result. Both belong to the sender.
	writeWakeByte func(fd uintptr) bool
	wakeErr       error
}

// ringPath completes a name that is not a path (libqb 1).
func ringPath(name string) string {
	if strings.HasPrefix(name, "/") {
		return name
	}
	return "/dev/shm/qb-" + name
}

// openRings maps the files that the daemon made for this connection.
func openRings(h handshake, sock *net.UnixConn) (*rings, error) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return nil, err
	}
	s := &rings{sock: sock, raw: raw}
	s.writeWakeByte = func(fd uintptr) bool {
		_, s.wakeErr = transfer(unix.SYS_WRITE, fd, oneByte)
		return true
	}
	all := []*ring{&s.req, &s.resp, &s.ev}
	for i, name := range []string{h.request, h.response, h.event} {
		if err := s.mapRing(all[i], ringPath(name)+"-header"); err != nil {
			s.unmap()
			return nil, err
		}
	}
	for _, r := range all {
		atomic.AddUint32(r.word(offRefCount), 1)
	}
	return s, nil
}

// mapRing maps the two files of a ring. After an error, r has what unmap must free.
func (s *rings) mapRing(r *ring, header string) (err error) {
	if r.hdr, err = mapFile(header, ringHeaderSize); err != nil {
		return err
	}
	data, err := dataPath(r.hdr)
	if err != nil {
		return err
	}
	s.files = append(s.files, header, ringPath(data))
	const bytesPerWord = 4
	words := binary.NativeEndian.Uint32(r.hdr[offWords:])
	if r.data, err = mapFile(ringPath(data), int64(min(words, maxRingWords))*bytesPerWord); err != nil {
		return err
	}
	// newRing validates the size. Take only that from it: after an error it returns a ring without the mappings.
	checked, err := newRing(r.hdr, r.data)
	r.words = checked.words
	return err
}

// mapFile maps a file of at least size bytes.
func mapFile(name string, size int64) ([]byte, error) {
	f, err := os.OpenFile(name, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		// The usual reason: another mount of /dev/shm than the daemon's.
		return nil, fmt.Errorf("open ring: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("open ring: %w", err)
	}
	mappable := st.Mode().IsRegular() && size > 0 && st.Size() >= size
	if !mappable {
		return nil, fmt.Errorf("ring %s of %d bytes, want %d: %w", name, st.Size(), size, ErrProtocol)
	}
	b, err := unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map ring %s: %w", name, err)
	}
	return b, nil
}

func (s *rings) unmap() {
	for _, r := range []*ring{&s.req, &s.resp, &s.ev} {
		for _, b := range [][]byte{r.hdr, r.data} {
			if b != nil {
				_ = unix.Munmap(b)
			}
		}
	}
}

// oneByte is what wakes the daemon; its value has no meaning.
var oneByte = []byte{0}

// transfer reads or writes a socket that never blocks. The call is raw, because one that Go's runtime knows of wakes
// its monitor thread, which costs far more than the call.
func transfer(call, fd uintptr, b []byte) (int, error) {
	for {
		n, _, errno := unix.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
		if errno == 0 {
			return int(n), nil
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// send puts one request into its ring, and wakes the daemon. It returns ErrTryAgain if the ring is full.
func (s *rings) send(deadline time.Time, parts [][]byte) error {
	done, err := s.req.put(parts...)
	if err != nil {
		return err
	}
	if !done {
		return ErrTryAgain
	}
	// The byte must follow put, because the daemon reads the semaphore when the byte arrives.
	err = s.raw.Write(s.writeWakeByte)
	if err == nil {
		err = s.wakeErr
	}
	if errors.Is(err, syscall.EAGAIN) {
		// The socket is full. A deadline costs more than the byte, so it is
		// set only here.
		s.sock.SetWriteDeadline(deadline)
		_, err = s.sock.Write(oneByte)
		s.sock.SetWriteDeadline(time.Time{})
	}
	if err != nil {
		return lost(err)
	}
	return nil
}

// recv waits for one answer. It polls before it sleeps, because most answers come at once. If stop ends the wait, only
// this call fails. If the deadline passes, the error is ErrTimeout.
func (s *rings) recv(deadline time.Time, stop func() bool) ([]byte, error) {
	prompt := spin(s.resp.tryWait) || s.resp.waitBriefly()
	if !prompt && !s.resp.wait(time.Until(deadline), stop) {
		if stop() {
			return nil, errCallTimedOut // If the connection has ended, Conn.outcome reports that instead.
		}
		return nil, ErrTimeout
	}
	return s.resp.take()
}

// flow returns the state of the daemon's flow control, which is 0 while it accepts all requests.
func (s *rings) flow() uint32 { return atomic.LoadUint32(s.req.word(offFlow)) }

// dropped reports whether the daemon has released the request ring. Its reference count is 2 while both sides hold it.
func (s *rings) dropped() bool { return atomic.LoadUint32(s.req.word(offRefCount)) != 2 }

// run passes each event to put until the connection ends, and returns why it has ended.
func (s *rings) run(put func([]byte) error) error {
	var bytes [512]byte
	var n int
	var readErr error
	read := func(fd uintptr) bool {
		n, readErr = transfer(unix.SYS_READ, fd, bytes[:])
		return !errors.Is(readErr, syscall.EAGAIN)
	}
	for {
		err := s.raw.Read(read)
		if err == nil {
			err = readErr
		}
		if err != nil {
			return ended(err)
		}
		if n == 0 {
			return ended(io.EOF)
		}
		// The daemon sends one byte for each event, but a byte may arrive after its event was taken. So ignore the
		// number of bytes, and take all events.
		for s.ev.tryWait() {
			ev, err := s.ev.take()
			if err == nil {
				err = put(ev)
			}
			if err != nil {
				return err
			}
		}
	}
}

// ended returns the connection's error for a read from its socket that has failed.
func ended(err error) error {
	hungUp := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)
	if hungUp {
		return ErrLost
	}
	return lost(err)
}

// wake wakes all who wait for an answer.
func (s *rings) wake() {
	const allWaiters = 1 << 30
	s.resp.wake(allWaiters)
}

// removeFiles removes the files that a dead daemon has left.
func (s *rings) removeFiles() {
	for i := 0; i+1 < len(s.files); i += 2 {
		removeChannel(s.files[i], s.files[i+1])
	}
}

func (s *rings) close() {
	// A fault means that the shared memory is gone already, so there is nothing to release.
	_ = recoverFault(func() error {
		for _, r := range []*ring{&s.req, &s.resp, &s.ev} {
			atomic.StoreUint32(r.word(offRefCount), 0)
		}
		return nil
	})
	s.unmap()
}
