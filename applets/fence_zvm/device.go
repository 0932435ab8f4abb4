// This file does the I/O of the z/VM fence agents: it runs Core against the SMAPI servers, logs in, and lists guests.
// Core is the state machine that decides how a guest is fenced, and SMAPI is z/VM's Systems Management API.
//
// A "member" is one of the z/VM systems that the fence device names. An "order" is a call that logs the guest off.
// Each order needs a "permit": if fenced has started the agent, it confirms that the node still has to be fenced.

package zvm

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

// device is the z/VM systems that an agent was pointed at.
type device struct {
	// names and clients have one entry for each member. The names are the addresses as given, for messages.
	names   []string
	clients []*smapi.Client
	// self is the user ID to name as the target in requests that are not about a particular guest.
	self  string
	clock platform.Clock
	log   *agentproto.Log
	// unreachable is the option ssi_unreachable, which says when a member that does not answer is excused.
	unreachable Unreachable
	// allSystems is the option all_systems, which declares that only the members can run the guest.
	allSystems bool
	fs         platform.FS
	// ledger records the power requests that z/VM may still carry out.
	ledger *agentproto.Ledger
	// directoryLink is the path prefix of the symbolic links by which requests to the directory manager take turns.
	directoryLink string
	// awaitPermit asks for the permit for an order, and returns nil if that is granted. won is Call.Won.
	awaitPermit func(ctx context.Context, won bool) *agentproto.FaultError
}

// interrupted is why an operation ends when the agent is told to stop.
const interrupted = "interrupted by a signal before the result was known"

// fence runs the operation for one plan against the device: it sends the calls
// that this asks for, each in a goroutine, and feeds back the answers. It
// returns when the operation is done or ctx is, and no goroutine is left then.
func (d *device) fence(ctx context.Context, p Plan) Outcome {
	ctx, cancel := context.WithCancel(ctx)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	answers := make(chan Answer)
	operation := NewOperation(p, d.ledger)
	var answer *Answer
	// A pause of this process does not count toward the limits. resendAfter only sets the stopwatch's precision.
	watch := platform.StartStopwatch(d.clock, resendAfter)
	defer watch.Stop()
	for {
		acts := operation.Step(watch.Now(), answer)
		for _, w := range acts.Warnings {
			d.log.Warn(w)
		}
		for _, n := range acts.Notices {
			d.log.Notice(n)
		}
		if acts.Done != nil {
			return *acts.Done
		}
		for _, call := range acts.Calls {
			calls.Go(func() {
				select {
				case answers <- d.send(ctx, call):
				case <-ctx.Done():
				}
			})
		}
		wake, stop := d.clock.After(acts.Wake.Sub(watch.Now()))
		select {
		case a := <-answers:
			answer = &a
		case <-wake:
			answer = nil
		case <-ctx.Done():
			stop()
			return Outcome{Err: &agentproto.FaultError{Fault: agentproto.GenericError, Detail: interrupted}}
		}
		stop()
	}
}

// send makes one call and reports what became of it.
func (d *device) send(ctx context.Context, call Call) Answer {
	if call.Function == AskPermit {
		if refusal := d.awaitPermit(ctx, call.Won); refusal != nil {
			return Answer{ID: call.ID, Err: refusal}
		}
		return Answer{ID: call.ID}
	}
	ctx, cancel := context.WithTimeout(ctx, call.Limit)
	defer cancel()
	client := *d.clients[call.Member]
	// A power request gets more time, because only its answer shows that z/VM will not execute it later.
	if call.Patient || call.powerAction() != "" {
		client.ExchangeLimit = max(client.ExchangeLimit, min(call.Limit, unlimitedExchange))
	}
	ended := call.Record(d.ledger, min(call.Limit, client.ExchangeLimit))
	a := d.doWith(ctx, &client, call.ID, call.Member, call.Request(d.self))
	ended(a)
	return a
}

// IsOrder reports whether the call switches the guest off, and so needs a permit.
func (c Call) IsOrder() bool {
	return c.Function == smapi.ImageDeactivate || c.Function == smapi.ImageRecycle
}

// Request returns the SMAPI request for the call. self is the target of a query of the whole directory.
func (c Call) Request(self string) smapi.Request {
	req := smapi.Request{Function: c.Function, Target: c.Target}
	switch c.Function {
	case smapi.ImageDeactivate:
		req.Params = smapi.AppendString(nil, c.Param)
	case smapi.ImageNameQueryDM:
		req.Target = self
	case smapi.ImageQueryActivateTime:
		req.Params = []byte{smapi.DateYYYYMMDD} // Any format would do, because the dates are only compared.
	}
	return req
}

// AnswerOf reads what the core needs from the outcome of a request. A response that reports success but cannot be
// read does not count.
func AnswerOf(id int, req smapi.Request, resp smapi.Response, err error) Answer {
	a := Answer{ID: id, Return: resp.Return, Reason: resp.Reason, Err: err}
	if err == nil && resp.Return == 0 {
		switch req.Function {
		case smapi.ImageStatusQuery, smapi.ImageNameQueryDM:
			a.Names, err = smapi.DecodeNameArray(resp.Data)
		case smapi.ImageQueryActivateTime:
			var t smapi.ActivateTime
			t, err = smapi.DecodeActivateTime(resp.Data)
			if err == nil {
				// Answer has no field for a time, so it travels in Names.
				a.Names = []string{t.Date, t.Time}
			}
		case smapi.SSIQuery:
			a.SSI, err = smapi.DecodeSSI(resp.Data)
		}
		if err != nil {
			a.Err = &smapi.TransportError{
				Function: req.Function, Target: req.Target, Kind: smapi.ErrProtocol, Err: err,
			}
		}
	}
	return a
}

// do sends a request to a member, and logs the exchange. id becomes the ID of the answer. It is 0 for a request that
// is not a call of the core.
func (d *device) do(ctx context.Context, id, member int, req smapi.Request) Answer {
	return d.doWith(ctx, d.clients[member], id, member, req)
}

// doWith is do for a client of that member with other limits.
func (d *device) doWith(ctx context.Context, client *smapi.Client, id, member int, req smapi.Request) Answer {
	started := d.clock.Now()
	resp, err := d.exchange(ctx, client, member, req)
	a := AnswerOf(id, req, resp, err)
	logExchange(d.log, d.names[member], req, a, d.clock.Now().Sub(started))
	return a
}

// login asks the member with the index i whether the credentials are good. If Check_Authentication is not available,
// it tries a harmless query instead.
func (d *device) login(ctx context.Context, i int) (Answer, error) {
	a := d.do(ctx, 0, i, smapi.Request{Function: smapi.CheckAuthentication})
	switch r := (result{smapi.CheckAuthentication, a.Return, a.Reason}); {
	case r.is(codeUnknownFunction), a.Return == returnSyntaxError: // The server lacks it, or wants a user id.
		a = d.do(ctx, 0, i, smapi.Request{Function: smapi.QueryAPIFunctionalLevel, Target: d.self})
	case r.is(codeNotInAuthlist): // The user may have been granted only IMAGE_OPERATIONS.
		a = d.do(ctx, 0, i, smapi.Request{Function: smapi.ImageStatusQuery, Target: d.self})
	}
	switch {
	case a.Err != nil:
		return a, transportFault(d.names[i], a.Err)
	case a.Return != 0:
		return a, result{smapi.CheckAuthentication, a.Return, a.Reason}.fault(memberPrefix(d.names, i))
	}
	return a, nil
}

// listBusyTries is how often list asks while the directory manager is busy (592), and listBusyPause is the pause in
// between.
const (
	listBusyTries = 10
	listBusyPause = time.Second
)

// list returns all guests of the directory and those that are active, each with "on", "off" or "unknown". A member
// that does not answer fully is an error unless it is excused, because its guests would seem not to exist. withStates
// says that the caller prints the states, and so needs a warning if "off" is not proven.
func (d *device) list(ctx context.Context, withStates bool) (map[string]string, error) {
	active := map[string]bool{} // It has a key for each guest, which is true if some member runs that guest.
	// Each member is asked for its active guests, and then for all guests in its directory.
	c, err := d.queryTopology(ctx, func(ctx context.Context, i int) (a Answer, err error) {
		for _, req := range []smapi.Request{
			{Function: smapi.ImageStatusQuery, Target: "*"},
			{Function: smapi.ImageNameQueryDM, Target: d.self},
		} {
			if a, err = d.callWhileBusy(ctx, i, req); err != nil {
				break
			}
			for _, n := range a.Names {
				n = strings.ToUpper(strings.TrimSpace(n))
				active[n] = active[n] || req.Function == smapi.ImageStatusQuery
			}
		}
		return a, err
	})
	if err != nil {
		return nil, err
	}
	guests := map[string]string{}
	for n, on := range active {
		switch {
		case on:
			guests[n] = "on"
		case c.Gap != nil: // The guest may run on a system that was not asked.
			guests[n] = "unknown"
		default:
			guests[n] = "off"
		}
	}
	return guests, d.report(c, withStates)
}

// callWhileBusy sends a request to the member i, and repeats it while the directory manager answers that it is busy.
func (d *device) callWhileBusy(ctx context.Context, i int, req smapi.Request) (Answer, error) {
	for try := 1; ; try++ {
		a := d.do(ctx, 0, i, req)
		r := result{req.Function, a.Return, a.Reason}
		switch {
		case a.Err != nil:
			return a, transportFault(d.names[i], a.Err)
		case a.Return == 0:
			return a, nil
		case smapi.Classify(r.function, r.ret, r.reason) == smapi.Started && try < listBusyTries:
			if err := d.clock.Sleep(ctx, listBusyPause); err != nil {
				return a, &agentproto.FaultError{Fault: agentproto.GenericError, Detail: interrupted}
			}
		default:
			return a, r.fault(memberPrefix(d.names, i))
		}
	}
}
