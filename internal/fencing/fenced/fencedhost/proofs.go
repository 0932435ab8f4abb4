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

// A proof is the result of asking a node's fence devices for its status, which shows whether the node could be
// fenced. This file runs the agents for the daemon's own proofs, loads the saved ones, and takes those of commands.

const (
	// proofFile keeps the last proof of each node.
	proofFile = "/var/lib/haobox/fence_proofs.json"
	// proofPollEvery is how often a check's request looks whether its proof has reached all nodes. Ours.
	proofPollEvery = 10 * time.Millisecond
)

var _ fenced.Prover = (*daemonHost)(nil)

// routineAgents runs agents for questions that no person has ordered, within the budget of logins.
func (h *daemonHost) routineAgents() fenceexec.Runner {
	return fenceexec.Runner{
		Env: h.agentEnv, CheckAgent: h.identity.checkAgent,
		Passwords: &fenceexec.Passwords{Fenced: api.NewClient(h.d.Env.FS), Drivers: h.opts.Drivers, Routine: true},
	}
}

// AskStatus runs an agent for a proof. It makes the host a [fenced.Prover].
func (h *daemonHost) AskStatus(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(h.ctx)
	go func() {
		defer cancel()
		h.awaitSecrets(ctx)
		e := h.routineAgents().AskStatus(ctx, agent)
		h.d.Loop.Post(func() { ended(e) })
	}()
	return cancel
}

// loadProofs tells the core what an earlier daemon has saved.
func (h *daemonHost) loadProofs() {
	var saved fencing.Proofs
	err := h.loadJSON(proofFile, &saved)
	if err != nil {
		h.d.Warnf("read %s: %v; fencing has to be proven again", proofFile, err)
	} else if saved != nil {
		h.Step(saved)
	}
}

// takeProof serves fence_check and fence_node. For a check it answers when all nodes have
// the proof, or after saveLimit. After fence_node the ring stands still, so nobody waits.
func (h *daemonHost) takeProof(ctx context.Context, in *api.ProofRequest) (any, error) {
	refused := h.identity.check().Err()
	if refused != nil {
		return nil, unixhttp.Refuse(http.StatusConflict, refused)
	}
	err := h.inLoop(ctx, func() {
		refused = h.Core().CheckProof()
		h.Step(fencing.Proved{Proof: in.Proof})
	})
	if err != nil {
		return nil, err
	}
	for inFlight, left := in.Wait, saveLimit; inFlight && left > 0; left -= proofPollEvery {
		sleepErr := h.d.Env.Clock.Sleep(ctx, proofPollEvery)
		loopErr := h.inLoop(ctx, func() { inFlight = h.Core().ProofInFlight() })
		if sleepErr != nil || loopErr != nil {
			return nil, errors.Join(sleepErr, loopErr)
		}
	}
	return nil, unixhttp.Refuse(http.StatusConflict, refused)
}
