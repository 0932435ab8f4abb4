//go:build linux

package fencedhost

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
)

// refusalFile keeps the passwords that fence devices have refused.
const refusalFile = "/var/lib/haobox/fence_refusals.json"

// awaitTurn waits until the core lets a login go or withholds its password, or until ctx ends.
func (m *machine) awaitTurn(ctx context.Context, want fencing.WantLogin) (fencing.MayLogin, error) {
	want.ID = int(m.lastLogin.Add(1))
	answer := make(chan fencing.MayLogin, 1)
	m.d.Loop.Post(func() {
		m.turns[want.ID], want.ConfigVersion = answer, uint64(m.d.Conf().Version)
		m.Step(want)
	})
	select {
	case turn := <-answer:
		return turn, nil
	case <-ctx.Done():
		m.endTurn(fencing.LoginEnded{Login: fencing.Login{ID: want.ID}})
		return fencing.MayLogin{}, ctx.Err()
	}
}

// giveTurn answers awaitTurn, in the loop.
func (m *machine) giveTurn(turn fencing.MayLogin) {
	if answer := m.turns[turn.ID]; answer != nil {
		answer <- turn
		delete(m.turns, turn.ID)
	}
}

func (m *machine) endTurn(end fencing.LoginEnded) {
	m.d.Loop.Post(func() {
		delete(m.turns, end.ID)
		end.ConfigVersion = uint64(m.d.Conf().Version)
		m.Step(end)
	})
}

// loadRefusals tells the core what an earlier daemon has saved.
func (m *machine) loadRefusals() {
	var saved fencing.Refusals
	err := m.loadJSON(refusalFile, &saved)
	if err != nil {
		m.d.Warnf("read %s: %v; a refused password may be sent again", refusalFile, err)
	} else if saved != nil {
		m.Step(saved)
	}
}

// loginBudget is the daemon as a [runner.Budget]. Any goroutine but that of the loop may use it.
type loginBudget struct{ m *machine }

func (b loginBudget) BeginLogin(ctx context.Context, in api.LoginRequest) (api.LoginTurn, error) {
	login := fencing.Login{PasswordID: in.Password, Servers: in.Servers}
	turn, err := b.m.awaitTurn(ctx, fencing.WantLogin{Login: login, Urge: in.Urge})
	return api.LoginTurn(turn), err
}

func (b loginBudget) EndLogin(_ context.Context, in api.LoginResult) error {
	login := fencing.Login{ID: in.ID, PasswordID: in.Password, Servers: in.Servers}
	b.m.endTurn(fencing.LoginEnded{Login: login, Verdict: in.Verdict})
	return nil
}

// wantLogin and loginEnded serve the checks of this node.
func (m *machine) wantLogin(ctx context.Context, in *api.LoginRequest) (any, error) {
	return loginBudget{m}.BeginLogin(ctx, *in)
}

func (m *machine) loginEnded(ctx context.Context, in *api.LoginResult) (any, error) {
	return nil, loginBudget{m}.EndLogin(ctx, *in)
}
