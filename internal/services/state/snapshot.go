package state

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/wire"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// Snapshot writes the state. Equal states give equal bytes.
func (s *State) Snapshot() []byte { return s.write(true) }

// write writes the state, with or without what is there for people only: releases
// may word it differently.
func (s *State) write(words bool) []byte {
	w := &writer{wire.NewWriter([]byte{'R', 'S', s.Version}, maxName)}
	w.Version = s.Version
	w.policy(s.Policy)
	w.Bool(s.Locked)
	w.U64(s.Ring)
	w.U64(s.lastStart)
	w.I64(s.beganAt)
	if words {
		w.U64(s.LastDecision)
	}
	w.Count(len(s.Nodes))
	for _, n := range s.Nodes {
		w.Node(n.ID)
		w.Text(n.Name)
		w.U32(n.Instance)
		w.U32(n.JoinSerial)
		var bits uint8
		for i, b := range []bool{n.Member, n.Joined, n.Quorate, n.Leaving, n.ServicesKnown, n.Safe,
			n.Standby && w.Version >= 2, n.Leases && w.Version >= LeaseVersion} {
			if b {
				bits |= 1 << i
			}
		}
		w.U8(bits)
		w.U64(n.GoneRing)
		w.U8(uint8(n.GoneReason))
		w.U64(n.ConfigVersion)
		w.U64(n.ConfigSum)
	}
	w.Count(len(s.Records))
	for _, r := range s.OrderedRecords() {
		w.record(r, words)
	}
	if w.Version >= 2 {
		w.I64(s.DisarmedUntil)
	}
	if w.Version >= ChoiceVersion {
		w.settings(s.Settings)
		w.Bool(s.Unrecorded)
	}
	if !words {
		return w.Bytes()
	}
	if w.Version >= 2 {
		w.Text(s.DisarmedBy)
	}
	h := s.RecentDecisions()
	w.Count(len(h))
	for i := range h {
		w.decision(&h[i])
	}
	return w.Bytes()
}

func (w *writer) member(m cluster.Member) {
	w.Node(m.Node)
	w.U32(m.Instance)
}

func (r *Reader) member() cluster.Member { return cluster.Member{Node: r.Node(), Instance: r.U32()} }

func (w *writer) record(r *Record, words bool) {
	w.Text(r.Name)
	w.U8(uint8(r.State))
	w.Node(r.Owner)
	w.Node(r.LastOwner)
	w.U32(r.Restarts)
	w.I64(r.Transition)
	w.U32(uint32(r.Flags))
	w.U32(r.OwnerInstance)
	w.U64(r.Epoch)
	w.U8(uint8(r.Task))
	w.U8(uint8(r.AfterStop))
	if words {
		w.Text(r.taskCause)
	}
	w.Node(r.Target)
	w.Node(r.origin)
	var bits uint8
	for i, b := range []bool{r.backAtOrigin, r.RetriesFailedStop, r.Removed, r.LocationKnown, r.displacing, r.probed} {
		if b {
			bits |= 1 << i
		}
	}
	w.U8(bits)
	w.nodes(r.Tried)
	w.member(r.requester)
	w.U64(r.requestID)
	w.U16(uint16(r.requestKind))
	w.Node(r.StopFailedOn)
	w.I64(r.RetryAt)
	w.U64(r.startSerial)
	w.Count(len(r.restartTimes))
	for _, t := range r.restartTimes {
		w.I64(t)
	}
	w.nodes(r.PendingProbes)
	w.Node(r.startAfterProbes)
	w.Count(len(r.Queue))
	for _, q := range r.Queue {
		w.member(q.From)
		w.request(q.RequestMsg)
	}
	if words && w.Version >= 2 {
		w.Text(r.FailureReason)
	}
	if w.Version >= HeirVersion {
		w.Node(r.Heir)
		w.Node(r.AppointedBy)
		w.Bool(r.Revoked)
	}
}

func (r *Reader) record() *Record {
	x := &Record{Service: Service{Name: r.Text(), State: api.ServiceState(r.U8()), Owner: r.Node(),
		LastOwner:  r.Node(),
		Restarts:   r.U32(),
		Transition: r.I64(), Flags: api.ServiceFlags(r.U32())}, OwnerInstance: r.U32(), Epoch: r.U64(), Task: Task(r.U8()),
		AfterStop: afterStop(r.U8()),
		taskCause: r.Text(), Target: r.Node(), origin: r.Node()}
	bits := r.U8()
	for i, b := range []*bool{&x.backAtOrigin, &x.RetriesFailedStop, &x.Removed, &x.LocationKnown, &x.displacing, &x.probed} {
		*b = bits&(1<<i) != 0
	}
	x.Tried, x.requester, x.requestID, x.requestKind = r.nodes(), r.member(), r.U64(), Kind(r.U16())
	x.StopFailedOn, x.RetryAt, x.startSerial = r.Node(), r.I64(), r.U64()
	for range r.Count(maxServices, 8) {
		x.restartTimes = append(x.restartTimes, r.I64())
	}
	x.PendingProbes, x.startAfterProbes = r.nodes(), r.Node()
	for range r.Count(maxQueue, 25) {
		x.Queue = append(x.Queue, queued{r.member(), r.request()})
	}
	if r.Version >= 2 {
		x.FailureReason = r.Text()
	}
	if r.Version >= HeirVersion {
		x.Appointment = Appointment{r.Node(), r.Node(), r.Bool()}
	}
	if x.Name == "" || x.State < api.ServiceStopped || x.State > api.ServiceMigrating || x.Task >= taskCount ||
		x.AfterStop >= afterStopCount {
		r.Fail("service %q, state %d", x.Name, x.State)
	}
	return x
}

func (w *writer) decision(d *Decision) {
	w.U64(d.Serial)
	w.I64(d.At)
	w.Text(d.Service)
	w.Text(d.Cause)
	w.U8(uint8(d.From))
	w.U8(uint8(d.To))
	w.Node(d.Node)
	w.Text(d.Why)
	w.Count(len(d.Candidates))
	for _, c := range d.Candidates {
		w.Node(c.Node)
		w.U8(uint8(c.Score))
		w.U16(uint16(min(c.Running, 0xffff)))
		w.U8(uint8(c.Verdict))
	}
}

func (r *Reader) decision() Decision {
	d := Decision{
		Serial: r.U64(), At: r.I64(), Service: r.Text(), Cause: r.Text(), From: api.ServiceState(r.U8()),
		To:   api.ServiceState(r.U8()),
		Node: r.Node(), Why: r.Text(),
	}
	for range r.Count(maxNodes, 8) {
		d.Candidates = append(d.Candidates,
			scheduler.Candidate{
				Node: r.Node(), Score: int(r.U8()), Running: int(r.U16()), Verdict: scheduler.Verdict(r.U8()),
			})
	}
	return d
}

// Restore reads a state. What is invalid gives an error and no state.
func Restore(b []byte) (*State, error) {
	if len(b) < 3 || b[0] != 'R' || b[1] != 'S' {
		return nil, fmt.Errorf("a state of %d bytes: %w", len(b), ErrMessage)
	}
	if b[2] < Oldest || b[2] > Version {
		return nil, fmt.Errorf("%w: it is of version %d, this one speaks %d to %d", ErrVersion, b[2], Oldest, Version)
	}
	r := newReader(b[2], b[3:])
	s := New()
	s.Version = b[2]
	s.SetPolicy(r.policy())
	s.Locked, s.Ring, s.lastStart, s.beganAt, s.LastDecision = r.Bool(), r.U64(), r.U64(), r.I64(), r.U64()
	for range r.Count(maxNodes, 39) {
		n := &Node{ID: r.Node(), Name: r.Text(), Instance: r.U32(), JoinSerial: r.U32()}
		bits := r.U8()
		for i, b := range []*bool{&n.Member, &n.Joined, &n.Quorate, &n.Leaving, &n.ServicesKnown, &n.Safe,
			&n.Standby, &n.Leases} {
			*b = bits&(1<<i) != 0
		}
		n.GoneRing, n.GoneReason, n.ConfigVersion, n.ConfigSum = r.U64(), cluster.Reason(r.U8()), r.U64(), r.U64()
		if n.ID == 0 || s.Node(n.ID) != nil {
			r.Fail("node %d", n.ID)
		}
		s.Nodes = append(s.Nodes, n)
	}
	slices.SortFunc(s.Nodes, func(a, b *Node) int { return int(int64(a.ID) - int64(b.ID)) })
	for range r.Count(maxServices, 102) {
		x := r.record()
		if s.Records[x.Name] != nil {
			r.Fail("service %q twice", x.Name)
		}
		s.Records[x.Name] = x
	}
	if r.Version >= 2 {
		s.DisarmedUntil = r.I64()
	}
	s.Unrecorded = true
	if r.Version >= ChoiceVersion {
		s.Settings, s.Unrecorded, s.SettingsChanged = r.settings(), r.Bool(), true
	}
	if r.Version >= 2 {
		s.DisarmedBy = r.Text()
	}
	for range r.Count(MaxHistory, 36) {
		s.History = append(s.History, r.decision())
	}
	return s, r.End()
}

// Checksum is a checksum of what decides, without words.
func (s *State) Checksum() uint64 {
	h := fnv.New64a()
	h.Write(s.write(false))
	return h.Sum64()
}
