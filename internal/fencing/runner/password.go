//go:build linux

// This file keeps checks and subscriptions from having the SMAPI user revoked:
// docs/adr/0059.

package runner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/hypervisor/zvm"
	"github.com/haobox/haobox/internal/hypervisor/zvm/smapi"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

const (
	// turnWait is how long a check waits for fenced to give it a turn. Then it tries the
	// password anyway: checks must work on a broken cluster. Ours.
	turnWait = 10 * time.Second
	// routineWait is how long fenced's own proof waits for a turn before it fails. Ours: many turns of 15 s.
	routineWait = 5 * time.Minute
	// tellLimit bounds the word to fenced about a login. Ours: less than fence_check_delay.
	tellLimit = 2 * time.Second
)

// PasswordOf returns fencing.Login.Password for a client. It goes over the network, so it
// has only 16 bits of a sum: too few to find the password by guessing.
func PasswordOf(c *smapi.Client) string {
	sum := sha256.Sum256([]byte(c.Password))
	return fmt.Sprintf("%s/%x", c.User, sum[:2])
}

// VerdictOf says what the end of a request means for its password.
func VerdictOf(err error) fencing.Verdict {
	switch {
	case err == nil:
		return fencing.VerdictAccepted
	case zvm.WrongPassword(err):
		return fencing.VerdictRefused
	}
	return fencing.VerdictUnknown
}

// SMAPIClients returns the clients of a run of fence_zvmip. It returns none for other agents,
// and for options that the agent will refuse.
func SMAPIClients(ctx context.Context, env platform.Env, s method.Start) []*smapi.Client {
	if path.Base(s.Agent) != zvm.IP {
		return nil
	}
	clients, _, _ := (&zvm.Agent{Name: zvm.IP, Dial: zvm.Dial}).Clients(ctx, env, s.Stdin)
	return clients
}

// Passwords tries the SMAPI passwords of a check with one login each, before its agents
// send them for every node to every address.
type Passwords struct {
	// Fenced is the fence daemon of this node, which need not run.
	Fenced *unixhttp.Client
	// Insist sends a password however often it was refused.
	Insist bool
	// Routine is for a check that no person has ordered. It never sends a password without a turn.
	Routine bool

	refused map[string]error // by password
	tried   map[string]bool  // by password and addresses
}

// check returns why an agent must not run, or nil.
func (p *Passwords) check(ctx context.Context, env platform.Env, s method.Start) error {
	clients := SMAPIClients(ctx, env, s)
	if len(clients) == 0 {
		return nil
	}
	if p.tried == nil {
		p.refused, p.tried = map[string]error{}, map[string]bool{}
	}
	addresses, _, _ := (&zvm.Agent{Name: zvm.IP, Dial: zvm.Dial}).Names(env, s.Stdin)
	password := PasswordOf(clients[0])
	if where := password + " " + strings.Join(addresses, ","); p.refused[password] == nil && !p.tried[where] {
		p.tried[where] = true
		p.refused[password] = p.try(ctx, password, clients)
	}
	return p.refused[password]
}

// turn waits for the turn to send a password.
func (p *Passwords) turn(ctx context.Context, password string) (turn fencing.MayLogin, err error) {
	want := fencing.WantLogin{Login: fencing.Login{Password: password}, Urge: fencing.UrgeCheck}
	limit := turnWait
	switch {
	case p.Insist:
		want.Urge = fencing.UrgeInsist
	case p.Routine:
		want.Urge, limit = fencing.UrgeRoutine, routineWait
	}
	fenced := unixhttp.Client{Dial: p.Fenced.Dial, Limit: limit}
	switch err := fenced.Do(ctx, "POST", "/v1/login", want, &turn); {
	case err != nil && p.Routine:
		return turn, fmt.Errorf("wait for the turn to log in: %w", err)
	case err != nil:
		turn.OK = true
	}
	return turn, nil
}

// tell ends a turn, also for a check that is being stopped.
func (p *Passwords) tell(ctx context.Context, end fencing.LoginEnded) {
	fenced := unixhttp.Client{Dial: p.Fenced.Dial, Limit: tellLimit}
	// without fenced there is nobody to tell
	_ = fenced.Do(context.WithoutCancel(ctx), "POST", "/v1/login-ended", end, nil)
}

// try logs in at the first address that answers, and returns a refusal.
func (p *Passwords) try(ctx context.Context, password string, clients []*smapi.Client) error {
	turn, err := p.turn(ctx, password)
	switch {
	case err != nil:
		return err
	case !turn.OK:
		return fmt.Errorf("%w; %s", zvm.ErrWithheld, zvm.PasswordAdvice)
	}
	end := fencing.LoginEnded{Login: fencing.Login{ID: turn.ID, Password: password}}
	for i := 0; i < len(clients) && end.Verdict == fencing.VerdictUnknown; i++ {
		err = clients[i].CheckAuthentication(ctx)
		end.Verdict = VerdictOf(err)
	}
	p.tell(ctx, end)
	if end.Verdict != fencing.VerdictRefused {
		return nil
	}
	return fmt.Errorf("user %s: %w", clients[0].User, err)
}
