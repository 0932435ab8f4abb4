package smapi

import (
	"context"
	"sync/atomic"
)

// FirstLogin keeps the calls of some clients from sending their password side by side before it is known to be right:
// RACF counts each wrong one. It is safe for concurrent use.
type FirstLogin struct {
	// turn holds a value while a call is sending the password.
	turn chan struct{}
	// answer is the first response that says something about the password.
	answer atomic.Pointer[Response]
}

// NewFirstLogin returns a FirstLogin that knows nothing of the password.
func NewFirstLogin() *FirstLogin { return &FirstLogin{turn: make(chan struct{}, 1)} }

// enter waits until a call may send its request, and returns the function that takes its response, or nil if there was
// none. If the password was refused, it returns that refusal instead.
func (f *FirstLogin) enter(ctx context.Context) (leave func(*Response), refusal *Response, err error) {
	select {
	case f.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, context.Cause(ctx)
	}
	first := f.answer.Load()
	if first == nil {
		return func(r *Response) { f.answer.Store(r); <-f.turn }, nil, nil
	}
	<-f.turn
	if Classify("", first.Return, first.Reason) == Credentials {
		return nil, first, nil
	}
	return func(*Response) {}, nil, nil
}
