// Package idle lets a socket-activated process exit when it has nothing to do. A process has only one lifetime, so
// the state is global. All functions are safe for concurrent use.
package idle

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// retryPause is how often a paused listener checks whether it may accept again. Our choice.
const retryPause = 10 * time.Millisecond

var process struct {
	sync.Mutex
	holds int
	// used is true if a hold has ended since Wait last looked.
	used      bool
	listeners []*listener
}

// Hold keeps the process from being idle until release is called. Work that outlives its connection must call Hold
// before that connection ends. A hold does not delay a stop by a signal.
func Hold() (release func()) {
	process.Lock()
	defer process.Unlock()
	process.holds++
	return sync.OnceFunc(func() {
		process.Lock()
		defer process.Unlock()
		process.holds--
		process.used = true
	})
}

// Wait returns nil when there has been no hold for at least one period. The listeners then accept nothing more, so
// each connection is either served completely or left to the next process. The error is that of ctx.
func Wait(ctx context.Context, period time.Duration) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(period):
		}
		if takeUsage() {
			continue
		}
		// A connection may arrive at this very moment. So first stop all listeners from accepting, and then look
		// again. If a connection has slipped in, it has its hold by then, and the listeners resume.
		process.Lock()
		listeners := process.listeners
		process.Unlock()
		for _, l := range listeners {
			l.pause()
		}
		if !takeUsage() {
			return nil
		}
		for _, l := range listeners {
			_ = l.SetDeadline(time.Time{}) // It fails only if the listener is closed.
		}
	}
}

// takeUsage reports whether there has been a hold since its last call, and resets that record.
func takeUsage() bool {
	process.Lock()
	defer process.Unlock()
	used := process.used || process.holds > 0
	process.used = false
	return used
}

// Socket is a TCP or unix listener.
type Socket interface {
	net.Listener
	SetDeadline(time.Time) error
}

// Listener returns a listener whose connections each have a hold until they are closed.
func Listener(s Socket) net.Listener {
	l := &listener{Socket: s, accepting: make(chan struct{}, 1)}
	process.Lock()
	defer process.Unlock()
	process.listeners = append(process.listeners, l)
	return l
}

type listener struct {
	Socket
	// accepting has an element from before a connection is accepted until it has its hold.
	accepting chan struct{}
}

// pause makes the listener accept nothing until its deadline is cleared. A deadline in the past interrupts a waiting
// Accept. Passing through l.accepting then waits until a connection that was just accepted has its hold.
func (l *listener) pause() {
	_ = l.SetDeadline(time.Unix(1, 0)) // It fails only if the listener is closed.
	l.accepting <- struct{}{}
	<-l.accepting
}

func (l *listener) Accept() (net.Conn, error) {
	for {
		l.accepting <- struct{}{}
		c, err := l.Socket.Accept()
		if err == nil {
			c = &conn{c, Hold()}
		}
		<-l.accepting
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return c, err
		}
		time.Sleep(retryPause)
	}
}

type conn struct {
	net.Conn
	release func()
}

func (c *conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
