// This file tests the assumptions about z/VM's events. z/VM does not confirm a subscription, so the test adds an event
// of its own, a "beat", and checks that the subscription delivers it. It then listens while a person logs guests off
// or relocates them, and records what it sees as evidence for or against each assumption (a "finding").
// Constants such as logoff, relocation and heartbeat are the names of findings.
//
// The beats are numbered by r.beats. A subscription only has a goroutine that writes to r.deliveries, and all else
// runs in the goroutine of the run. Once r.err is set, the run sends no more requests.

package assumption

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/phrase"
)

const (
	// beatID is the id of the events that a run adds: "HAOT". z/VM reserves those below 1<<24.
	beatID = 0x48414f54
	// addedType is the type with which z/VM is assumed to deliver an added event.
	addedType = 1
	// margin is added to twice the time of the slowest call, to get the wait for something that z/VM does not confirm.
	// Our choice.
	margin = time.Second
	// maxMessages and maxFollowUps bound the report and the logins on a busy system.
	maxMessages  = 1000
	maxFollowUps = 10
)

// subscription is one Event_Subscribe.
type subscription struct {
	cancel context.CancelFunc
	// heard is the number of the last beat that it has delivered.
	heard int
	// ended is why it no longer delivers.
	ended error
}

// delivery is a message of a subscription, or with err its end.
type delivery struct {
	from  *subscription
	at    time.Time
	event smapi.Event
	err   error
}

// events subscribes, and records what z/VM reports.
func (r *run) events(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer r.readers.Wait()
	defer cancel()
	first := r.subscribe(ctx)
	if first.ended != nil {
		for _, name := range []string{eventLengths, logoff, failure, relocation, elsewhere} {
			r.report.leaveOpen(name, "needs a subscription: %v", first.ended)
		}
		return
	}
	// The later tests with beats make sense only if z/VM has taken this beat, and has delivered it.
	works := r.beat(ctx, heartbeat, "the first subscription", first) && first.heard == r.beats
	if works {
		r.secondSubscription(ctx, first)
	}
	if r.err != nil {
		return
	}
	if r.OnListening != nil {
		r.OnListening()
	}
	r.receive(ctx, r.Listen, func() bool { return false }) // Listen for the whole time, while the person acts.
	if works {
		r.beat(ctx, longSubscription, fmt.Sprintf("the subscription, after %v", phrase.Duration(r.Listen)),
			r.subscriptions...)
	}
}

// secondSubscription tests whether two subscriptions both get the events, as those of two nodes must. It then cancels
// one, and keeps the first unless that has missed the beat.
func (r *run) secondSubscription(ctx context.Context, first *subscription) {
	second := r.subscribe(ctx)
	r.beat(ctx, twoSubscriptions, "each of two subscriptions", first, second)
	keep, drop := first, second
	if first.heard != r.beats {
		keep, drop = second, first
	}
	drop.cancel()
	r.subscriptions = []*subscription{keep}
}

// subscribe returns when z/VM has had the time to accept or refuse a subscription. A failure is in the result's ended.
func (r *run) subscribe(ctx context.Context) *subscription {
	if r.err != nil {
		return &subscription{cancel: func() {}, ended: r.err}
	}
	own, cancel := context.WithCancel(ctx)
	s := &subscription{cancel: cancel}
	r.subscriptions = append(r.subscriptions, s)
	deliver := func(e smapi.Event, err error) error {
		select {
		case r.deliveries <- delivery{s, r.Clock.Now(), e, err}:
		case <-own.Done():
		}
		return own.Err()
	}
	from := r.Clock.Now()
	r.readers.Go(func() {
		err := r.Client.Subscribe(own, "", func(e smapi.Event) error { return deliver(e, nil) })
		_ = deliver(smapi.Event{}, err) // It fails only if the subscription is no longer wanted.
	})
	r.receive(ctx, 2*r.slowest+margin, func() bool { return s.ended != nil })
	call := Call{At: r.elapsed(from), Function: smapi.EventSubscribe, Answer: "not refused in that time"}
	call.Seconds = seconds(r.Clock.Now().Sub(from))
	if s.ended != nil {
		call.Answer = s.ended.Error()
	}
	r.report.Calls = append(r.report.Calls, call)
	return s
}

// beatData is the data of the last added event. The last six digits of the start time tell this run
// from others.
func (r *run) beatData() []byte {
	return fmt.Appendf(nil, "haobox selftest %d %d.", r.began.UnixMilli()%1e6, r.beats)
}

// beat adds an event, and judges a finding by whether all those subscriptions deliver it. It reports whether z/VM
// has taken the event.
func (r *run) beat(ctx context.Context, finding, who string, all ...*subscription) bool {
	r.beats++
	params := append(smapi.AppendInt4(nil, beatID), r.beatData()...)
	a, granted := r.ask(ctx, smapi.Request{Function: smapi.EventStreamAdd, Target: r.self(), Params: params}, finding)
	if !granted || a.Return != 0 { // The request was not authorized, or has failed. ask has recorded that.
		return false
	}
	deaf := func(s *subscription) bool { return s.heard != r.beats }
	r.receive(ctx, 2*r.slowest+margin, func() bool { return !slices.ContainsFunc(all, deaf) })
	i := slices.IndexFunc(all, deaf)
	switch {
	case r.err != nil:
		return false
	case i < 0:
		r.report.addEvidence(finding, true, "it came from %s", who)
	case all[i].ended != nil:
		r.report.addEvidence(finding, false, "subscription %d of %d has ended: %v", i+1, len(all), all[i].ended)
	default:
		r.report.addEvidence(finding, false, "subscription %d of %d is open, and stays silent", i+1, len(all))
	}
	return true
}

// receive takes deliveries until done says so, at most for limit.
func (r *run) receive(ctx context.Context, limit time.Duration, done func() bool) {
	over, stop := r.Clock.After(limit)
	defer stop()
	for r.err == nil && !done() {
		select {
		case d := <-r.deliveries:
			r.recordDelivery(d)
			r.followUp(ctx)
		case <-over:
			return
		case <-ctx.Done():
			r.err = ctx.Err()
		}
	}
}

// recordDelivery adds a delivery to the report.
func (r *run) recordDelivery(d delivery) {
	if d.err != nil {
		d.from.ended = d.err
		refused, is := errors.AsType[*smapi.ResultError](d.err)
		if is {
			codes := smapi.Response{Return: refused.Return, Reason: refused.Reason}
			r.recordAdmission(answer{Response: codes, function: refused.Function})
		}
		return
	}
	if !slices.Contains(r.subscriptions, d.from) { // secondSubscription has canceled it.
		return
	}
	e := d.event
	m := Message{At: r.elapsed(d.at), Type: e.Type, Length: len(e.Data)}
	switch {
	case e.Type == smapi.GuestEvents:
		m.Data, m.Meaning = hex.EncodeToString(e.Data), r.takeGuestEvents(e)
	case bytes.HasSuffix(e.Data, r.beatData()):
		d.from.heard = r.beats
		m.Data, m.Meaning = hex.EncodeToString(e.Data), "added by this test"
		asAssumed := e.Type == addedType && bytes.HasPrefix(e.Data, smapi.AppendInt4(nil, beatID))
		r.report.addEvidence(addedEvent, asAssumed,
			"it had the type %d, and %d bytes before its data", e.Type, len(e.Data)-len(r.beatData()))
	}
	if len(r.report.Messages) == maxMessages {
		r.report.Omitted++
		return
	}
	r.report.Messages = append(r.report.Messages, m)
}

// takeGuestEvents judges the events about guests in a message, and returns them in words.
func (r *run) takeGuestEvents(e smapi.Event) string {
	events, err := smapi.DecodeGuestEvents(e)
	if err != nil {
		r.report.addEvidence(eventLengths, false, "%v, in %x", err, e.Data)
	} else {
		r.report.addEvidence(eventLengths, true, "all received events could be read")
	}
	var words []string
	for _, g := range events {
		words = append(words, strings.TrimSpace(fmt.Sprint(g.Guest, " ", g.String(), " ", g.System)))
		named := slices.ContainsFunc(r.Guests, func(name string) bool { return strings.EqualFold(name, g.Guest) })
		watched := named || len(r.Guests) == 0
		if g.AboutGuest() && watched {
			r.takeGuestEvent(g)
		}
	}
	return strings.Join(words, "; ")
}

// takeGuestEvent judges one event. If the guest has left this system, it queues the event in r.toAsk for followUp.
func (r *run) takeGuestEvent(g smapi.GuestEvent) {
	switch g.Kind {
	case smapi.GuestLogoff:
		if r.moving[g.Guest] { // A relocation must not be reported as a logoff, because the guest is still running.
			r.report.addEvidence(relocation, false, "a logoff of %s followed the start of its relocation", g.Guest)
			return
		}
		r.toAsk = append(r.toAsk, g)
	case smapi.GuestFailure:
		r.report.addEvidence(failure, true, "%s had one with the reason %x; was that a panic?", g.Guest, g.Extra)
	case smapi.GuestLeaves: // A relocation begins.
		r.moving[g.Guest] = true
	case smapi.GuestStays: // It was called off.
		delete(r.moving, g.Guest)
	case smapi.GuestHasLeft:
		r.report.addEvidence(relocation, true, "%s has moved to %s", g.Guest, g.System)
		r.toAsk = append(r.toAsk, g)
	case smapi.GuestHasArrived:
		delete(r.moving, g.Guest)
		r.report.addEvidence(relocation, true, "%s has come from %s", g.Guest, g.System)
	}
}

// followUp asks for the status of the guests that have just left this system, which is assumed to be "inactive". It
// asks at most maxFollowUps times in a run, and drops the further events.
func (r *run) followUp(ctx context.Context) {
	for _, g := range r.toAsk[:min(len(r.toAsk), maxFollowUps-r.followUps)] {
		r.followUps++
		finding := logoff
		if g.Kind != smapi.GuestLogoff {
			finding = elsewhere
		}
		a, granted := r.status(ctx, g.Guest, finding)
		if granted && a.class() != smapi.Transient {
			r.report.addEvidence(finding, a.inactive(), "after the event, the status of %s was %v", g.Guest, a)
		}
	}
	r.toAsk = nil
}
