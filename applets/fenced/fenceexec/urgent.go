//go:build linux

// A fence device may lock its user out after a few wrong passwords. So the cluster has a "budget" for them: routine
// logins take turns across all nodes, and a password that was refused is withheld.
//
// This file has the urgent logins: those that fence a node, and those of probes, which ask whether a silent node has
// power. They cannot wait for the other nodes, because the cluster may be delivering no messages. But their refusals
// still count against the budget. The "urge" of a login says what it is for.

package fenceexec

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// Budget is the cluster's budget for wrong passwords.
type Budget interface {
	BeginLogin(ctx context.Context, want api.LoginRequest) (api.LoginTurn, error)
	EndLogin(ctx context.Context, end api.LoginResult) error
}

// fencedBudget is the Budget of a process other than fenced.
type fencedBudget struct{ client api.Client }

func (b fencedBudget) BeginLogin(ctx context.Context, want api.LoginRequest) (api.LoginTurn, error) {
	return api.BeginLogin.Call(ctx, b.client, want)
}

func (b fencedBudget) EndLogin(ctx context.Context, end api.LoginResult) error {
	return api.EndLogin.Call(ctx, b.client, end)
}

// Urgent counts the logins of fencings and probes against the budget.
type Urgent struct {
	Budget  Budget
	Drivers guestwatch.Set
	// AnyRefused says that some password may be known as refused. Without it, nobody has to find out first which
	// password an agent sends, which may take a run of its password script.
	AnyRefused bool
	// insist sends a password however often it was refused.
	insist bool
}

// ByHand returns the Urgent of a fencing that a person has ordered. It always sends the password, and tells fenced
// of a refusal.
func ByHand(fenced api.Client, drivers guestwatch.Set) *Urgent {
	return &Urgent{Budget: fencedBudget{fenced.WithLimit(reportLimit)}, Drivers: drivers, insist: true}
}

// SendsPassword reports whether an agent logs in with a password.
func SendsPassword(s method.Start) bool { return optionsOf(s).SendsPassword(s.Agent) }

var errWithheld = errors.New(fencing.WithheldDetail)

// login is the password of a run, as the budget knows it.
type login struct {
	api.LoginRequest
	// withheld says why the password is not sent.
	withheld error
}

// identify returns the login of a run. Its Password is "" if the agent will fail before it sends one.
func (u *Urgent) identify(ctx context.Context, r Runner, s method.Start) login {
	l := login{LoginRequest: api.LoginRequest{Password: PasswordID(s), Urge: s.Urge}, withheld: errWithheld}
	if thirdPartyFences(s) {
		l.Servers = api.GuessedServers
		l.withheld = fmt.Errorf(`%w; "haobox fence check" tries it again at once`, errWithheld)
	}
	account := u.Drivers.Account(ctx, r.Env, s.Agent, s.Stdin)
	if account == nil { // No hypervisor driver knows an account for this run.
		return l
	}
	l.Password, l.withheld = account.PasswordID, account.Withheld
	l.Servers = account.Servers()
	return l
}

// thirdPartyFences reports whether a run is a fencing by a third-party agent that gets a password.
func thirdPartyFences(s method.Start) bool { return s.Urge == api.UrgeFence && PasswordID(s) != "" }

// run runs an agent unless the budget withholds its password, and reports what the device has said of that.
//
// Finding out which password the agent sends may be slow. Without AnyRefused, run does so only after the device has
// refused it. Until then the login names no password, which the budget never withholds. A probe or the check of a
// report asks the budget even so, because the other logins must wait for its verdict.
func (u *Urgent) run(ctx context.Context, r Runner, s method.Start) method.Ended {
	l := login{LoginRequest: api.LoginRequest{Urge: s.Urge}}
	if u.AnyRefused {
		l = u.identify(ctx, r, s)
	}
	turn := api.LoginTurn{OK: true}
	// A fencing waits for nothing while no password is known as refused.
	mayBeWithheld := u.AnyRefused || s.Urge != api.UrgeFence
	if mayBeWithheld && !u.insist {
		var err error
		turn, err = u.Budget.BeginLogin(ctx, l.LoginRequest)
		if err != nil {
			return notRun(s, fmt.Errorf("wait for other logins to finish: %w", err))
		}
	}
	if !turn.OK {
		return notRun(s, l.withheld)
	}
	// An agent that checks a hypervisor's report of a failure may send several requests at once. Speed counts there,
	// and the risk is small, because a proof has used the password within the last minute.
	if s.Urge != api.UrgeReport {
		s = r.withSingleLogin(s)
	}
	ev := r.start(ctx, s)
	verdict := r.verdictOf(ctx, s, ev)
	ctx = context.WithoutCancel(ctx) // The result must be reported even if the run was canceled.
	if verdict == api.VerdictRefused && !u.AnyRefused {
		l = u.identify(ctx, r, s)
	}
	end := api.LoginResult{ID: turn.ID}
	if l.Password != "" {
		end.Password, end.Servers, end.Verdict = l.Password, l.Servers, verdict
	}
	// With neither a turn to end nor a verdict on a known password, there is nothing to report.
	if end != (api.LoginResult{}) {
		_ = u.Budget.EndLogin(ctx, end) // Without fenced there is nobody to tell.
	}
	return ev
}

// withSingleLogin has one of our agents send no second request before its password was accepted.
func (r Runner) withSingleLogin(s method.Start) method.Start {
	if IsBuiltin(r.Env, s.Agent) {
		s.Stdin = fmt.Appendf(slices.Clone(s.Stdin), "%s=1\n", agentproto.SingleLogin)
	}
	return s
}

// notRun is the end of an agent that was not started.
func notRun(s method.Start, why error) method.Ended {
	return method.Ended{ID: s.ID, Exit: -1, Failure: method.CannotExec, Detail: why.Error(), Cause: fence.CauseOf(why)}
}
