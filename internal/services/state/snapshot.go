package state

import (
	"hash/fnv"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/wire"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// Snapshot returns the replicated part of the state: 'R' @0, 'S' @1, uint8 version @2, then the fields. Equal states
// give equal bytes.
func (s *State) Snapshot() []byte { return s.write(true) }

// write returns the snapshot, with or without the texts for people. Releases may word those differently.
func (s *State) write(withTexts bool) []byte {
	w := &writer{wire.NewWriter([]byte{'R', 'S', s.Version}, maxName)}
	w.Version = s.Version
	w.policy(s.Policy)
	w.Bool(s.Locked)
	w.U64(s.Ring)
	w.U64(s.lifecycle.startCount)
	w.I64(s.membership.beganAt)
	if withTexts {
		w.U64(s.LastDecision)
	}
	w.Count(len(s.Nodes))
	for _, n := range s.Nodes {
		w.Node(n.ID)
		w.Text(n.Name)
		w.U32(n.Instance)
		w.U32(n.JoinSerial)
		w.bits(n.Member, n.Joined, n.Quorate, n.Leaving, n.ServicesKnown, n.Safe, n.Standby)
		w.U64(n.GoneRing)
		w.U8(uint8(n.GoneReason))
		w.U64(n.ConfigVersion)
		w.U64(n.ConfigSum)
		if w.Version >= RolesVersion {
			w.U64(n.boot)
			w.readiness(n.Readiness)
		}
	}
	w.Count(len(s.Records))
	for _, r := range s.OrderedRecords() {
		w.record(r, withTexts)
	}
	w.I64(s.DisarmedUntil)
	w.settings(s.Settings)
	if w.Version >= RolesVersion {
		w.settings(s.Attributes.transient)
		w.dampenings(s.Attributes.dampenings)
	}
	if !withTexts {
		return w.Bytes()
	}
	w.Text(s.DisarmedBy)
	h := s.RecentDecisions()
	w.Count(len(h))
	for i := range h {
		w.decision(&h[i])
	}
	return w.Bytes()
}

func (w *writer) record(r *Record, withTexts bool) {
	w.Text(r.Name)
	w.U8(uint8(r.State))
	w.Node(r.Owner)
	w.Node(r.LastOwner)
	w.U32(r.Restarts)
	w.I64(r.StateChangedAt)
	w.U32(uint32(r.Flags))
	w.U32(r.OwnerInstance)
	w.U64(r.Epoch)
	w.U8(uint8(r.Task))
	w.U8(uint8(r.AfterStop))
	if withTexts {
		w.Text(r.taskCause)
	}
	w.Node(r.Target)
	w.Node(r.origin)
	w.bits(r.backAtOrigin, r.retriesFailedStop, r.Removed, r.LocationKnown, r.displacing, r.probed)
	w.nodes(r.Tried)
	w.requester(r.serving.from)
	w.optionalRequest(r.serving.request)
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
		w.requester(q.from)
		q.request.write(w)
	}
	if withTexts {
		w.Text(r.FailureReason)
	}
	w.Node(r.Heir)
	w.Node(r.AppointedBy)
	w.Bool(r.Revoked)
	if w.Version >= RolesVersion {
		w.I64(r.MoveAt)
		w.Node(r.pendingFailback)
		w.Node(r.forced)
		w.bits(r.stoppedByHand, r.rescored)
		w.U8(uint8(r.sync))
		w.I64(r.syncCounter)
		w.followers(r.Followers)
		w.texts(r.Lagging)
		w.Node(r.confirmed)
		w.Node(r.continuous)
		w.Node(r.lentTo)
		w.positionReport(r.Data)
		w.health(r.Health)
		w.U64(r.stalls)
		w.U64(r.writtenIn)
		w.failures(r)
		w.refreshState(&r.Refresh, withTexts)
		w.Bool(r.Finishing)
	}
	if w.Version >= TestVersion {
		w.U32(r.failedAttempts)
	}
}

func (w *writer) requester(from requester) {
	w.member(from.Member)
	w.U64(from.id)
}

func (r *reader) requester() requester { return requester{r.member(), r.U64()} }

func (r *reader) record() *Record {
	x := &Record{Service: Service{
		Name: r.Text(), State: api.ServiceState(r.U8()), Owner: r.Node(), LastOwner: r.Node(), Restarts: r.U32(),
		StateChangedAt: r.I64(), Flags: api.ServiceFlags(r.U32()),
	}}
	x.OwnerInstance, x.Epoch, x.Task, x.AfterStop = r.U32(), r.U64(), Task(r.U8()), AfterStop(r.U8())
	x.taskCause, x.Target, x.origin = r.Text(), r.Node(), r.Node()
	r.bits(&x.backAtOrigin, &x.retriesFailedStop, &x.Removed, &x.LocationKnown, &x.displacing, &x.probed)
	x.Tried, x.serving.from = r.nodes(), r.requester()
	x.serving.request, _ = r.optionalRequest().(ServiceRequest) // nil if there is none
	x.StopFailedOn, x.RetryAt, x.startSerial = r.Node(), r.I64(), r.U64()
	for range r.Count(maxServices, 8) {
		x.restartTimes = append(x.restartTimes, r.I64())
	}
	x.PendingProbes, x.startAfterProbes = r.nodes(), r.Node()
	for range r.Count(maxQueue, 19) {
		x.Queue = append(x.Queue, pendingRequest{r.requester(), readRequest[ServiceRequest](r)})
	}
	x.FailureReason = r.Text()
	x.Appointment = Appointment{r.Node(), r.Node(), r.Bool()}
	if r.Version >= RolesVersion {
		x.MoveAt, x.pendingFailback, x.forced = r.I64(), r.Node(), r.Node()
		r.bits(&x.stoppedByHand, &x.rescored)
		x.sync, x.syncCounter, x.Followers, x.Lagging = SyncState(r.U8()), r.I64(), r.followers(), r.texts()
		x.confirmed, x.continuous, x.lentTo = r.Node(), r.Node(), r.Node()
		x.Data, x.Health, x.stalls, x.writtenIn = r.positionReport(), r.health(), r.U64(), r.U64()
		r.failures(x)
		x.Refresh, x.Finishing = r.refreshState(), r.Bool()
	}
	if r.Version >= TestVersion {
		x.failedAttempts = r.U32()
	}
	if x.Name == "" || x.State < api.ServiceStopped || x.State > api.ServiceMigrating || x.Task >= taskCount ||
		x.AfterStop >= afterStopCount || x.sync >= syncStateCount {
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
	if w.Version >= RolesVersion {
		w.texts(d.Conditions)
	}
}

func (r *reader) decision() Decision {
	d := Decision{
		Serial: r.U64(), At: r.I64(), Service: r.Text(), Cause: r.Text(), From: api.ServiceState(r.U8()),
		To:   api.ServiceState(r.U8()),
		Node: r.Node(), Why: r.Text(),
	}
	for range r.Count(maxNodes, 8) {
		d.Candidates = append(d.Candidates,
			scheduler.Candidate{
				Node: r.Node(), Score: int32(r.U8()), Running: int32(r.U16()), Verdict: scheduler.Verdict(r.U8()),
			})
	}
	if r.Version >= RolesVersion {
		d.Conditions = r.texts()
	}
	return d
}

// Restore reads a snapshot. newest is as in New. Errors wrap ErrVersion or ErrMessage.
func Restore(b []byte, newest uint8) (*State, error) {
	r, err := newReader(b, "RS", newest)
	if err != nil {
		return nil, err
	}
	s := New(newest)
	s.Version = r.Version
	s.setPolicy(r.policy())
	s.Locked, s.Ring, s.lifecycle.startCount, s.membership.beganAt, s.LastDecision = r.Bool(), r.U64(), r.U64(),
		r.I64(), r.U64()
	for range r.Count(maxNodes, 39) {
		n := &Node{ID: r.Node(), Name: r.Text(), Instance: r.U32(), JoinSerial: r.U32()}
		r.bits(&n.Member, &n.Joined, &n.Quorate, &n.Leaving, &n.ServicesKnown, &n.Safe, &n.Standby)
		n.GoneRing, n.GoneReason, n.ConfigVersion, n.ConfigSum = r.U64(), cluster.Reason(r.U8()), r.U64(), r.U64()
		if r.Version >= RolesVersion {
			n.boot = r.U64()
			n.Readiness = r.readiness()
		}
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
	s.DisarmedUntil = r.I64()
	s.Settings = r.settings()
	if r.Version >= RolesVersion {
		s.Attributes.transient, s.Attributes.dampenings = r.settings(), r.dampenings()
	}
	s.DisarmedBy = r.Text()
	for range r.Count(MaxHistory, 36) {
		s.history = append(s.history, r.decision())
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	return s, nil
}

// Checksum returns a sum of all that decisions depend on. It is the same on all members.
func (s *State) Checksum() uint64 {
	h := fnv.New64a()
	h.Write(s.write(false))
	return h.Sum64()
}
