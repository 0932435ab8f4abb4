//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

// service is a connection to one of corosync's services. Err returns nil until the connection has ended.
type service interface {
	Err() error
	Close() error
}

// redialer is the connection of an engine to a service. It is dialled when somebody
// needs it, and again when it has ended.
type redialer[C service] struct {
	cfg     corosync.Config
	dial    func(context.Context, corosync.Config) (C, error)
	dialing chan struct{} // a lock for dialling; it is a channel so that a context can end the wait

	mu     sync.Mutex // guards the fields below
	conn   C
	have   bool // conn is set, although it may have ended
	closed bool // close has been called
}

func newRedialer[C service](cfg corosync.Config, dial func(context.Context, corosync.Config) (C, error)) *redialer[C] {
	return &redialer[C]{cfg: cfg, dial: dial, dialing: make(chan struct{}, 1)}
}

// get returns a connection that is open, as far as is known. Nobody waits
// longer than ctx for another one who dials.
func (r *redialer[C]) get(ctx context.Context) (C, error) {
	var none C
	if c, ok, err := r.current(); ok || err != nil {
		return c, err
	}
	select {
	case r.dialing <- struct{}{}:
	case <-ctx.Done():
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return none, fmt.Errorf("wait for a connection: %w", corosync.ErrTimeout)
		}
		return none, ctx.Err()
	}
	defer func() { <-r.dialing }()
	// Another caller may have dialled while this one was waiting.
	if c, ok, err := r.current(); ok || err != nil {
		return c, err
	}
	c, err := r.dial(ctx, r.cfg)
	if err != nil {
		return none, err
	}
	r.mu.Lock()
	old, had, closed := r.conn, r.have, r.closed
	if !closed {
		r.conn, r.have = c, true
	}
	r.mu.Unlock()
	if closed {
		c.Close()
		return none, cluster.ErrNotJoined
	}
	if had {
		old.Close()
	}
	return c, nil
}

// do calls f with a connection, and translates an error of package corosync into one of package cluster.
func (r *redialer[C]) do(ctx context.Context, f func(C) error) error {
	c, err := r.get(ctx)
	if err == nil {
		err = f(c)
	}
	return translate(err)
}

// current returns the stored connection, and whether it is still open. It fails after close.
func (r *redialer[C]) current() (c C, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return c, false, cluster.ErrNotJoined
	}
	return r.conn, r.have && r.conn.Err() == nil, nil
}

// close does not wait for a call that is dialling. That call closes what it gets.
func (r *redialer[C]) close() {
	r.mu.Lock()
	c, have := r.conn, r.have && !r.closed
	r.closed = true
	r.mu.Unlock()
	if have {
		c.Close()
	}
}
