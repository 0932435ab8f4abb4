//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// A proof is the result of asking a node's fence devices for its status, which shows whether the node could be
// fenced. This file runs the agents for the daemon's own proofs, loads the saved ones, and takes those of commands.

// proofFile keeps the last proof of each node.
var proofFile = statefile.JSON[fencing.Proofs]{Path: "/var/lib/haobox/fence_proofs.json", Mode: statefile.Public}

// proofPollEvery is how often awaitProofDelivery asks whether a proof has reached all nodes. Our choice.
const proofPollEvery = 10 * time.Millisecond

var _ fenced.Prover = (*daemonHost)(nil)

// routineAgents returns the runner for the questions that no person has ordered. It sends a password only when
// fenced gives it a turn, so that the nodes together cannot lock the account with a wrong one.
func (h *daemonHost) routineAgents() fenceexec.Runner {
	return fenceexec.Runner{
		Env: h.agentEnv, CheckAgent: h.identity.checkAgent,
		Passwords: &fenceexec.Passwords{Fenced: api.NewClient(h.d.Env.FS), Drivers: h.opts.Drivers, Routine: true},
	}
}

// markClearText tells the core whose proofs would send a password unencrypted. cluster.conf alone does not show that,
// because an agent has defaults on each machine.
func (h *daemonHost) markClearText(c fencing.Config) fencing.Config {
	conf := h.d.Conf()
	for i, n := range c.Nodes {
		if node := conf.NodeByID(int(n.ID)); node != nil {
			c.Nodes[i].SendsInClear = h.opts.Drivers.SendsInClear(h.agentEnv, conf, *node)
		}
	}
	return c
}

// AskStatus runs an agent for a proof. It makes the host a [fenced.Prover]. It returns at once, and ended is later
// called in the daemon's event loop, also after kill.
func (h *daemonHost) AskStatus(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(h.ctx)
	go func() {
		defer cancel()
		h.awaitExchange(ctx)
		h.awaitSecrets(ctx)
		e := h.routineAgents().AskStatus(ctx, agent)
		h.d.Loop.Post(func() { ended(e) })
	}()
	return cancel
}

// loadProofs tells the core what an earlier daemon has saved.
func (h *daemonHost) loadProofs() {
	saved, err := proofFile.Read(h.d.Env.FS)
	if err != nil {
		h.d.Warnf("read %s: %v; fencing has to be proven again", proofFile.Path, err)
	} else if saved != nil {
		h.Step(saved)
	}
}

// takeProof takes a proof that fence_check or fence_node has made, and has the core send it to all nodes. fence_check
// sets in.Wait, to get its answer only when they have it. fence_node does not, because corosync delivers nothing
// until it has noticed that the fenced node is gone.
func (h *daemonHost) takeProof(ctx context.Context, in api.ProofRequest) error {
	if err := h.identity.check().Err(); err != nil {
		return unixhttp.Refuse(http.StatusConflict, err)
	}
	var refused error
	err := h.inLoop(ctx, func() {
		refused = h.Core().CheckProof() // It says why the core is going to ignore the proof, if it is.
		h.Step(fencing.Proved{Proof: in.Proof})
	})
	if err != nil {
		return err
	}
	if in.Wait {
		if err := h.awaitProofDelivery(ctx); err != nil {
			return err
		}
	}
	return unixhttp.Refuse(http.StatusConflict, refused) // This is nil if refused is.
}

// awaitProofDelivery waits until the proofs of this node have reached all nodes. It gives up after saveLimit, which is
// not an error.
func (h *daemonHost) awaitProofDelivery(ctx context.Context) error {
	for inFlight, left := true, saveLimit; inFlight && left > 0; left -= proofPollEvery {
		sleepErr := h.d.Env.Clock.Sleep(ctx, proofPollEvery)
		loopErr := h.inLoop(ctx, func() { inFlight = h.Core().ProofInFlight() })
		if sleepErr != nil || loopErr != nil {
			return errors.Join(sleepErr, loopErr)
		}
	}
	return nil
}
