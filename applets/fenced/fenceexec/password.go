//go:build linux

// This file keeps checks and subscriptions from having a hypervisor's user revoked. RACF commonly does that at the
// third wrong password in a row, and then nobody can be fenced. So each login first asks fenced for a turn. Only one
// login of the cluster has the turn at a time, and all nodes learn of a refused password before the next one.
//
// A check is a test of the fence devices that a person has ordered. A "proof" is the same test when fenced makes it
// by itself. The "urge" of a login tells fenced how readily it may send a password that was refused before.

package fenceexec

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/api"
)

const (
	// turnWait is how long a check waits for fenced to give it a turn. Then it tries the password anyway, because
	// checks must work on a broken cluster. Our choice.
	turnWait = 10 * time.Second
	// routineWait is how long a proof waits for a turn before it fails. Our choice: many logins may be ahead of it,
	// and each can keep the turn for 15 s.
	routineWait = 5 * time.Minute
	// reportLimit bounds the report to fenced about a login. Our choice: less than fence_check_delay.
	reportLimit = 2 * time.Second
)

// Passwords runs the agents of a check or a proof, each in a turn of the cluster. A password that is refused is not
// sent again for the other nodes and addresses.
type Passwords struct {
	// Fenced reaches the fence daemon of this node, which need not run.
	Fenced api.Client
	// Drivers know the accounts of our own agents.
	Drivers guestwatch.Set
	// Insist sends a password however often it was refused before this check.
	Insist bool
	// Routine is for a proof. It never sends a password without a turn.
	Routine bool

	// refusals has the error of each password that was refused during this check, by the ID of the password.
	refusals map[string]error
	// tried has the logins that Account.Try has tested. The key is the ID of the password with the addresses.
	tried map[string]bool
	// noTurns says that fenced has failed to give this check a turn, so that it waits only briefly for the next ones.
	noTurns bool
}

// runOwn runs one of our agents, unless its password is refused. The turn lasts until the agent has ended: a device
// that did not answer a moment ago may be back, with another password.
func (p *Passwords) runOwn(ctx context.Context, r Runner, s method.Start) method.Ended {
	account := p.Drivers.Account(ctx, r.Env, s.Agent, s.Stdin)
	if account == nil { // No driver knows of a password for this agent.
		return r.start(ctx, s)
	}
	if p.tried == nil {
		p.refusals, p.tried = map[string]error{}, map[string]bool{}
	}
	id := account.PasswordID
	if p.refusals[id] != nil {
		return notRun(s, p.refusals[id])
	}
	turn, err := p.awaitTurn(ctx, api.LoginRequest{Password: id, Servers: account.Servers(), Urge: api.UrgeRoutine})
	switch {
	case err != nil:
		return notRun(s, err)
	case !turn.OK: // The cluster knows that the password was refused.
		return notRun(s, account.Withheld)
	}
	result := api.LoginResult{ID: turn.ID, Password: id, Servers: account.Servers()}
	defer func() { p.endTurn(ctx, result) }()
	where := id + " " + account.Servers()
	if p.Routine {
		// A proof is often canceled, but its agent must finish so that a refusal is counted.
		ctx = context.WithoutCancel(ctx)
	} else if !p.tried[where] {
		// A plain login first shows whether the password is right, even if the agent then fails for another reason.
		// Its error is nil unless the password is refused.
		p.tried[where] = true
		result.Verdict, p.refusals[id] = account.Try(ctx)
	}
	if p.refusals[id] != nil {
		return notRun(s, p.refusals[id])
	}
	ended := r.start(ctx, r.withSingleLogin(s))
	result.Verdict = cmp.Or(r.verdictOf(ctx, s, ended), result.Verdict) // An unknown verdict is zero.
	if result.Verdict == api.VerdictRefused {
		p.refusals[id] = account.Withheld
	}
	return ended
}

// awaitTurn waits for the turn to send a password. want.Urge is the urge for a proof, and is replaced for a check. If
// fenced gives no answer, a proof fails, while a check gets a result with OK and goes on without a turn.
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
	turn, err := api.BeginLogin.Call(ctx, p.Fenced.WithLimit(limit), want)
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
	_ = api.EndLogin.Call(context.WithoutCancel(ctx), p.Fenced.WithLimit(reportLimit), end)
}
