//go:build linux

package fencedhost

import (
	"context"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/statefile"
)

// Too many wrong passwords in a row can lock the account at a fence device. So a login first asks the core for a
// turn, which is the permission to send its password, and afterwards reports whether the password was accepted. This
// file connects the logins of other goroutines and processes to the core, which is the state machine that makes
// fenced's decisions. Only the daemon's loop may use the core, through h.Step, and the map h.turns.

// refusalFile keeps the passwords that fence devices have refused.
var refusalFile = statefile.JSON[fencing.Refusals]{
	Path: "/var/lib/haobox/fence_refusals.json", Mode: statefile.Private,
}

// awaitTurn waits until the core allows a login or forbids sending its password, or until ctx ends. A caller that gets
// the turn must call endTurn after the login.
func (h *daemonHost) awaitTurn(ctx context.Context, want fencing.WantLogin) (fencing.MayLogin, error) {
	want.ID = int(h.lastLogin.Add(1))
	answer := make(chan fencing.MayLogin, 1) // The buffer keeps giveTurn from blocking the loop.
	h.d.Loop.Post(func() {
		h.turns[want.ID] = answer
		want.ConfigVersion = uint64(h.d.Conf().Version)
		h.Step(want)
	})
	select {
	case turn := <-answer:
		return turn, nil
	case <-ctx.Done():
		// This withdraws the request, or frees the turn if the core has just given it.
		h.endTurn(fencing.LoginEnded{Login: fencing.Login{ID: want.ID}})
		return fencing.MayLogin{}, ctx.Err()
	}
}

// giveTurn passes the core's answer to awaitTurn, unless that has given up. It runs in the loop.
func (h *daemonHost) giveTurn(turn fencing.MayLogin) {
	if answer := h.turns[turn.ID]; answer != nil {
		answer <- turn
		delete(h.turns, turn.ID)
	}
}

// endTurn tells the core that a login is over, or is no longer waiting. It does not wait for the loop.
func (h *daemonHost) endTurn(end fencing.LoginEnded) {
	h.d.Loop.Post(func() {
		delete(h.turns, end.ID)
		end.ConfigVersion = uint64(h.d.Conf().Version)
		h.Step(end)
	})
}

// loadRefusals tells the core what an earlier daemon has saved.
func (h *daemonHost) loadRefusals() {
	saved, err := refusalFile.Read(h.d.Env.FS)
	if err != nil {
		h.d.Warnf("read %s: %v; a refused password may be sent again", refusalFile.Path, err)
	} else if saved != nil {
		h.Step(saved)
	}
}

// loginBudget implements [fenceexec.Budget], the cluster's budget for wrong passwords. Any goroutine but that of the
// loop may use it. The field Password of its requests is a fingerprint, and never the password itself.
type loginBudget struct{ h *daemonHost }

func (b loginBudget) BeginLogin(ctx context.Context, in api.LoginRequest) (api.LoginTurn, error) {
	login := fencing.Login{PasswordID: in.Password, Servers: in.Servers}
	turn, err := b.h.awaitTurn(ctx, fencing.WantLogin{Login: login, Urge: in.Urge})
	return api.LoginTurn(turn), err
}

func (b loginBudget) EndLogin(_ context.Context, in api.LoginResult) error {
	login := fencing.Login{ID: in.ID, PasswordID: in.Password, Servers: in.Servers}
	b.h.endTurn(fencing.LoginEnded{Login: login, Verdict: in.Verdict})
	return nil
}
