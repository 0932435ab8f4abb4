package zvm

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// Members asks the device's addresses in turn for the SSI cluster, and returns the first answer. The result has no
// members if that system stands alone. A refusal ends the search, so that a wrong password is sent only once.
//
// It starts at l.Server, and changes l.Server to the address that answers. So do not call it on a Listener that is
// running Listen.
func (l *Listener) Members(ctx context.Context) (ssi smapi.SSI, err error) {
	all, _, err := l.Agent.Clients(ctx, l.Env, l.Options)
	for range all {
		c := all[l.Server%len(all)]
		// A connection to a system that is down hangs instead of being refused, so it gets a short limit.
		connect, cancel := context.WithTimeout(ctx, heartbeatLimit)
		err = reach(connect, c)
		cancel()
		if err == nil {
			err = l.Guard(ctx, c, api.UrgeRoutine, func() (err error) {
				ssi, _, err = querySSI(ctx, c)
				return err
			})
		}
		if err == nil || needsAdministrator(err) {
			break
		}
		l.Server = (l.Server + 1) % len(all)
	}
	return ssi, err
}

// Forbidden reports whether an error says that the SMAPI user lacks an authority.
func Forbidden(err error) bool { return isRefusal(err, smapi.Privilege) }

// querySSI asks a system for its SSI cluster. alone says that it is not in one.
func querySSI(ctx context.Context, client *smapi.Client) (ssi smapi.SSI, alone bool, err error) {
	resp, err := client.Do(ctx, smapi.Request{Function: smapi.SSIQuery, Target: "ALL"})
	switch r := (result{smapi.SSIQuery, resp.Return, resp.Reason}); {
	case err != nil:
		return ssi, false, err
	case r.standalone():
		return ssi, true, nil
	case r.ret != 0:
		return ssi, false, &smapi.ResultError{Function: r.function, Return: r.ret, Reason: r.reason}
	}
	ssi, err = smapi.DecodeSSI(resp.Data)
	return ssi, false, err
}
