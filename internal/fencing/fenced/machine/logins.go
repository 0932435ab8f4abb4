//go:build linux

package machine

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/fencing/runner"
)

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

// reportAccepted tells all nodes that an agent has logged in, so that subscriptions and proofs go on.
func (m *machine) reportAccepted(agent method.Start) {
	agent, _ = runner.ResolveSecrets(m.agentEnv.FS, agent) // It has just worked.
	password := runner.PasswordID(agent)
	account := m.opts.Drivers.Account(m.ctx, m.agentEnv, agent.Agent, agent.Stdin)
	if account != nil {
		password = account.PasswordID
	}
	if password != "" {
		m.endTurn(fencing.LoginEnded{Login: fencing.Login{PasswordID: password}, Verdict: api.VerdictAccepted})
	}
}

// wantLogin and loginEnded serve the checks of this node.
func (m *machine) wantLogin(ctx context.Context, in *api.LoginRequest) (any, error) {
	turn, err := m.awaitTurn(ctx, fencing.WantLogin{Login: fencing.Login{PasswordID: in.Password}, Urge: in.Urge})
	return api.LoginTurn(turn), err
}

func (m *machine) loginEnded(_ context.Context, in *api.LoginResult) (any, error) {
	m.endTurn(fencing.LoginEnded{Login: fencing.Login{ID: in.ID, PasswordID: in.Password}, Verdict: in.Verdict})
	return nil, nil
}
