//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// Ask implements fenced.World. It puts a question to another daemon or to this machine, and does not block. Ask,
// answer and cancel all run in the daemon's event loop, so the flag canceled needs no lock.
func (h *daemonHost) Ask(q fenced.Question, answer func(uint32, error)) (cancel func()) {
	if _, ok := q.(fenced.Restarting); ok {
		// This call works in the background by itself. fenced never cancels this question.
		h.d.Restarting(daemon.FencedUnit, func(restart bool) { answer(bit(restart), nil) })
		return func() {}
	}
	ctx, end := context.WithCancel(h.ctx)
	canceled := false
	go func() {
		defer end()
		n, err := h.ask(ctx, q)
		h.d.Loop.Post(func() {
			if !canceled {
				answer(n, err)
			}
		})
	}()
	return func() { canceled = true; end() }
}

// ask answers a question of the daemon. It waits for the answer, so it must not run in the loop. Each type
// of question says what the number means; yes and no are 1 and 0.
func (h *daemonHost) ask(ctx context.Context, q fenced.Question) (uint32, error) {
	client := api.NewClient(h.d.Env.FS).WithLimit(fenced.AskLimit)
	switch q := q.(type) {
	case fenced.Weight:
		client = client.WithLimit(fenced.AskLimit + q.Wait)
		answer, err := api.GetWeight.Call(ctx, client, api.WeightQuery{Known: int(q.Known), Wait: q.Wait})
		return uint32(answer.Weight), askError(err)
	case fenced.DiskMaster:
		disk, err := api.GetDiskStatus.Call(ctx, client)
		return uint32(disk.Master), askError(err)
	case fenced.DiskNext:
		disk, err := api.GetDiskStatus.Call(ctx, client)
		return bit(disk.NextInLine), askError(err)
	case fenced.DiskWitness:
		disk, err := api.GetDiskStatus.Call(ctx, client)
		return q.Answer(disk), askError(err)
	case fenced.HandOver:
		return 0, askError(api.ShutDown.Call(ctx, client, api.Shutdown{}))
	case fenced.SpareVotes:
		ctx, cancel := context.WithTimeout(ctx, fenced.AskLimit)
		defer cancel()
		st, err := h.engine.Status(ctx)
		return uint32(max(st.Total-st.Needed, 0)), err
	case fenced.Witnesses:
		return h.askWitnesses(ctx, q), nil
	case fenced.Busy:
		return bit(daemon.AnyServiceSaved(h.d.Env.FS)), nil
	case fenced.Idle:
		return bit(daemon.IsIdle(h.d.Env.FS)), nil
	case fenced.InUse: // The answer is the error.
		return 0, h.opts.findUncontrolled(h.d.Env.FS)
	case fenced.UsesDLM:
		return bit(h.opts.findUncontrolled(h.d.Env.FS) != nil || ondemand.DLMProcess(h.d.Env.FS) != 0), nil
	case fenced.Linked:
		ids, err := localnode.StackOf(h.d.Env).Linked(ctx, fenced.AskLimit)
		return bit(slices.Contains(ids, q.Node)), err
	}
	return 0, nil // Only Restarting is left, which Ask handles itself.
}

// askWitnesses returns the votes of the members that miss a node too.
func (h *daemonHost) askWitnesses(ctx context.Context, q fenced.Witnesses) (votes uint32) {
	ctx, cancel := context.WithTimeout(ctx, fenced.AskLimit)
	defer cancel()
	conf := h.d.Conf()
	var names []string
	for _, n := range conf.Nodes {
		if slices.Contains(q.Of, cluster.NodeID(n.ID)) {
			names = append(names, n.Name)
		}
	}
	members, silence := peer.Client{Env: h.d.Env, Conf: conf}, ondemand.Silence{Node: q.Node, Ring: q.Ring}
	for _, r := range peer.CallMembers(ctx, members, names, ondemand.ConfirmSilence, silence) {
		if r.Err == nil && r.Out {
			votes += uint32(conf.Node(r.Node).Votes)
		}
	}
	return votes
}

// askError translates the error of a call to another daemon into those of package fenced. A refusal is an answer of
// that daemon, and is returned as it is.
func askError(err error) error {
	var refused *unixhttp.Error
	switch {
	case err == nil, errors.As(err, &refused):
		return err
	case api.IsNotRunning(err):
		return fenced.ErrNotRunning
	}
	return fmt.Errorf("%w: %w", fenced.ErrNoAnswer, err)
}

func bit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}
