package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// corosync orders no messages from the failure of a node until its next membership.
// To use that time, the owner of a service names an heir beforehand. This file is the
// replicated part, takeover.go is what nodes do, and docs/adr/0045 says why it is safe.

// heirVersion is the first version of the protocol that has heirs.
const heirVersion = 3

// will says who may start a service without asking when its owner is proven off.
type will struct {
	// Heir is 0 for none. Until it is 0 again, the service may be running there.
	Heir cluster.NodeID
	// Testator is the node that named it, or 0 if that node may have booted since.
	Testator cluster.NodeID
	// Revoked asks the heir to resign.
	Revoked bool
}

// inheritable reports whether the heir may still use its right. If not, it resigns.
func (r *record) inheritable() bool {
	return r.Heir != 0 && !r.Revoked && r.Testator == r.Owner && r.State == api.ServiceStarted
}

// waitsForHeir reports whether the owner must put off its task until the heir has
// resigned. The testator may restart the service: while it lives, the heir does
// nothing. A relocation waits before its stop, so that the wait causes no outage.
func (r *record) waitsForHeir() bool {
	switch {
	case r.Heir == 0 || r.Heir == r.Owner:
		return false
	case r.Task == taskStart:
		return r.Owner != r.Testator
	}
	return r.Task == taskStop && r.State == api.ServiceStopping && r.Then == thenRelocate
}

// heirOp is what an heirMsg says about a service.
type heirOp uint8

const (
	opAppoint heirOp = iota // the owner names an heir
	opRevoke                // the owner wants another heir, or none
	opResign                // the heir does not run the service and will not start it
	opClaim                 // the heir has begun to start the service
	opDismiss               // the testator says that the lease of the heir has run out
	opLast
)

type heirItem struct {
	op      heirOp
	service string
	heir    cluster.NodeID // of opAppoint and opDismiss
}

// heirMsg is the body of cmdHeir.
type heirMsg []heirItem

func (m heirMsg) encode(s stamp) []byte {
	w := newWriter(cmdHeir, s)
	w.Count(len(m))
	for _, x := range m {
		w.U8(uint8(x.op))
		w.Text(x.service)
		w.Node(x.heir)
	}
	return w.Bytes()
}

func decodeHeir(r *reader) (m heirMsg, err error) {
	for range r.Count(maxServices, 7) {
		x := heirItem{heirOp(r.U8()), r.Text(), r.Node()}
		if x.op >= opLast {
			r.Fail("operation %d of an heir", x.op)
		}
		m = append(m, x)
	}
	return m, r.End()
}

func (s *state) applyHeir(m heirMsg) {
	for _, x := range m {
		switch r := s.records[x.service]; {
		case r == nil || s.version < heirVersion:
		case x.op <= opRevoke:
			s.changeWill(r, x)
		case x.op == opDismiss:
			s.applyDismissal(r, x.heir)
		case r.Heir != s.from.Node:
		case x.op == opResign:
			r.will = will{}
		default:
			s.applyClaim(r)
		}
	}
	s.releaseGoneHeirs()
}

// changeWill takes an owner's word. An appointment does not depend on whether the heir
// is still there: a node that was just cut off may have received it.
func (s *state) changeWill(r *record, x heirItem) {
	switch {
	case r.Owner != s.from.Node || r.Instance != s.from.Instance:
	case x.op == opRevoke:
		r.Revoked = r.Heir != 0
	case r.Heir == 0 && s.node(x.heir) != nil:
		r.will = will{Heir: x.heir, Testator: r.Owner}
	}
}

// applyClaim makes the heir the owner. Whoever was told to start the service
// meanwhile has not begun, because of waitsForHeir. If the service is no longer
// wanted, the heir stops it and resigns.
func (s *state) applyClaim(r *record) {
	n := s.sender()
	unwanted := r.State == api.ServiceDisabled || r.State == api.ServiceFailed ||
		r.Task == taskStop && r.Then <= thenDisabled
	if unwanted || !n.alive() || s.crowded(r, n.ID) {
		r.Revoked = true
		return
	}
	s.cause = "its owner was proven off before the token timeout"
	s.decide(
		Decision{Service: r.Name, From: r.State, To: api.ServiceStarting, Node: n.ID, Why: n.Name + " was its heir"})
	s.endTask(r)
	s.set(r, func() {
		if r.Testator != 0 {
			r.LastOwner = r.Testator
		}
		r.State, r.Owner, r.Restarts = api.ServiceStarting, n.ID, 0
		r.Flags &^= api.FlagPartial
	})
	r.will, r.Instance, r.Known, r.RetryAt = will{}, n.Instance, true, 0
	s.give(r, taskStart)
}

// crowded reports whether the rules for exclusive services keep r from a node.
func (s *state) crowded(r *record, id cluster.NodeID) bool {
	return s.policy.anyExclusive() && slices.ContainsFunc(s.ordered(), func(o *record) bool {
		return o != r && o.Owner == id && s.pol(r).Exclusive+s.pol(o).Exclusive > 0
	})
}

func (p *policy) anyExclusive() bool {
	for i := range p.Services {
		if p.Services[i].Exclusive > 0 {
			return true
		}
	}
	return false
}

// releaseGoneHeirs ends the wills whose heir cannot resign and does not run the
// service: it is off, or its rgmanager ended and the testator still speaks.
func (s *state) releaseGoneHeirs() {
	witness := s.sender()
	for _, n := range s.nodes {
		if n.Member || !n.Safe && n.Gone == cluster.Failed {
			continue
		}
		for _, r := range s.ordered() {
			if r.Heir == n.ID && (n.Safe || witness.alive() && witness.ID == r.Testator) {
				r.will, s.redundant = will{}, false
			}
		}
	}
}

// releaseHeir ends all wills that name a node.
func (s *state) releaseHeir(id cluster.NodeID) {
	for _, r := range s.ordered() {
		if r.Heir == id {
			r.will = will{}
		}
	}
}

// heirLeft ends the wills of an heir that left the group in order. Its claim would have
// come before; one that was refused has revoked the will, and the service may still run.
func (s *state) heirLeft(id cluster.NodeID) {
	for _, r := range s.ordered() {
		if r.Heir == id && !r.Revoked {
			r.will = will{}
		}
	}
}

// isHeir reports whether any will names a node.
func (s *state) isHeir(id cluster.NodeID) bool {
	return slices.ContainsFunc(s.ordered(), func(r *record) bool { return r.Heir == id })
}

// rejoined revokes a will that was made by or for a node that joins again. The node stays
// the testator only if it has had power all along.
func (w *will) rejoined(id cluster.NodeID, stayedOn bool) {
	w.Revoked = w.Revoked || w.Heir == id || w.Testator == id
	if w.Testator == id && !stayedOn {
		w.Testator = 0
	}
}

// mayHaveHeir reports whether the next node of a service can be chosen in advance. A
// guest must be looked for on all nodes first, and event scripts may choose otherwise.
func (s *state) mayHaveHeir(r *record) bool {
	return !r.Removed && !s.frozen(r) && !s.locked && !s.pol(r).Migratory &&
		!(s.policy.Central && len(s.policy.Triggers) > 0)
}

// chooseHeir returns the node that would get a service. s lacks its owner. The
// present heir stays unless another node has a better score.
func (s *state) chooseHeir(r *record, l *load) cluster.NodeID {
	best, all := s.candidates(&record{Service: Service{Name: r.Name, State: api.ServiceStopped}}, l)
	if best == 0 {
		return 0
	}
	if slices.ContainsFunc(all, func(c scheduler.Candidate) bool {
		return c.Node == r.Heir && c.Verdict == scheduler.BusierNode
	}) {
		best = r.Heir
	}
	l.running[best]++
	if s.pol(r).Exclusive > 0 {
		l.exclusive[best]++
	}
	return best
}
