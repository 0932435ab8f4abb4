package platformtest

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// pipeBuffer is how many unread bytes make a writer wait. It is the first size of a TCP socket's buffer on Linux.
const pipeBuffer = 16 << 10

// Pipe is net.Pipe with a buffer, as a socket has one. Use it for TLS in a bubble of synctest.
//
// On net.Pipe, two ends of TLS that close at once both wait 5 s for the other to read their last message.
// http.Server.Close holds a mutex meanwhile. A goroutine that waits for a mutex stops the bubble's clock, so the 5 s
// never pass.
func Pipe() (net.Conn, net.Conn) {
	changed := sync.NewCond(new(sync.Mutex))
	a, b := &pipeEnd{changed: changed}, &pipeEnd{changed: changed}
	a.peer, b.peer = b, a
	return a, b
}

// pipeEnd is one end of a Pipe. The lock of changed guards both ends.
type pipeEnd struct {
	changed *sync.Cond
	peer    *pipeEnd

	unread          bytes.Buffer
	closed          bool
	readBy, writeBy time.Time
}

// wait returns when ready holds, this end is closed, or the deadline has passed. The caller holds the lock.
func (p *pipeEnd) wait(deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case p.closed:
			return io.ErrClosedPipe
		case !deadline.IsZero() && !time.Now().Before(*deadline):
			return &net.OpError{Op: "wait", Net: "pipe", Err: os.ErrDeadlineExceeded}
		case ready():
			return nil
		case deadline.IsZero():
			p.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { _ = p.change(func() {}) })
			p.changed.Wait()
			timer.Stop()
		}
	}
}

// change calls f with the lock and wakes all who wait. As net.Pipe does, it fails once either end is closed.
func (p *pipeEnd) change(f func()) error {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	defer p.changed.Broadcast()
	f()
	if p.closed || p.peer.closed {
		return io.ErrClosedPipe
	}
	return nil
}

func (p *pipeEnd) Read(b []byte) (int, error) {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	defer p.changed.Broadcast()
	if err := p.wait(&p.readBy, func() bool { return p.unread.Len() > 0 || p.peer.closed }); err != nil {
		return 0, err
	}
	return p.unread.Read(b)
}

func (p *pipeEnd) Write(b []byte) (written int, err error) {
	p.changed.L.Lock()
	defer p.changed.L.Unlock()
	sent := &p.peer.unread
	for written < len(b) {
		if err := p.wait(&p.writeBy, func() bool { return sent.Len() < pipeBuffer || p.peer.closed }); err != nil {
			return written, err
		}
		if p.peer.closed {
			return written, io.ErrClosedPipe
		}
		n, _ := sent.Write(b[written:min(len(b), written+pipeBuffer-sent.Len())])
		written += n
		p.changed.Broadcast()
	}
	return written, nil
}

func (p *pipeEnd) Close() error {
	_ = p.change(func() { p.closed = true })
	return nil
}

func (p *pipeEnd) SetDeadline(t time.Time) error {
	return p.change(func() { p.readBy, p.writeBy = t, t })
}
func (p *pipeEnd) SetReadDeadline(t time.Time) error  { return p.change(func() { p.readBy = t }) }
func (p *pipeEnd) SetWriteDeadline(t time.Time) error { return p.change(func() { p.writeBy = t }) }
func (p *pipeEnd) LocalAddr() net.Addr                { return &net.UnixAddr{Net: "pipe", Name: "pipe"} }
func (p *pipeEnd) RemoteAddr() net.Addr               { return p.LocalAddr() }
