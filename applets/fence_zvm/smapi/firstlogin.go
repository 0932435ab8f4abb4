package smapi

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/platform"
)

// FirstLogin keeps parallel calls from sending a wrong password several times. RACF, z/VM's security manager, counts
// each one, and revokes the user after a few. So the calls take turns until one gets a response. If that response
// refuses the password, later calls get the same refusal without sending anything. Otherwise they run in parallel. It
// is safe for concurrent use.
type FirstLogin struct {
	// turn holds a value while a call is sending the password.
	turn chan struct{}
	// turnLimit ends the turn of a call that goes on waiting for its response, so that a lost one stops no other.
	turnLimit time.Duration
	// answer is the first response that says something about the password. answered is closed when it is set.
	answer   atomic.Pointer[Response]
	answered chan struct{}
}

// NewFirstLogin returns a FirstLogin that knows nothing of the password.
func NewFirstLogin(turnLimit time.Duration) *FirstLogin {
	return &FirstLogin{turn: make(chan struct{}, 1), turnLimit: turnLimit, answered: make(chan struct{})}
}

// enter waits until a call may send its request. The caller must then call leave with the response, or with nil if
// none came. If the password was refused before, enter returns that refusal instead, and the caller sends nothing.
func (f *FirstLogin) enter(
	ctx context.Context, clock platform.Clock,
) (leave func(*Response), refusal *Response, err error) {
	select {
	case f.turn <- struct{}{}:
		turn, end := withLimit(context.WithoutCancel(ctx), clock, f.turnLimit)
		context.AfterFunc(turn, func() { <-f.turn })
		if f.answer.Load() == nil {
			return func(r *Response) { f.record(r); end() }, nil, nil
		}
		end()
	case <-f.answered:
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	first := f.answer.Load()
	if Classify("", first.Return, first.Reason) == Credentials {
		return nil, first, nil
	}
	return func(*Response) {}, nil, nil
}

// record keeps a response if it is the first.
func (f *FirstLogin) record(r *Response) {
	if r != nil && f.answer.CompareAndSwap(nil, r) {
		close(f.answered)
	}
}
