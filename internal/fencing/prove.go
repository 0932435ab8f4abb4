package fencing

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// Fencing is proven before it is needed. The node that would fence a member asks that
// member's devices for its status, and all nodes keep the result. See docs/adr/0065.

const (
	// proveEvery is how often a proof that worked is repeated. Ours: daily, and one may be missed.
	proveEvery = api.ProofMaxAge / 2
	// The pause after a proof that failed doubles from reproveFirst to reproveMax. Ours.
	reproveFirst = 10 * time.Second
	reproveMax   = 10 * time.Minute
	// maxProofs is how many nodes have a proof, and maxAnswers how long one is: 8 methods of 8 devices.
	maxProofs  = 256
	maxAnswers = 64
)

// WithheldDetail is the Detail of a device that was not asked, because its last failure may have been a wrong
// password.
const WithheldDetail = "not asked again after a failure, because wrong passwords may lock the account"

// Proofs outlive the daemons. As an action, the daemon saves them on disk; as an event, they are what was saved.
type Proofs []api.Proof

// Proved is the event of a proof that this node has made. The core fills in By, Time and Since.
type Proved struct{ Proof api.Proof }

func (Proved) event()  {}
func (Proofs) event()  {}
func (Proofs) action() {}

// Fingerprint returns a checksum of all that cluster.conf says about fencing a node. A secret counts with
// the 16 bits of Login.PasswordID. What a password script prints does not count.
func Fingerprint(c *config.Config, n *config.Node) uint64 {
	text := fmt.Appendf(nil, "%q %q", c.Name, n.Name)
	for _, m := range n.Methods {
		text = fmt.Appendf(text, " method %q", m.Name)
		for _, d := range m.Devices {
			text = fmt.Appendf(text, " device %q", d.Name)
			args := d.Args
			if fd := c.FenceDevice(d.Name); fd != nil {
				text, args = fmt.Appendf(text, " %q", fd.Agent), slices.Concat(args, fd.Args)
			}
			for _, a := range args {
				if a.Secret() || a.Name == "all_systems" { // Release 0.1.0 takes that option for a secret.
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
	if i := slices.IndexFunc(all, func(p api.Proof) bool { return p.Node == id }); i >= 0 {
		return &all[i]
	}
	return nil
}

// put keeps a proof unless a later one of its node is known.
func (all *Proofs) put(p api.Proof) {
	if !all.lacks(p) {
		return
	}
	*all = append(slices.DeleteFunc(*all, func(o api.Proof) bool { return o.Node == p.Node }), p)
	*all = (*all)[max(0, len(*all)-maxProofs):]
}

func (all Proofs) lacks(p api.Proof) bool {
	old := all.find(p.Node)
	return old == nil || p.Time.After(old.Time)
}

// applyProof takes a new proof, or one that an earlier daemon has saved.
func (s *state) applyProof(cmd command) {
	if cmd.fromDisk {
		s.proofs.put(cmd.proof)
		return
	}
	p, old := cmd.proof, s.proofs.find(cmd.proof.Node)
	switch {
	case s.victim(p.Node) != nil && !p.Authoritative:
		return // The node has failed meanwhile, so "off" was not a wrong answer.
	case old != nil && old.Sum == p.Sum && !p.Works() && p.Failure() == nil:
		return // The proof says nothing.
	case old != nil:
		p.Time = later(p.Time, old.Time.Add(1))
		if old.Sum == p.Sum {
			inheritFailures(&p, *old)
		}
	}
	s.proofs.put(p)
}

// inheritFailures keeps the failures of the proof before that this one does not disprove.
func inheritFailures(p *api.Proof, old api.Proof) {
	p.Answers = slices.Clone(p.Answers)
	for i, a := range p.Answers {
		for _, o := range old.Answers {
			unasked := a.Outcome == api.OutcomeUnknown || a.Detail == WithheldDetail
			if o.Method == a.Method && o.Device == a.Device &&
				(o.Failed() && unasked || o.Outcome == api.OutcomeDenied && !p.Authoritative) {
				p.Answers[i] = o
			}
		}
	}
	if (p.Failure() == nil) == (old.Failure() == nil) {
		p.Since = old.Since
	}
}

// proofState is this node's part in proving that fencing works.
type proofState struct {
	saved    Proofs                          // These are on this node's disk.
	attempts map[cluster.NodeID]proofAttempt // The key is the node that was asked about.
}

// proofAttempt is the last time that this node asked about another.
type proofAttempt struct {
	inputs proofInputs
	at     time.Time
	// failures counts the attempts in a row that have failed. One that has no result yet counts too.
	failures int
}

// proofInputs holds everything that calls for a new proof when it changes.
type proofInputs struct {
	sum      uint64
	instance uint32 // It names the node's daemon.
	refusals int
}

func (c *Core) proofInputsOf(n Node) proofInputs {
	x := proofInputs{sum: n.Fingerprint, refusals: len(c.state.refusals)}
	if m := c.state.member(n.ID); m != nil {
		x.instance = m.instance
	}
	return x
}

// proverOf returns the node that would be the master if a member failed, or 0. In a cluster of one node, that node
// proves itself.
func (c *Core) proverOf(id cluster.NodeID) cluster.NodeID {
	for _, m := range c.state.members {
		if m.established && (m.node != id || len(c.cfg.Nodes) == 1) {
			return m.node
		}
	}
	return 0
}

// MayProve reports whether this node may ask devices now: nobody is to be fenced, is reported as failed, or is
// moving.
func (c *Core) MayProve() bool {
	return c.cfg.Prove && c.CheckProof() == nil && c.localMember() != nil && len(c.state.victims) == 0 &&
		!slices.ContainsFunc(c.early.suspects, func(s *suspect) bool { return s.voter != "" || s.stalled }) &&
		len(c.moving) == 0
}

// NextProof returns the node that this one is to prove next, and when. The node is 0 if there is none.
func (c *Core) NextProof() (next cluster.NodeID, due time.Time) {
	for _, n := range c.cfg.Nodes {
		if !n.HasMethods || c.state.member(n.ID) == nil || c.proverOf(n.ID) != c.self.Node {
			continue
		}
		t := c.proving.attempts[n.ID]
		at := t.at.Add(proveEvery)
		switch {
		case t.inputs != c.proofInputsOf(n) || t.at.After(c.now):
			return n.ID, time.Time{}
		case t.failures > 0:
			at = t.at.Add(min(reproveFirst<<min(t.failures-1, 16), reproveMax))
		}
		if next == 0 || at.Before(due) {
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

func (c *Core) beginProof(id cluster.NodeID) {
	t := proofAttempt{c.proofInputsOf(c.configuredNode(id)), c.now, 1}
	if old := c.proving.attempts[id]; old.inputs == t.inputs {
		t.failures += old.failures
	}
	c.proving.attempts[id] = t
}

// configuredNode returns a node of the configuration, or the zero Node.
func (c *Core) configuredNode(id cluster.NodeID) Node {
	if i := slices.IndexFunc(c.cfg.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return c.cfg.Nodes[i]
	}
	return Node{}
}

// CheckProof returns why the event Proved would be ignored now, or nil.
func (c *Core) CheckProof() error {
	if !c.ready() {
		return errors.New("this node does not know the fence domain: see fence_tool ls")
	}
	return nil
}

// ProofInFlight reports whether a Proof of this node is on its way to all nodes.
func (c *Core) ProofInFlight() bool { return c.sent.proofs > 0 }

func (c *Core) sendProof(p api.Proof) {
	if c.CheckProof() != nil || len(p.Answers) == 0 {
		return
	}
	p.By, p.Time, p.Since, p.Answers = c.self.Node, c.now, c.now, p.Answers[:min(len(p.Answers), maxAnswers)]
	old := c.state.proofs.find(p.Node)
	if c.isSelfProof(p) && p.Failure() == nil && old != nil && old.Sum == p.Sum && old.Failure() == nil {
		return // It must not replace another node's proof.
	}
	c.sent.proofs++
	c.send(command{kind: kindProof, proof: p})
}

// isSelfProof reports whether a node has asked about itself, although another one would fence it.
func (c *Core) isSelfProof(p api.Proof) bool { return p.By == p.Node && len(c.cfg.Nodes) > 1 }

// proofReceived sees a new proof before the state takes it.
func (c *Core) proofReceived(from cluster.Member, p api.Proof) {
	if from == c.self {
		c.sent.proofs = max(c.sent.proofs-1, 0)
	}
	if from != c.self || p.Authoritative {
		// The node that would fence has the last word, and fence_node may have hit another machine.
		delete(c.proving.attempts, p.Node)
		return
	}
	n, failure, t := c.configuredNode(p.Node), p.Failure(), c.proving.attempts[p.Node]
	t.at, t.failures = c.now, max(t.failures, 1)
	if p.Sum == n.Fingerprint && c.state.victim(p.Node) == nil {
		t.inputs = c.proofInputsOf(n)
		if failure == nil {
			t.failures = 0
		}
	}
	c.proving.attempts[p.Node] = t
	old := c.state.proofs.find(p.Node)
	if old != nil && old.Sum == p.Sum && (old.Failure() == nil) == (failure == nil) {
		return // The log says so already.
	}
	switch {
	case failure != nil:
		c.log(slog.LevelWarn, "fence device %s does not work for %s: %s",
			failure.Device, c.nodeName(p.Node), failure.Detail)
	case p.Works():
		c.log(slog.LevelInfo, "the fence devices answer for %s", c.nodeName(p.Node))
	}
}

// shareProofs saves the proofs that are newer than this node's, and offers those that are newer than the others'.
func (c *Core) shareProofs() {
	changed := false
	for _, p := range c.state.proofs {
		if c.proving.saved.lacks(p) {
			c.proving.saved.put(p)
			changed = true
		}
	}
	if changed {
		c.actions = append(c.actions, slices.Clone(c.proving.saved))
	}
	if c.sent.savedProofs {
		return
	}
	c.sent.savedProofs = true
	for _, p := range c.proving.saved {
		if c.state.proofs.lacks(p) && c.configuredNode(p.Node).HasMethods && len(p.Answers) <= maxAnswers {
			c.send(command{kind: kindProof, fromDisk: true, proof: p})
		}
	}
}

// ProofStatuses says for each node of the configuration how far its fencing is proven.
func (c *Core) ProofStatuses(now time.Time) (all []api.ProofStatus) {
	for _, n := range c.cfg.Nodes {
		s := api.ProofStatus{Name: n.Name, HasMethods: n.HasMethods, Member: c.state.member(n.ID) != nil,
			ZVM: n.ZVM, HostProofs: n.HostProofs, Postponed: n.Postponed, Hypervisor: string(n.Hypervisor),
			Hosts: n.Hosts}
		switch err := c.CheckProof(); {
		case err != nil:
			s.WaitReason = err.Error()
		case !c.cfg.Prove:
			s.WaitReason = `cluster.conf has fence_proof="0"`
		case len(c.state.victims) > 0:
			s.WaitReason = "a node is to be fenced first"
		case len(c.moving) > 0:
			s.WaitReason = c.nodeName(c.moving[0].node) + " is moving to another host"
		case c.proverOf(n.ID) == 0:
			s.WaitReason = "no other node is in the fence domain"
		}
		if p := c.state.proofs.find(n.ID); p != nil {
			s.Proof = new(*p)
			s.By = c.nodeName(p.By)
			s.ConfigChanged = p.Sum != n.Fingerprint
			s.Expired = now.Sub(p.Time) > api.ProofMaxAge
			s.SelfChecked = c.isSelfProof(*p)
		}
		all = append(all, s)
	}
	return all
}
