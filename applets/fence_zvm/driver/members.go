package zvmdriver

import (
	"cmp"
	"context"
	"errors"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/api"
)

// Members asks the device's addresses in turn for the SSI cluster (a group of z/VM systems), and returns the first
// answer. The result has no members if that system stands alone. A refusal ends the search, so that a wrong password
// is sent only once.
//
// It starts at l.Server, and changes l.Server to the address that answers. So do not call it on a Listener that is
// running Listen.
func (l *Listener) Members(ctx context.Context) (ssi smapi.SSI, err error) {
	clients, _, err := l.Agent.Clients(ctx, l.Env, l.Options)
	if err != nil {
		return ssi, err
	}
	for range clients {
		c := clients[l.Server%len(clients)]
		// A connection to a system that is down hangs instead of being refused, so it gets a short limit.
		connect, cancel := context.WithTimeout(ctx, heartbeatLimit)
		err = reach(connect, c)
		cancel()
		if err == nil {
			// Guard lets the request go out only when it is safe to send the password.
			err = l.Guard(ctx, c, api.UrgeRoutine, func() (err error) {
				ssi, _, err = querySSI(ctx, c)
				return err
			})
		}
		if err == nil || needsAdministrator(err) {
			break
		}
		l.Server = (l.Server + 1) % len(clients)
	}
	return ssi, err
}

// Forbidden reports whether an error says that the SMAPI user lacks an authority.
func Forbidden(err error) bool {
	r, is := errors.AsType[*smapi.ResultError](err)
	return is && smapi.Classify(r.Function, r.Return, r.Reason) == smapi.Privilege
}

// querySSI asks a system for its SSI cluster. alone says that it is not in one.
func querySSI(ctx context.Context, client *smapi.Client) (ssi smapi.SSI, alone bool, err error) {
	resp, err := client.Do(ctx, smapi.Request{Function: smapi.SSIQuery, Target: "ALL"})
	if err != nil {
		return ssi, false, err
	}
	switch refusal := (&smapi.ResultError{Function: smapi.SSIQuery, Return: resp.Return, Reason: resp.Reason}); {
	case zvm.IsStandalone(refusal):
		return ssi, true, nil
	case resp.Return != 0:
		return ssi, false, refusal
	}
	ssi, err = smapi.DecodeSSI(resp.Data)
	return ssi, false, err
}

// Provable returns why the listener's device could not prove now that a guest is off, or nil.
// Ask it before a guest is switched off for an event: the fencing that follows needs that proof.
func (l *Listener) Provable(ctx context.Context) error {
	if l.standalone.Load() { // A single system outside any SSI cluster has no gap.
		return nil
	}
	access, err := l.Agent.Access(ctx, l.Env, l.Options)
	if err != nil {
		return err
	}
	var c zvm.Topology
	// Guard runs the query only if it is safe to send the password, and with UrgeReport it does not wait for that. All
	// clients of a device have the same user and password, so the first one represents them.
	err = l.Guard(ctx, access.Clients[0], api.UrgeReport, func() (err error) {
		c, err = access.Topology(ctx, zvm.SilentAfter)
		return err
	})
	return cmp.Or(err, c.Gap)
}
