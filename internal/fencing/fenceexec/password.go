//go:build linux

// This file keeps checks and subscriptions from having a hypervisor's user revoked. RACF commonly does that at the
// third wrong password in a row, and then nobody can be fenced. So each login first asks fenced for a turn. Only one
// login of the cluster has the turn at a time, and all nodes learn of a refused password before the next one.

package fenceexec

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/internal/fencing/method"
)

const (
	// turnWait is how long a check waits for fenced to give it a turn. Then it tries the
	// password anyway: checks must work on a broken cluster. Ours.
	turnWait = 10 * time.Second
	// routineWait is how long fenced's own proof waits for a turn before it fails. Ours: many turns of 15 s.
	routineWait = 5 * time.Minute
	// reportLimit bounds the report to fenced about a login. Ours: less than fence_check_delay.
	reportLimit = 2 * time.Second
)

// Passwords runs the agents of a check or a proof, each in a turn of the cluster. A password that is refused is not
// sent again for the other nodes and addresses.
type Passwords struct {
	// Fenced reaches the fence daemon of this node, which need not run.
	Fenced api.Client
	// Drivers know the accounts of our own agents.
	Drivers guestwatch.Set
	// Insist sends a password however often it was refused.
	Insist bool
	// Routine is for a check that no person has ordered. It never sends a password without a turn.
	Routine bool

	refusals map[string]error // The key is the password ID.
	tried    map[string]bool  // The key is the password ID with the addresses.
	// noTurns says that fenced has failed to give this check a turn, so that it waits only briefly for the next ones.
	noTurns bool
}

// runOwn runs one of our agents, unless its password is refused. The turn lasts until the agent has ended: a device
// that did not answer a moment ago may be back, with another password.
func (p *Passwords) runOwn(ctx context.Context, r Runner, s method.Start) method.Ended {
	account := p.Drivers.Account(ctx, r.Env, s.Agent, s.Stdin)
	if account == nil {
		return r.start(ctx, s)
	}
	if p.tried == nil {
		p.refusals, p.tried = map[string]error{}, map[string]bool{}
	}
	id := account.PasswordID
	if p.refusals[id] != nil {
		return notRun(s, p.refusals[id].Error())
	}
	turn, err := p.awaitTurn(ctx, api.LoginRequest{Password: id, Servers: account.Servers(), Urge: api.UrgeRoutine})
	switch {
	case err != nil:
		return notRun(s, err.Error())
	case !turn.OK:
		return notRun(s, account.Withheld.Error())
	}
	end := api.LoginResult{ID: turn.ID, Password: id, Servers: account.Servers()}
	defer func() { p.endTurn(ctx, end) }()
	where := id + " " + account.Servers()
	if p.Routine { // A proof is often canceled, but its agent must finish so that a refusal is counted.
		ctx = context.WithoutCancel(ctx)
	} else if !p.tried[where] { // A person learns that the password is right even if the agent fails.
		p.tried[where] = true
		end.Verdict, p.refusals[id] = account.Try(ctx)
	}
	if p.refusals[id] != nil {
		return notRun(s, p.refusals[id].Error())
	}
	ev := r.start(ctx, r.withSingleLogin(s))
	end.Verdict = cmp.Or(r.verdictOf(ctx, s, ev), end.Verdict)
	if end.Verdict == api.VerdictRefused {
		p.refusals[id] = account.Withheld
	}
	return ev
}

// awaitTurn waits for the turn to send a password. want has the urge for a login that no person has ordered.
func (p *Passwords) awaitTurn(ctx context.Context, want api.LoginRequest) (api.LoginTurn, error) {
	limit := turnWait
	switch {
	case p.Insist:
		want.Urge = api.UrgeInsist
	case p.Routine:
		limit = routineWait
	default:
		want.Urge = api.UrgeCheck
	}
	if p.noTurns {
		limit = reportLimit // That is enough to hear of a refusal.
	}
	turn, err := p.Fenced.WithLimit(limit).BeginLogin(ctx, want)
	switch {
	case err != nil && p.Routine:
		return turn, fmt.Errorf("wait for other logins to finish: %w", err)
	case err != nil:
		turn.OK, p.noTurns = true, true
	}
	return turn, nil
}

// endTurn ends a turn, also for a check that is being stopped.
func (p *Passwords) endTurn(ctx context.Context, end api.LoginResult) {
	// Without fenced there is nobody to tell.
	_ = p.Fenced.WithLimit(reportLimit).EndLogin(context.WithoutCancel(ctx), end)
}
