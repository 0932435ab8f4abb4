// This file runs "proofs". A proof asks the fence devices of a healthy node for its status, so that a broken device is
// found before it is needed. d.core decides which proof is due, and gets the results as events through d.Step, which
// calls advanceProof afterwards. At most one proof runs at a time, and it gives way to real fencing.

package fenced

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// proofLimit bounds an agent without an agent_limit that is asked for a proof. Ours:
	// the agents of fence-agents give up after 5 s for a login and 20 s for an answer.
	proofLimit = time.Minute
	// proofHoldOff is how long no proof begins after an agent began to fence. Ours: it may
	// still switch the node on, and many devices take one login at a time.
	proofHoldOff = 10 * time.Second
)

// Prover is an optional interface of the daemon's World. Without it, the daemon makes no proofs.
type Prover interface {
	// AskStatus runs an agent for a proof, and calls ended with its result. Nobody waits for a proof, so it skips the
	// agent if running it could harm the node, or the account at the device.
	AskStatus(agent method.Start, ended func(method.Ended)) (kill func())
}

// proofState is the one proof that runs, or the wait for it.
type proofState struct {
	// kill ends the proof that runs. It is nil if none does.
	kill func()
	// heldUntil is the earliest time for a proof, because an agent has begun to fence.
	heldUntil time.Time
	// timerAt is when the earliest timer for a proof fires. It is zero if there is none.
	timerAt time.Time
	// named holds the guest that a hypervisor has last named in a report about each node.
	named map[cluster.NodeID]namedGuest
}

// namedGuest is a guest that a hypervisor has named.
type namedGuest struct {
	method.Guest
	// conf is the configuration at that time. In another one, the device may be another hypervisor.
	conf *config.Config
}

// advanceProof begins the next proof if it is due, and ends one that could be in the way of fencing.
func (d *Daemon) advanceProof() {
	world, can := d.world.(Prover)
	if !can || d.closed {
		return
	}
	fencesNow := len(d.attempts) > 0
	if !d.core.MayProve() || fencesNow {
		d.stopProof()
		return
	}
	isFree := d.proving.kill == nil && !d.world.Now().Before(d.proving.heldUntil)
	if peer := d.core.FlagTestIsDue(); peer != 0 && isFree {
		d.beginFlagTest(world, peer)
	}
	id, due := d.core.NextProof()
	if due.Before(d.proving.heldUntil) {
		due = d.proving.heldUntil
	}
	if id == 0 || d.proving.kill != nil {
		return
	}
	now := d.world.Now()
	switch {
	case !now.Before(due):
		d.beginProof(world, id)
	case d.proving.timerAt.IsZero() || due.Before(d.proving.timerAt):
		d.proving.timerAt = due
		d.world.After(due.Sub(now), func() {
			// A timer that was replaced by an earlier one still fires, and must do nothing.
			if due.Equal(d.proving.timerAt) {
				d.proving.timerAt = time.Time{}
				d.Step(fencing.Tick{})
			}
		})
	}
}

// beginProof asks the devices of a member for its status. d.proving.kill is set first, because Step calls
// advanceProof, which must not begin a second proof. That call may also stop this one, and then no agent starts.
func (d *Daemon) beginProof(world Prover, id cluster.NodeID) {
	stopped, kill := false, func() {}
	d.proving.kill = func() { stopped = true; kill() }
	conf := d.world.Conf()
	d.Step(fencing.ProofStarted{Node: id})
	n := conf.NodeByID(int(id))
	if stopped || n == nil {
		d.stopProof()
		return
	}
	identity := d.core.IdentityOf(n.Name)
	// New fails only with ModeFence.
	run, actions, _ := method.New(d.world.Now(), method.ModeStatus, conf, n.Name, method.Options{
		AgentLimit: proofLimit, Running: true, Brief: d.core.ProofIsBrief(id), Patience: d.patience,
		Identity: identity,
	})
	kill = run.Go(d.world.Now, actions, d.patience.Watch(d.world.Now, world.AskStatus), func(done method.Done) {
		d.proving.kill = nil
		if d.core.IdentityOf(n.Name).Machine != identity.Machine {
			d.Step(fencing.Tick{}) // The answers are about another machine. The next proof is due already.
			return
		}
		const nodeIsRunning = true // Only members are proven, and the core drops the proof of one that has gone.
		proof := method.ProofOfStatus(conf, n, done.Result.Entries, nodeIsRunning)
		proof.Routine = true
		proved := fencing.Proved{Proof: proof}
		if i := slices.IndexFunc(proof.Answers, api.DeviceAnswer.Failed); i >= 0 {
			proved.Cause = done.Result.Entries[i].Cause // The proof has one answer for each entry, in the same order.
		}
		d.Step(proved)
	})
}

func (d *Daemon) stopProof() {
	if kill := d.proving.kill; kill != nil {
		d.proving.kill = nil
		kill()
	}
}

// proveByFencing records the result of a real attempt as a proof of the node's fence devices. It leaves out an attempt
// that has only asked for the status, or that began before corosync had dropped the node.
func (d *Daemon) proveByFencing(conf *config.Config, a fencing.Fence, r fencing.Result) {
	if a.StatusOnly || a.Early {
		return
	}
	_, can := d.world.(Prover)
	n := conf.NodeByID(int(a.Node))
	if can && n != nil {
		d.Step(fencing.Proved{Proof: method.ProofOfFencing(conf, n, r)})
	}
}

// noteGuest remembers the guest that a hypervisor's report about a node names.
func (d *Daemon) noteGuest(v fencing.Vote) {
	if v.Guest == "" {
		return
	}
	if d.proving.named == nil {
		d.proving.named = map[cluster.NodeID]namedGuest{}
	}
	d.proving.named[v.Node] = namedGuest{method.Guest{Device: v.Device, Plug: v.Guest}, d.world.Conf()}
}

// seenGuests returns the guests of an attempt's node that are known to exist, from a report or from a proof. The
// agents then need not look them up.
func (d *Daemon) seenGuests(conf *config.Config, a fencing.Fence) (seen []method.Guest) {
	named := d.proving.named[a.Node]
	if named.conf == conf {
		seen = append(seen, named.Guest)
	}
	n := conf.NodeByID(int(a.Node))
	if n == nil {
		return seen
	}
	for _, s := range d.core.ProofStatuses(d.world.Now()) {
		if s.Name == n.Name && s.Proof != nil {
			seen = append(seen, method.SeenBy(conf, n, *s.Proof)...)
		}
	}
	return seen
}
