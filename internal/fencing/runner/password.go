//go:build linux

// This file keeps checks and subscriptions from having a hypervisor's user revoked:
// docs/adr/0059.

package runner

import (
	"context"
	"fmt"
	"strings"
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

// Passwords tries the passwords of a check with one login each, before its agents
// send them for every node to every address.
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
}

// runOwn runs one of our agents, unless its password is refused.
func (p *Passwords) runOwn(ctx context.Context, r Runner, s method.Start) method.Ended {
	account := p.Drivers.Account(ctx, r.Env, s.Agent, s.Stdin)
	if account == nil {
		return r.start(ctx, s)
	}
	err := p.check(ctx, account)
	if err != nil {
		return notRun(s, err.Error())
	}
	ev := r.start(ctx, s)
	if r.verdictOf(ctx, s, ev) == api.VerdictRefused { // The device did not answer the try, or has a new password.
		p.refusals[account.PasswordID] = account.Withheld
		p.endTurn(ctx, api.LoginResult{Password: account.PasswordID, Verdict: api.VerdictRefused})
	}
	return ev
}

// check returns why an agent must not run, or nil.
func (p *Passwords) check(ctx context.Context, account *guestwatch.Account) error {
	if p.tried == nil {
		p.refusals, p.tried = map[string]error{}, map[string]bool{}
	}
	id := account.PasswordID
	where := id + " " + strings.Join(account.Addresses, ",")
	if p.refusals[id] == nil && !p.tried[where] {
		p.tried[where] = true
		p.refusals[id] = p.try(ctx, account)
	}
	return p.refusals[id]
}

// awaitTurn waits for the turn to send a password.
func (p *Passwords) awaitTurn(ctx context.Context, password string) (api.LoginTurn, error) {
	want := api.LoginRequest{Password: password, Urge: api.UrgeCheck}
	limit := turnWait
	switch {
	case p.Insist:
		want.Urge = api.UrgeInsist
	case p.Routine:
		want.Urge, limit = api.UrgeRoutine, routineWait
	}
	turn, err := p.Fenced.WithLimit(limit).BeginLogin(ctx, want)
	switch {
	case err != nil && p.Routine:
		return turn, fmt.Errorf("wait for other logins to finish: %w", err)
	case err != nil:
		turn.OK = true
	}
	return turn, nil
}

// endTurn ends a turn, also for a check that is being stopped.
func (p *Passwords) endTurn(ctx context.Context, end api.LoginResult) {
	// Without fenced there is nobody to tell.
	_ = p.Fenced.WithLimit(reportLimit).EndLogin(context.WithoutCancel(ctx), end)
}

// try logs in once in this node's turn. It returns an error if the password must not be sent again.
func (p *Passwords) try(ctx context.Context, account *guestwatch.Account) error {
	turn, err := p.awaitTurn(ctx, account.PasswordID)
	switch {
	case err != nil:
		return err
	case !turn.OK:
		return account.Withheld
	}
	if p.Routine { // A proof gives way to anything else, but a password that has gone out must be counted.
		ctx = context.WithoutCancel(ctx)
	}
	verdict, refusal := account.Try(ctx)
	p.endTurn(ctx, api.LoginResult{ID: turn.ID, Password: account.PasswordID, Verdict: verdict})
	return refusal
}
