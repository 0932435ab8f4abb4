package smapi

import (
	"context"
	"sync/atomic"
)

// FirstLogin keeps parallel calls from sending a wrong password several times. RACF, z/VM's security manager, counts
// each one, and revokes the user after a few. So the calls take turns until one gets a response. If that response
// refuses the password, later calls get the same refusal without sending anything. Otherwise they run in parallel. It
// is safe for concurrent use.
type FirstLogin struct {
	// turn holds a value while a call is sending the password.
	turn chan struct{}
	// answer is the first response that says something about the password.
	answer atomic.Pointer[Response]
}

// NewFirstLogin returns a FirstLogin that knows nothing of the password.
func NewFirstLogin() *FirstLogin { return &FirstLogin{turn: make(chan struct{}, 1)} }

// enter waits until a call may send its request. The caller must then call leave with the response, or with nil if
// none came. If the password was refused before, enter returns that refusal instead, and the caller sends nothing.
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
