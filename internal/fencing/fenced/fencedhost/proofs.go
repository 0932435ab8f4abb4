//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/fencing/fenceexec"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

const (
	// proofFile keeps the last proof of each node.
	proofFile = "/var/lib/haobox/fence_proofs.json"
	// proofPollEvery is how often a check's request looks whether its proof has reached all nodes. Ours.
	proofPollEvery = 10 * time.Millisecond
)

var _ fenced.Prover = (*machine)(nil)

// routineAgents runs agents for questions that no person has ordered, within the budget of logins.
func (m *machine) routineAgents() fenceexec.Runner {
	return fenceexec.Runner{
		Env: m.agentEnv, CheckAgent: m.identity.checkAgent,
		Passwords: &fenceexec.Passwords{Fenced: api.NewClient(m.d.Env.FS), Drivers: m.opts.Drivers, Routine: true},
	}
}

// AskStatus runs an agent for a proof. It makes the machine a [fenced.Prover].
func (m *machine) AskStatus(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	go func() {
		defer cancel()
		m.awaitSecrets(ctx)
		e := m.routineAgents().AskStatus(ctx, agent)
		m.d.Loop.Post(func() { ended(e) })
	}()
	return cancel
}

// loadProofs tells the core what an earlier daemon has saved.
func (m *machine) loadProofs() {
	var saved fencing.Proofs
	err := m.loadJSON(proofFile, &saved)
	if err != nil {
		m.d.Warnf("read %s: %v; fencing has to be proven again", proofFile, err)
	} else if saved != nil {
		m.Step(saved)
	}
}

// takeProof serves fence_check and fence_node. For a check it answers when all nodes have
// the proof, or after saveLimit. After fence_node the ring stands still, so nobody waits.
func (m *machine) takeProof(ctx context.Context, in *api.ProofRequest) (any, error) {
	refused := m.identity.check().Err()
	if refused != nil {
		return nil, unixhttp.Refuse(http.StatusConflict, refused)
	}
	err := m.inLoop(ctx, func() {
		refused = m.Core().CheckProof()
		m.Step(fencing.Proved{Proof: in.Proof})
	})
	if err != nil {
		return nil, err
	}
	for inFlight, left := in.Wait, saveLimit; inFlight && left > 0; left -= proofPollEvery {
		sleepErr := m.d.Env.Clock.Sleep(ctx, proofPollEvery)
		loopErr := m.inLoop(ctx, func() { inFlight = m.Core().ProofInFlight() })
		if sleepErr != nil || loopErr != nil {
			return nil, errors.Join(sleepErr, loopErr)
		}
	}
	return nil, unixhttp.Refuse(http.StatusConflict, refused)
}
