//go:build linux

package machine

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/fencing/runner"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

const (
	// proofFile keeps the last proof of each node.
	proofFile = "/var/lib/haobox/fence_proofs.json"
	// toldEvery is how often a check's request looks whether its proof has reached all nodes. Ours.
	toldEvery = 10 * time.Millisecond
)

// Question makes the machine a fenced.Prover.
func (m *machine) Question(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	agents := runner.Runner{
		Env:       m.agents,
		Passwords: &runner.Passwords{Fenced: api.NewClient(m.d.Env.FS), Drivers: m.o.Drivers, Routine: true},
	}
	go func() {
		defer cancel()
		m.secrets.await(ctx)
		e := agents.AskStatus(ctx, agent)
		m.d.Loop.Post(func() { ended(e) })
	}()
	return cancel
}

// recallProofs tells the core what an earlier daemon has saved.
func (m *machine) recallProofs() {
	var saved fencing.Proofs
	text, err := m.d.Env.FS.ReadFile(proofFile)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err == nil {
		m.Step(saved)
	} else if !errors.Is(err, fs.ErrNotExist) {
		m.d.Warnf("read %s: %v; fencing has to be proven again", proofFile, err)
	}
}

// takeProof serves fence_check and fence_node. For a check it answers when all nodes have
// the proof, or after saveLimit. After fence_node the ring stands still, so nobody waits.
func (m *machine) takeProof(ctx context.Context, in *api.ProofRequest) (any, error) {
	var refused error
	if err := m.in(ctx,
		func() { refused = m.Core().CheckProof(); m.Step(fencing.Proved{Proof: in.Proof}) }); err != nil {
		return nil, err
	}
	for telling, left := in.Wait, saveLimit; telling && left > 0; left -= toldEvery {
		if err := errors.Join(m.d.Env.Clock.Sleep(ctx, toldEvery),
			m.in(ctx, func() { telling = m.Core().ProofInFlight() })); err != nil {
			return nil, err
		}
	}
	return nil, unixhttp.Refuse(http.StatusConflict, refused)
}
