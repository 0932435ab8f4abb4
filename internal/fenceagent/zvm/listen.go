package zvm

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/smapi"
	"github.com/haobox/haobox/platform"
)

// The heartbeat of a subscription. A connection that a firewall has forgotten, or
// whose server hangs, looks just like one on which nothing happens.
const (
	// HeartbeatEvery is how long a subscription may be silent before it is tested.
	// Ours: firewalls forget idle connections after minutes.
	HeartbeatEvery = 30 * time.Second
	// heartbeatFirst is the time that a new subscription gets before its first test:
	// z/VM does not confirm it.
	heartbeatFirst = 200 * time.Millisecond
	// heartbeatLimit is how long each of heartbeatTries may take to come back. Ours.
	heartbeatLimit = 2 * time.Second
	heartbeatTries = 3
	// heartbeatType is the type of the event that is sent: "HAOB".
	heartbeatType = 0x48414f42
)

var (
	// ErrNoHeartbeat means that events no longer arrive, although the connection is open.
	ErrNoHeartbeat = errors.New("the subscription no longer delivers events")
	// ErrMembers means that a fence device cannot prove that a guest is off.
	ErrMembers = errors.New("the fence device does not name all members of the SSI cluster")
)

// Listener follows what one z/VM system reports about its guests.
type Listener struct {
	Client *smapi.Client
	Clock  platform.Clock
	// Members is how many systems the fence device names.
	Members int
	// Alive is called whenever the subscription has shown that it works.
	Alive func()
	// Event is called for each logoff and each failure condition of any guest.
	Event func(smapi.GuestEvent)
}

// Listen subscribes and reports until ctx ends or the subscription breaks. It always
// returns an error: ErrMembers, ErrNoHeartbeat, or one of package smapi.
func (l Listener) Listen(ctx context.Context) error {
	if err := l.checkMembers(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	heard := make(chan struct{}, 1)
	var heartbeat sync.WaitGroup
	heartbeat.Go(func() { cancel(l.heartbeat(ctx, heard)) })
	cancel(l.Client.Subscribe(ctx, "", func(e smapi.Event) error {
		// Other types give no events; a damaged bundle gives those before the damage.
		events, _ := smapi.DecodeGuestEvents(e)
		for _, g := range events {
			if g.Class <= 1 && (g.Kind == smapi.GuestLogoff || g.Kind == smapi.GuestFailure) {
				l.Event(g)
			}
		}
		select {
		case heard <- struct{}{}:
		default:
		}
		return nil
	}))
	heartbeat.Wait()
	return context.Cause(ctx)
}

// checkMembers refuses a device that names only some members of an SSI cluster. It
// can fence a guest that runs, but not one that was forced off after an event
// (docs/adr/0025).
func (l Listener) checkMembers(ctx context.Context) error {
	resp, err := l.Client.Do(ctx, smapi.Request{Function: smapi.SSIQuery, Target: "ALL"})
	switch r := (result{smapi.SSIQuery, resp.Return, resp.Reason}); {
	case err != nil:
		return err
	case r.is(4, 3008), r.is(900, 12): // the system stands alone
		return nil
	case r.ret != 0:
		return &smapi.ResultError{Function: r.function, Return: r.ret, Reason: r.reason}
	}
	ssi, err := smapi.DecodeSSI(resp.Data)
	if err == nil && len(ssi.Members) > l.Members {
		return fmt.Errorf("%w (%s)", ErrMembers, smapi.SystemNames(ssi.Members))
	}
	return err
}

// heartbeat sends an event whenever the subscription is silent. Any event counts as
// the answer, also the heartbeat of another node.
func (l Listener) heartbeat(ctx context.Context, heard <-chan struct{}) error {
	for wait, tries := heartbeatFirst, 0; ; {
		silent, stop := l.Clock.After(wait)
		select {
		case <-ctx.Done():
			stop()
			return ctx.Err()
		case <-heard:
			stop()
			l.Alive()
			wait, tries = HeartbeatEvery, 0
		case <-silent:
			if tries == heartbeatTries {
				return ErrNoHeartbeat
			}
			if err := l.Client.AddEvent(ctx, smapi.Event{Type: heartbeatType, Data: []byte("haobox")}); err != nil {
				return err
			}
			wait, tries = heartbeatLimit, tries+1
		}
	}
}
