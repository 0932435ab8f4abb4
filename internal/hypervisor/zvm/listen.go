package zvm

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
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

// Pauses before a subscription is tried again. Ours.
const (
	// The pause doubles from resubscribeFirst to resubscribeMax.
	resubscribeFirst = time.Second
	resubscribeMax   = time.Minute
	// refusedPause follows a refusal that only an administrator can end: each one is a
	// line in z/VM's security log.
	refusedPause = time.Hour
	// passwordPause follows a wrong password, which Guard keeps from z/VM.
	passwordPause = 15 * time.Second
)

// PasswordAdvice says what to do about a wrong password.
const PasswordAdvice = `correct the password; if it is right by now, run "fence_check -f -r"`

// RetryAdvice is the advice for a fault that may pass by itself.
const RetryAdvice = "trying again"

var (
	// ErrNoHeartbeat means that events no longer arrive, although the connection is open.
	ErrNoHeartbeat = errors.New("the subscription no longer delivers events")
	// ErrMembers means that a fence device cannot prove that a guest is off.
	ErrMembers = errors.New("the fence device does not name all members of the SSI cluster")
	// ErrWithheld means that a password was not sent, because z/VM has refused it before.
	ErrWithheld = errors.New(
		"z/VM has refused this password (BAD_USER_PW or PW_EXPIRED), and may revoke the user if it is sent again")
)

// Listener follows what one z/VM system reports about its guests. Its functions are
// called from several goroutines.
type Listener struct {
	Agent *Agent
	Env   platform.Env
	// Options are what the agent gets on standard input. Server is the index of an
	// address in them.
	Options []byte
	Server  int
	// Guard calls login, which makes one request with the client, when it is safe to send
	// the password. It returns the error of login, or ErrWithheld.
	Guard func(ctx context.Context, c *smapi.Client, login func() error) error
	// OnAlive is called whenever the subscription has shown that it works.
	OnAlive func()
	// OnEvent is called for each logoff and each failure condition of any guest.
	OnEvent func(smapi.GuestEvent)
	// OnBroken is called whenever a subscription has ended. err is ErrMembers, ErrWithheld,
	// ErrNoHeartbeat, a fault of the options, or an error of package smapi.
	OnBroken func(err error, advice string)

	pause           time.Duration // It comes before the next subscription.
	unreachable     bool          // The last subscription got no connection.
	standalone      atomic.Bool   // The device has one address, and its system is not in an SSI cluster.
	passwordRefused atomic.Bool   // z/VM does not take the password.
}

// Listen keeps a subscription until ctx ends.
func (l *Listener) Listen(ctx context.Context) {
	for {
		err := l.subscribe(ctx)
		if ctx.Err() != nil {
			return
		}
		l.unreachable = errors.Is(err, smapi.ErrConnect)
		l.passwordRefused.Store(WrongPassword(err))
		l.pause = min(max(2*l.pause, resubscribeFirst), resubscribeMax)
		switch {
		case WrongPassword(err):
			l.OnBroken(err, PasswordAdvice)
			l.pause = passwordPause
		case Forbidden(err):
			l.OnBroken(err, `add the AUTHLIST lines of "haobox zvm-setup"`)
			l.pause = refusedPause
		case errors.Is(err, ErrMembers):
			l.OnBroken(err, "name them all in ipaddr, separated by commas")
			l.pause = refusedPause
		default:
			l.OnBroken(err, RetryAdvice)
		}
		_ = l.Env.Clock.Sleep(ctx, l.pause) // subscribe notices the end
	}
}

func isRefusal(err error, why smapi.Class) bool {
	r, is := errors.AsType[*smapi.ResultError](err)
	return is && smapi.Classify(r.Function, r.Return, r.Reason) == why
}

// WrongPassword reports whether an error says that z/VM refuses the password.
func WrongPassword(err error) bool {
	return isRefusal(err, smapi.Credentials) || errors.Is(err, ErrWithheld)
}

// reach connects without a request. A server that is away must not keep other logins
// waiting in Guard each time.
func reach(ctx context.Context, c *smapi.Client) error {
	ctx, cancel := context.WithTimeout(ctx, c.ConnectLimit)
	defer cancel()
	conn, err := c.Dialer.Dial(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", smapi.ErrConnect, err)
	}
	conn.Close()
	return nil
}

// client reads the options again, because the password in a file or from a script can
// change at any time. It also returns the number of addresses.
func (l *Listener) client(ctx context.Context) (c *smapi.Client, addresses int, err error) {
	all, _, err := l.Agent.Clients(ctx, l.Env, l.Options)
	if err != nil {
		return nil, 0, err
	}
	if l.Server >= len(all) {
		return nil, 0, fmt.Errorf("%s no longer has address %d", DefaultsFile, l.Server+1)
	}
	return all[l.Server], len(all), nil
}

// subscribe reports events until ctx ends or the subscription breaks, and returns why.
func (l *Listener) subscribe(ctx context.Context) error {
	client, addresses, err := l.client(ctx)
	if err == nil && l.unreachable {
		err = reach(ctx, client)
	}
	if err != nil {
		return err
	}
	if err := l.Guard(ctx, client, func() error { return l.checkMembers(ctx, client, addresses) }); err != nil {
		return err
	}
	l.passwordRefused.Store(false)
	ctx, cancel := context.WithCancelCause(ctx)
	heard := make(chan struct{}, 1)
	var heartbeat sync.WaitGroup
	heartbeat.Go(func() { cancel(l.heartbeat(ctx, heard)) })
	cancel(client.Subscribe(ctx, "", func(e smapi.Event) error {
		// Other types give no events; a damaged bundle gives those before the damage.
		events, _ := smapi.DecodeGuestEvents(e)
		for _, g := range events {
			if g.Class <= 1 && (g.Kind == smapi.GuestLogoff || g.Kind == smapi.GuestFailure) {
				l.OnEvent(g)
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

// checkMembers refuses a device that names only some running members of an SSI cluster. It
// can fence a guest that runs, but not one that was forced off after an event
// (docs/adr/0025).
func (l *Listener) checkMembers(ctx context.Context, client *smapi.Client, addresses int) error {
	ssi, alone, err := querySSI(ctx, client)
	if err != nil {
		return err
	}
	l.standalone.Store(alone && addresses == 1)
	if len(ssi.Hosts()) > addresses {
		return fmt.Errorf("%w (%s)", ErrMembers, smapi.SystemNames(ssi.Members))
	}
	return nil
}

// heartbeat sends an event whenever the subscription is silent. Any event counts as
// the answer, also the heartbeat of another node.
func (l *Listener) heartbeat(ctx context.Context, heard <-chan struct{}) error {
	for wait, tries := heartbeatFirst, 0; ; {
		silent, stop := l.Env.Clock.After(wait)
		select {
		case <-ctx.Done():
			stop()
			return ctx.Err()
		case <-heard:
			stop()
			l.OnAlive()
			wait, tries, l.pause = HeartbeatEvery, 0, 0
		case <-silent:
			if tries == heartbeatTries {
				return ErrNoHeartbeat
			}
			client, _, err := l.client(ctx)
			if err != nil {
				return err
			}
			beat := smapi.Event{Type: heartbeatType, Data: []byte("haobox")}
			if err := l.Guard(ctx, client, func() error { return client.AddEvent(ctx, beat) }); err != nil {
				return err
			}
			wait, tries = heartbeatLimit, tries+1
		}
	}
}
