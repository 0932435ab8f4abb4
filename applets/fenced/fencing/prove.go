package fencing

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// Fencing is proven before it is needed. The node that would fence a member asks that member's fence devices for its
// status. The result is a proof, whether the devices have worked or not, and all nodes keep it.
//
// A routine proof is one that the daemon makes by itself. An authoritative one comes from a real fencing, or from a
// check on which a person insists. The Sum of a proof is the Fingerprint of the configuration that it was made with.
// See "Proofs and logins" in docs/design.md.
//
// The group is that of all fence daemons. It has a replicated state, which changes only when a command that a daemon
// has sent comes back to all in the same order. A victim is a node that must be fenced, and the master is the member
// that fences. "Ours" marks a value that is our own choice.

const (
	// proveEvery is how often the proof of each node is repeated. Ours.
	proveEvery = api.RoutineProofMaxAge / 3
	// monitorEvery replaces proveEvery for one node of each fence device. Source: the monitor interval that pcs sets.
	monitorEvery = time.Minute
	// restFactor times the duration of a proof takes the place of monitorEvery if that is longer, so that a slow
	// device is left alone most of the time. Ours.
	restFactor = 10
	// fullProofEvery is how often a proof that works asks all its questions. Ours: each question for which the
	// device's account has no permission adds a line to z/VM's security log.
	fullProofEvery = time.Hour
	// renewEvery is the age from which a proof is sent to the group although it says nothing new, and saveEvery the
	// age from which it is also written to the disks. Ours.
	renewEvery = proveEvery - monitorEvery
	saveEvery  = time.Hour
	// The pause after a proof that failed doubles from reproveFirst to proveEvery. Ours.
	reproveFirst = 10 * time.Second
	// maxDoublings only keeps that pause from overflowing.
	maxDoublings = 16
	// failureGrace is how long a device that has worked may fail before the group is told, and alerts go out. Ours:
	// a restart of SMAPI passes unseen, and an outage shows within two minutes.
	failureGrace = 20 * time.Second
	// maxProofs is how many nodes have a proof, and maxAnswers how long one is: 8 methods of 8 devices.
	maxProofs  = 256
	maxAnswers = 64
)

// WithheldDetail is the Detail of a device that was not asked, because its last failure may have been a wrong
// password. The text is a part of the protocol: all members must recognize it, or their replicated proofs differ.
const WithheldDetail = "not asked again after a failure, because wrong passwords may lock the account"

// Proofs outlive the daemons. As an action, the daemon saves them on disk; as an event, they are what was saved.
// Their times are cluster times.
type Proofs []api.Proof

// Proved is the event of a proof that this node has made. The core fills in By, Time and Since.
type Proved struct {
	Proof api.Proof
	// Cause is that of the first failure in a routine proof.
	Cause fence.Cause
}

func (Proved) event()  {}
func (Proofs) event()  {}
func (Proofs) action() {}

// Fingerprint returns a checksum of all that cluster.conf says about fencing a node. A secret contributes only 16
// bits, so that the checksum does not help much in guessing it. What a password script prints does not count.
func Fingerprint(c *config.Config, n *config.Node) uint64 {
	text := fmt.Appendf(nil, "%q %q", c.Name, n.Name)
	for _, m := range n.Methods {
		text = fmt.Appendf(text, " method %q", m.Name)
		for _, d := range m.Devices {
			text = fmt.Appendf(text, " device %q", d.Name)
			if _, shared := c.SharedMachine(n.Name, d); shared { // That changes with the port of another node.
				text = append(text, " shared"...)
			}
			args := d.Args
			if fd := c.FenceDevice(d.Name); fd != nil {
				text, args = fmt.Appendf(text, " %q", fd.Agent), slices.Concat(args, fd.Args)
			}
			for _, a := range args {
				// all_systems is no secret. But the proofs on the nodes' disks were made with its hash, and would
				// count as outdated without it.
				if a.Secret() || a.Name == "all_systems" {
					sum := sha256.Sum256([]byte(a.Value))
					a.Value = string(sum[:2])
				}
				text = fmt.Appendf(text, " %s=%q", a.Name, a.Value)
			}
		}
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

func (all Proofs) find(id cluster.NodeID) *api.Proof {
	for i := range all { // slices.IndexFunc would copy each proof, and this runs for every node in each step.
		if all[i].Node == id {
			return &all[i]
		}
	}
	return nil
}

// put keeps a proof unless a later one of its node is known. Beyond maxProofs, it drops those that were put first.
func (all *Proofs) put(p api.Proof) {
	if !all.lacks(p) {
		return
	}
	*all = append(slices.DeleteFunc(*all, func(o api.Proof) bool { return o.Node == p.Node }), p)
	*all = (*all)[max(0, len(*all)-maxProofs):]
}

// lacks reports whether p is newer than the proof of its node, or there is none.
func (all Proofs) lacks(p api.Proof) bool {
	old := all.find(p.Node)
	return old == nil || p.Time.After(old.Time)
}

// applyProof takes a new proof, or one that an earlier daemon has saved.
func (s *state) applyProof(cmd proofMsg) {
	if cmd.FromDisk {
		s.Proofs.put(cmd.Proof)
		return
	}
	p, old := cmd.Proof, s.Proofs.find(cmd.Proof.Node)
	sameConfig := old != nil && old.Sum == p.Sum
	switch {
	case s.victim(p.Node) != nil && !p.Authoritative:
		return // The node has failed meanwhile, so "off" was not a wrong answer.
	case sameConfig && !hasAnswer(p):
		return // No device has given an answer, so the old proof stays.
	case old != nil:
		// The new proof must be the later one even if its clock was behind, or put would ignore it.
		p.Time = later(p.Time, old.Time.Add(1))
		if old.Sum == p.Sum {
			inheritFailures(&p, *old)
		}
	}
	s.Proofs.put(p)
}

// hasAnswer reports whether a proof shows that fencing works, or that it fails.
func hasAnswer(p api.Proof) bool { return p.Works() || p.Failure() != nil }

// sameVerdict reports whether two proofs both have a failure, or both have none.
func sameVerdict(a, b api.Proof) bool { return (a.Failure() == nil) == (b.Failure() == nil) }

// inheritFailures copies into p those failures of the previous proof, old, that p does not disprove.
func inheritFailures(p *api.Proof, old api.Proof) {
	p.Answers = slices.Clone(p.Answers)
	for i, a := range p.Answers {
		for _, o := range old.Answers {
			if o.Method != a.Method || o.Device != a.Device {
				continue
			}
			// A failure stands until the device is asked again. A denial stands until an authoritative proof.
			unasked := a.Outcome == api.OutcomeUnknown || a.Detail == WithheldDetail
			stillFailed := o.Failed() && unasked
			stillDenied := o.Outcome == api.OutcomeDenied && !p.Authoritative
			if stillFailed || stillDenied {
				p.Answers[i] = o
			}
		}
	}
	if sameVerdict(*p, old) {
		p.Since = old.Since
	}
}

// prover is this node's part in proving that fencing works. It says when a proof is due, sends the result to the
// group, and keeps the proofs on this node's disk up to date. The daemon asks the devices.
//
// A proof never makes a node a victim, and never counts as its fencing. It only decides whether a device may be
// believed when it later says that a suspected node is off; see statusIsProven.
type prover struct {
	*link

	saved    Proofs                          // These are on this node's disk.
	attempts map[cluster.NodeID]proofAttempt // The key is the node that was asked about.
	// doubts are the failures that failureGrace holds back. Since is when the first of them began.
	doubts map[cluster.NodeID]api.Proof
}

// proofAttempt is the last time that this node asked about another.
type proofAttempt struct {
	inputs proofInputs
	at     time.Time
	// failures counts the attempts in a row that have failed. One that has no result yet counts too.
	failures int
	// repeats says that the previous attempt had the same inputs.
	repeats bool
	// brief says that this attempt only asks for the status, with one request. That is enough if it repeats an attempt
	// that has worked, and fullAt is less than fullProofEvery ago.
	brief bool
	// fullAt is the start of the last attempt that was not brief.
	fullAt time.Time
	// took is how long the attempt has run. It is 0 until that has ended.
	took time.Duration
}

// proofInputs holds everything that calls for a new proof when it changes.
type proofInputs struct {
	sum      uint64 // the Fingerprint of the node
	instance uint32 // the run of the node's fence daemon
	refusals int    // how many passwords were refused at their last login
}

func (pv *prover) proofInputsOf(n Node) proofInputs {
	x := proofInputs{sum: n.Fingerprint, refusals: pv.state.Refusals.refused()}
	if m := pv.state.member(n.ID); m != nil {
		x.instance = m.Instance
	}
	return x
}

// proverOf returns the node that would be the master if a member failed, or 0. In a cluster of one node, that node
// proves itself.
func (pv *prover) proverOf(id cluster.NodeID) cluster.NodeID {
	for _, m := range pv.state.Members {
		mayProve := m.Node != id || len(pv.cfg.Nodes) == 1
		if m.Established && mayProve {
			return m.Node
		}
	}
	return 0
}

// isProvable reports whether some node has to prove a node.
func (pv *prover) isProvable(n Node) bool { return n.HasMethods && pv.state.member(n.ID) != nil }

// standsForDevice reports whether the proof of a node also monitors some fence device, and so is repeated more often.
// For each device, that is the lowest member that uses it, except that the master comes last. The master proves all
// other members, so it makes all these logins itself, except at a device that only the master uses.
func (pv *prover) standsForDevice(n Node) bool {
	master := pv.proverOf(0) // No node has the ID 0, so none is left out.
	comesFirst := func(o Node) bool {
		if o.ID == master {
			return false
		}
		return o.ID < n.ID || n.ID == master
	}
	return slices.ContainsFunc(n.Devices, func(device string) bool {
		return !slices.ContainsFunc(pv.cfg.Nodes, func(o Node) bool {
			sharesDevice := slices.Contains(o.Devices, device) && pv.isProvable(o)
			return sharesDevice && comesFirst(o)
		})
	})
}

// nextProof returns the node that this one has to prove next, or 0, and when. A proof is due at once when its inputs
// have changed, soon after a failure, and otherwise every monitorEvery or proveEvery. Without TLS, each proof gives
// the password away. One that has worked is then not repeated, and the pause after failures keeps growing.
func (pv *prover) nextProof() (next cluster.NodeID, due time.Time) {
	for _, n := range pv.cfg.Nodes {
		if !pv.isProvable(n) || pv.proverOf(n.ID) != pv.self.Node {
			continue
		}
		t, pause := pv.attempts[n.ID], proveEvery
		switch {
		case t.inputs != pv.proofInputsOf(n) || t.at.After(pv.now):
			// This includes a node without an attempt so far, and an attempt that lies in the future of the clock.
			return n.ID, time.Time{}
		case t.failures > 0:
			pause = reproveFirst << min(t.failures-1, maxDoublings)
		case n.SendsInClear:
			continue
		case pv.standsForDevice(n):
			pause = max(monitorEvery, restFactor*t.took)
			// The login begins with a message to the group. The daemons send their routine messages together, every
			// cluster.RoundEvery. So the pause is cut to end with such a round, and the ring is not woken again.
			pause += cluster.UntilRound(t.at.Add(pause), cluster.RoundEvery) - cluster.RoundEvery
		}
		if !n.SendsInClear {
			pause = min(pause, proveEvery)
		}
		if at := t.at.Add(pause); next == 0 || at.Before(due) {
			next, due = n.ID, at
		}
	}
	return next, due
}

// ProofStarted is the event that this node begins to ask about a node. The event Proved may follow.
type ProofStarted struct{ Node cluster.NodeID }

func (ProofStarted) event() {}

// ProveAgain is the event that a fence device was lost or is back, so that its proofs may no longer be true.
type ProveAgain struct{}

func (ProveAgain) event() {}

// proveAll forgets the past attempts, so that all proofs are due at once.
func (pv *prover) proveAll() { clear(pv.attempts) }

// proveAgain makes the proof of one node due at once.
func (pv *prover) proveAgain(id cluster.NodeID) { delete(pv.attempts, id) }

// loadProofs takes the proofs that an earlier daemon has saved. shareProofs offers them to the group.
func (pv *prover) loadProofs(saved Proofs) {
	pv.saved, pv.sent.savedProofs = slices.Clone(saved), false
	for _, p := range saved {
		pv.resumeAfter(p.Time)
	}
}

// beginProof counts an attempt as failed until its result comes, so that one without a result is repeated too.
func (pv *prover) beginProof(id cluster.NodeID) {
	t := proofAttempt{inputs: pv.proofInputsOf(pv.configuredNode(id)), at: pv.now, failures: 1, fullAt: pv.now}
	if old := pv.attempts[id]; old.inputs == t.inputs {
		t.failures += old.failures
		t.repeats = true
		t.brief = old.failures == 0 && pv.now.Sub(old.fullAt) < fullProofEvery
		if t.brief {
			t.fullAt = old.fullAt
		}
	}
	pv.attempts[id] = t
}

// CheckProof returns why the event Proved would be ignored now, or nil.
func (lk *link) CheckProof() error {
	if !lk.ready() {
		return errors.New("this node does not know the fence domain; " + cluster.StatusAdvice)
	}
	return nil
}

// sendProof sends a proof that this node has made to the group. It leaves out a routine proof that says nothing new,
// and a first failure that may pass by itself.
func (pv *prover) sendProof(p api.Proof, cause fence.Cause) {
	if pv.CheckProof() != nil || len(p.Answers) == 0 {
		return
	}
	if p.Routine && pv.state.member(p.Node) == nil {
		return // The node has left since its devices were asked, so "off" is not a wrong answer.
	}
	p.By, p.Time, p.Since = pv.self.Node, pv.clock.Now(), pv.clock.Now()
	p.Answers = p.Answers[:min(len(p.Answers), maxAnswers)]
	old := pv.state.Proofs.find(p.Node)
	sameConfig := old != nil && old.Sum == p.Sum
	if sameConfig && pv.isSelfProof(p) {
		if p.Failure() == nil && old.Failure() == nil {
			return // It must not replace another node's proof.
		}
	}
	if t, begun := pv.attempts[p.Node]; begun && p.Routine {
		t.took = pv.now.Sub(t.at)
		pv.attempts[p.Node] = t
	}
	if sameConfig && p.Routine {
		held := pv.holdFailure(&p, *old, cause)
		if held || pv.isOldNews(p, *old) {
			pv.endAttempt(p)
			return
		}
	}
	pv.sent.proofs++
	pv.send(proofMsg{Proof: p})
}

// holdFailure reports whether a failure is kept from the group for now, because the device has worked before and may
// be back in a moment. It adds to p what the attempts that were held back have found.
func (pv *prover) holdFailure(p *api.Proof, old api.Proof, cause fence.Cause) bool {
	first, doubted := pv.doubts[p.Node]
	delete(pv.doubts, p.Node)
	failure := p.Failure()
	if failure == nil || !pv.workedBefore(*p, old) {
		return false
	}
	if p.CalledOff != nil || cause.Has(fence.Lasting) {
		return false // Such a failure does not pass by itself.
	}
	if doubted {
		inheritFailures(p, first)
	} else {
		p.Since = p.Time.Add(-pv.attempts[p.Node].took)
		pv.log(slog.LevelInfo, "fence device %s has failed for %s; trying again: %s",
			failure.Device, pv.nodeName(p.Node), failure.Detail)
	}
	if doubted && p.Time.Sub(p.Since) >= failureGrace {
		return false
	}
	pv.doubts[p.Node] = *p
	return true
}

// workedBefore reports whether an old proof shows that the devices have worked for the same question as p.
func (pv *prover) workedBefore(p, old api.Proof) bool {
	if old.By != p.By {
		return false // Another node's proof has taken another path.
	}
	if pv.IdentityOf(pv.nodeName(p.Node)).Time.After(old.Time) {
		return false // A proof from before the node's identity may be about another machine.
	}
	return old.Works() && old.Failure() == nil
}

// isOldNews reports whether a proof repeats one that the group has got from this node less than renewEvery ago.
func (pv *prover) isOldNews(p, old api.Proof) bool {
	if !pv.attempts[p.Node].repeats {
		return false
	}
	inheritFailures(&p, old)
	if !hasAnswer(p) {
		return true // The state would ignore it.
	}
	return sameResult(p, old) && p.Time.Sub(old.Time) < renewEvery
}

// sameResult reports whether two proofs of a node say the same, at whatever times.
func sameResult(a, b api.Proof) bool {
	return a.Sum == b.Sum && a.By == b.By && a.Authoritative == b.Authoritative && slices.Equal(a.Answers, b.Answers)
}

// endAttempt takes the result of this node's attempt, and starts the pause before the next one. The attempt still
// counts as failed if the configuration has changed meanwhile, or the node has become a victim. Otherwise its inputs
// are read again, so that a refusal which the attempt itself has caused does not make it due at once.
func (pv *prover) endAttempt(p api.Proof) {
	n, t := pv.configuredNode(p.Node), pv.attempts[p.Node]
	t.at, t.failures = pv.now, max(t.failures, 1)
	if p.Sum == n.Fingerprint && pv.state.victim(p.Node) == nil {
		t.inputs = pv.proofInputsOf(n)
		if p.Failure() == nil {
			t.failures = 0
		}
	}
	pv.attempts[p.Node] = t
}

// proveSharers is called when the verdict of p has changed. The nodes that share a device with p's node, and whose
// proofs have the other verdict, are then proven again at once.
func (pv *prover) proveSharers(p api.Proof) {
	for _, o := range pv.state.Proofs {
		devices := pv.configuredNode(o.Node).Devices
		shares := slices.ContainsFunc(p.Answers, func(a api.DeviceAnswer) bool {
			return slices.Contains(devices, a.Device)
		})
		contradicts := o.Node != p.Node && !sameVerdict(o, p)
		if shares && contradicts {
			pv.proveAgain(o.Node)
		}
	}
}

// isSelfProof reports whether a node has asked about itself, although another one would fence it.
func (pv *prover) isSelfProof(p api.Proof) bool { return p.By == p.Node && len(pv.cfg.Nodes) > 1 }

// proofReceived schedules this node's next attempts after a new proof, and logs a change. It runs before the state
// takes the proof, so the state still has the previous one.
func (pv *prover) proofReceived(from cluster.Member, p api.Proof) {
	if from == pv.self {
		pv.sent.proofs = max(pv.sent.proofs-1, 0)
	}
	delete(pv.doubts, p.Node)
	old, failure := pv.state.Proofs.find(p.Node), p.Failure()
	sameConfig := old != nil && old.Sum == p.Sum
	flipped := sameConfig && !sameVerdict(p, *old)
	isRoutineAnswer := p.Routine && hasAnswer(p)
	if flipped && isRoutineAnswer {
		pv.proveSharers(p)
	}
	if from != pv.self || p.Authoritative {
		// Forgetting the last attempt makes a new proof due, if this is the node that would fence. Another node's
		// route to the devices may differ, and fence_node may have switched off another machine.
		delete(pv.attempts, p.Node)
		return
	}
	pv.endAttempt(p)
	if sameConfig && !flipped {
		return // The log says so already.
	}
	switch {
	case failure != nil:
		pv.log(slog.LevelWarn, "fence device %s does not work for %s: %s",
			failure.Device, pv.nodeName(p.Node), failure.Detail)
	case p.Works():
		pv.log(slog.LevelInfo, "the fence devices answer for %s", pv.nodeName(p.Node))
	}
}

// shareProofs synchronizes this node's disk and the replicated state. It saves the group's proofs that are worth it,
// and offers the group, once, those saved proofs that are newer than its own.
func (pv *prover) shareProofs() {
	changed := false
	for _, p := range pv.state.Proofs {
		if pv.saved.lacks(p) && pv.isWorthSaving(p) {
			pv.saved.put(p)
			changed = true
		}
	}
	if changed {
		// As an action, Proofs makes the daemon write them to disk.
		pv.do(slices.Clone(pv.saved))
	}
	if pv.sent.savedProofs {
		return
	}
	pv.sent.savedProofs = true
	for _, p := range pv.saved {
		usable := pv.configuredNode(p.Node).HasMethods && len(p.Answers) <= maxAnswers
		if usable && pv.state.Proofs.lacks(p) {
			pv.send(proofMsg{FromDisk: true, Proof: p})
		}
	}
}

// isWorthSaving reports whether a proof says something else than the one on this node's disk, or is much newer.
func (pv *prover) isWorthSaving(p api.Proof) bool {
	old := pv.saved.find(p.Node)
	return old == nil || !sameResult(p, *old) || p.Time.Sub(old.Time) >= saveEvery
}
