// This file keeps a subscription to the events of one z/VM system, so that fenced learns of a logoff or a kernel panic
// before the token timeout. z/VM neither confirms a subscription nor always reports its end. So the listener tests a
// silent subscription with a "heartbeat": it adds an event of its own, and expects to receive it.
//
// The listener counts two kinds of failure. A "loss" is a subscription that ended early, perhaps because another node
// with the same SMAPI user has subscribed; after several, this node leaves the events to the other one. A "dud" is one
// that never delivered, perhaps because an old subscription blocks it; after several, the listener unsubscribes.
//
// Each request has the password. So without TLS, the listener tests a subscription only until it has worked, and then
// relies on TCP's keepalive. The pause between subscriptions that do not last has no limit then.

package zvmdriver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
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
	// reconnectMax takes the place of resubscribeMax while the server takes no connection. Such an attempt costs no
	// login, and the proofs of fencing wait for the news that the server is back.
	reconnectMax = 5 * time.Second
	// refusedPause follows a refusal that only an administrator can end: each one is a
	// line in z/VM's security log.
	refusedPause = time.Hour
	// passwordPause follows a wrong password, which Guard keeps from z/VM.
	passwordPause = 15 * time.Second
)

// z/VM may allow only one subscription for each user, and the nodes share a user. They must not take it from each
// other all the time. The numbers are ours.
const (
	// steadyAfter is how long a subscription must work until the losses before it are forgotten. One that z/VM
	// drops without a word is found out after HeartbeatEvery.
	steadyAfter = 5 * time.Minute
	// maxLosses is how many subscriptions in a row a node may lose before it leaves the events to another.
	maxLosses = 3
	// yieldPause is how long it does so. It is also the least time between two calls of Event_Unsubscribe.
	yieldPause = 15 * time.Minute
	// maxDuds is how many subscriptions in a row may be refused, or stay silent, before that call is made.
	maxDuds = 2
)

// displacedAdvice goes with ErrDisplaced.
const displacedAdvice = "to receive events on all nodes, use fence_zvm, where each node connects as a different user"

// RetryAdvice is the advice for a fault that may pass by itself.
const RetryAdvice = "trying again"

var (
	// ErrNoHeartbeat means that events no longer arrive, although the connection is open.
	ErrNoHeartbeat = errors.New("the subscription no longer delivers events")
	// ErrDisplaced means that the listener has given up for a while, because its subscriptions do not last.
	ErrDisplaced = errors.New("z/VM keeps ending the subscription, and may allow only one for each user")
	// ErrWithheld means that a password was not sent, because z/VM has refused it before.
	ErrWithheld = fence.Mark(fence.CauseBadPassword, errors.New(
		"z/VM has refused this password (BAD_USER_PW or PW_EXPIRED), and may revoke the user if it is sent again"))
)

// Listener follows what one z/VM system reports about its guests. Its functions are
// called from several goroutines.
type Listener struct {
	Agent *zvm.Agent
	Env   platform.Env
	// Options are what the agent gets on standard input. Server is the index of an
	// address in them.
	Options []byte
	Server  int
	// Guard calls login, which makes one request with the client, when it is safe to send
	// the password. It returns the error of login, or ErrWithheld. With api.UrgeRoutine, it may wait for this node's
	// turn in the cluster. With api.UrgeReport, it waits for nothing.
	Guard func(ctx context.Context, c *smapi.Client, urge api.LoginUrge, login func() error) error
	// OnAlive is called whenever the subscription has shown that it works.
	OnAlive func()
	// OnEvent is called for each logoff, failure condition and step of a relocation of any guest.
	OnEvent func(smapi.GuestEvent)
	// OnUnreadable is called for a message whose end cannot be read. It may hide any event.
	OnUnreadable func(err error)
	// OnBroken is called whenever a subscription has ended. err is ErrMembers, ErrUndeclared, ErrDisplaced,
	// ErrWithheld, ErrNoHeartbeat, a fault of the options, or an error of package smapi.
	OnBroken func(err error, advice string)

	// Listen owns these fields. The goroutine of heartbeat also writes pause and aliveSince, but only while subscribe
	// is running, and subscribe waits for its end. Provable reads standalone from any goroutine.
	pause          time.Duration // It comes before the next subscription.
	clearPause     time.Duration // Without TLS, it is the least pause after a subscription that has sent the password.
	unreachable    bool          // The last subscription got no connection.
	aliveSince     time.Time     // The last subscription has worked since then. It is zero if it never did.
	losses         int           // So many subscriptions in a row have worked, but not for steadyAfter.
	duds           int           // So many in a row have reached z/VM, and never worked.
	unsubscribedAt time.Time     // It is the time of the last Event_Unsubscribe.
	standalone     atomic.Bool   // The device has one address, and its system is not in an SSI cluster.
}

// Listen keeps a subscription until ctx ends.
func (l *Listener) Listen(ctx context.Context) {
	for {
		err := l.subscribe(ctx)
		if ctx.Err() != nil {
			return
		}
		l.unreachable = errors.Is(err, smapi.ErrConnect)
		l.pause = min(max(2*l.pause, resubscribeFirst), resubscribeMax)
		if l.unreachable {
			l.pause = min(l.pause, reconnectMax)
		}
		steady := !l.aliveSince.IsZero() && l.Env.Clock.Now().Sub(l.aliveSince) >= steadyAfter
		l.countEnd(err)
		switch {
		case WrongPassword(err):
			l.OnBroken(err, api.PasswordRemedy)
			l.pause = passwordPause
		case Forbidden(err):
			l.OnBroken(err, `add the AUTHLIST lines of "haobox fence zvm-setup"`)
			l.pause = refusedPause
		case errors.Is(err, zvm.ErrMembers):
			l.OnBroken(err, "name them all in ipaddr, separated by commas")
			l.pause = refusedPause
		case errors.Is(err, zvm.ErrUndeclared):
			l.OnBroken(err, zvm.DeclareAdvice)
			l.pause = refusedPause
		case l.losses >= maxLosses:
			l.OnBroken(ErrDisplaced, displacedAdvice)
			l.pause = yieldPause
		default:
			l.OnBroken(err, RetryAdvice)
		}
		_ = l.Env.Clock.Sleep(ctx, l.pauseAfter(err, steady)) // subscribe notices the end
	}
}

// pauseAfter returns how long Listen waits after a subscription has ended with err. steady says that it has lasted.
func (l *Listener) pauseAfter(err error, steady bool) time.Duration {
	if steady {
		l.clearPause = 0
	}
	_, badOptions := errors.AsType[*agentproto.UsageError](err)
	sentNothing := l.unreachable || badOptions || errors.Is(err, ErrWithheld)
	if sentNothing || !l.sendsInClear() {
		return l.pause
	}
	l.clearPause = max(2*l.clearPause, l.pause)
	return l.clearPause
}

func (l *Listener) sendsInClear() bool { return l.Agent.SendsInClear(l.Env, l.Options) }

// countEnd counts a subscription that has ended as a loss or as a dud. Any other end resets both counts, because it
// does not point to a competing subscriber: the server may just have restarted.
func (l *Listener) countEnd(err error) {
	worked := !l.aliveSince.IsZero()
	switch {
	// A subscription that z/VM closes before its first event is a loss too.
	case worked && l.Env.Clock.Now().Sub(l.aliveSince) < steadyAfter, !worked && closedByServer(err):
		l.losses, l.duds = l.losses+1, 0
	case !worked && mayBeBlocked(err):
		l.losses, l.duds = 0, l.duds+1
	default:
		l.losses, l.duds = 0, 0
	}
	l.aliveSince = time.Time{}
}

// closedByServer reports whether z/VM has closed the connection of a subscription.
func closedByServer(err error) bool {
	lost, is := errors.AsType[*smapi.TransportError](err)
	return is && lost.Function == smapi.EventSubscribe && errors.Is(err, io.EOF)
}

// mayBeBlocked reports whether an old subscription would explain an error: the new one has stayed silent, or z/VM has
// refused it for a reason other than the password or the authority.
func mayBeBlocked(err error) bool {
	if errors.Is(err, ErrNoHeartbeat) {
		return true
	}
	refusal, is := errors.AsType[*smapi.ResultError](err)
	return is && refusal.Function == smapi.EventSubscribe && !needsAdministrator(err)
}

// unsubscribeIfBlocked ends all subscriptions of the SMAPI user after maxDuds duds, because z/VM may still keep that
// of a failed node. IBM's client does so before each subscription. We do it rarely, because it also ends those of the
// other nodes.
func (l *Listener) unsubscribeIfBlocked(ctx context.Context, client *smapi.Client) {
	now := l.Env.Clock.Now()
	if l.duds >= maxDuds && now.Sub(l.unsubscribedAt) >= yieldPause {
		l.unsubscribedAt = now
		_ = client.Unsubscribe(ctx) // The subscription shows whether it has helped.
		_ = l.Env.Clock.Sleep(ctx, resubscribeFirst)
	}
}

// WrongPassword reports whether an error says that z/VM refuses the password.
func WrongPassword(err error) bool { return fence.CauseOf(err).Has(fence.PasswordRefused) }

// needsAdministrator reports whether z/VM has refused the password or the function, so that asking again is useless.
func needsAdministrator(err error) bool {
	return WrongPassword(err) || Forbidden(err)
}

// reach tests whether the server accepts a connection, and sends nothing. Callers use it before Guard, so that a
// server that is down does not keep other logins waiting there.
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
		return nil, 0, fmt.Errorf("%s no longer has address %d", zvm.DefaultsFile, l.Server+1)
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
	err = l.Guard(ctx, client, api.UrgeRoutine, func() error { return l.checkMembers(ctx, client, addresses) })
	if err != nil {
		return err
	}
	l.unsubscribeIfBlocked(ctx, client)
	ctx, cancel := context.WithCancelCause(ctx)
	heard := make(chan struct{}, 1)
	var heartbeat sync.WaitGroup
	// Whichever of the heartbeat and Subscribe fails first ends the other, and its error is the result.
	heartbeat.Go(func() { cancel(l.heartbeat(ctx, heard)) })
	err = client.Subscribe(ctx, "", func(e smapi.Event) error {
		l.report(e)
		select {
		case heard <- struct{}{}:
		default:
		}
		return nil
	})
	// Subscribe runs outside Guard, because it lasts indefinitely and would block all other logins. So Guard is told
	// of a refused password afterwards. Its result adds nothing to err.
	if WrongPassword(err) {
		_ = l.Guard(ctx, client, api.UrgeReport, func() error { return err })
	}
	cancel(err)
	heartbeat.Wait()
	return context.Cause(ctx)
}

// report passes on what a message of z/VM says about guests.
func (l *Listener) report(e smapi.Event) {
	if e.Type != smapi.GuestEvents {
		return
	}
	events, err := smapi.DecodeGuestEvents(e)
	for _, g := range events {
		matters := g.Kind == smapi.GuestLogoff || g.Kind == smapi.GuestFailure || movesGuest(g.Kind)
		if g.AboutGuest() && matters {
			l.OnEvent(g)
		}
	}
	if err != nil {
		l.OnUnreadable(err)
	}
}

// Inactive reports whether every address of the device calls a guest inactive. That is a hint, and no proof. The first
// error ends it.
func (l *Listener) Inactive(ctx context.Context, guest string) (bool, error) {
	clients, _, err := l.Agent.Clients(ctx, l.Env, l.Options)
	if err != nil {
		return false, err
	}
	for _, c := range clients {
		active := false
		err := l.Guard(ctx, c, api.UrgeReport, func() (err error) {
			active, err = zvm.IsActive(ctx, c, guest)
			return err
		})
		if err != nil || active {
			return false, err
		}
	}
	return true, nil
}

// checkMembers refuses a device that does not name all running members of its SSI cluster. After an event, fenced may
// force the guest off, and the fencing that follows must prove that a guest is off which it never saw on. Such a
// device cannot do that, because the guest could be on a member that was not asked. The same holds for a device that
// may not call SSI_Query and lacks the option all_systems.
func (l *Listener) checkMembers(ctx context.Context, client *smapi.Client, addresses int) error {
	ssi, alone, err := querySSI(ctx, client)
	if Forbidden(err) { // Without SSI_Query, only the option all_systems can say that there is no other system.
		alone, err = true, l.Agent.CheckDeclared(l.Env, l.Options)
	}
	if err != nil {
		return err
	}
	l.standalone.Store(alone && addresses == 1)
	if len(ssi.Hosts()) > addresses {
		return fmt.Errorf("%w (%s)", zvm.ErrMembers, smapi.SystemNames(ssi.Members))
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
			if l.aliveSince.IsZero() {
				l.aliveSince = l.Env.Clock.Now()
			}
			wait, tries, l.pause = HeartbeatEvery, 0, 0 // It works, so Listen's back-off begins again.
		case <-silent:
			if !l.aliveSince.IsZero() && l.sendsInClear() {
				l.OnAlive() // The connection is still open.
				continue
			}
			if tries == heartbeatTries {
				return ErrNoHeartbeat
			}
			client, _, err := l.client(ctx)
			if err != nil {
				return err
			}
			beat := smapi.Event{Type: heartbeatType, Data: []byte("haobox")}
			err = l.Guard(ctx, client, api.UrgeRoutine, func() error { return client.AddEvent(ctx, beat) })
			if err != nil {
				return err
			}
			wait, tries = heartbeatLimit, tries+1
		}
	}
}
