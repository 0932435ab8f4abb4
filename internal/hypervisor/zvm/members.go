package zvm

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
)

// Members returns the SSI cluster as one of the device's addresses sees it. It has no members if that
// system stands alone. It begins with the address Server, and sets Server to the one that answers, so
// it is not for a Listener that listens. A refusal ends the search: a wrong password is sent once.
func (l *Listener) Members(ctx context.Context) (ssi smapi.SSI, err error) {
	all, _, err := l.Agent.Clients(ctx, l.Env, l.Options)
	for range all {
		c := all[l.Server%len(all)]
		connect, cancel := context.WithTimeout(ctx, heartbeatLimit) // A system that is down does not refuse.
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
