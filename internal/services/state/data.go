package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
)

// A promotion needs the record and the data (docs/adr/0106). pair.go has the record. This file has what the copies
// hold, and compares the two.

// maxAbandoned is how many timelines a Pair remembers. Ours: a copy that has missed more failovers needs a rebuild.
const maxAbandoned = 16

// Holding is what the node of a copy has read from its data while there is no primary.
type Holding struct {
	// Read says that the node has answered. Position is nil if it has not, or could not read the data in time.
	Read     bool
	Position *resource.Position
}

// Equal reports whether two answers are the same.
func (h Holding) Equal(other Holding) bool {
	if h.Position == nil || other.Position == nil {
		return h == other
	}
	return h.Position.Equal(*other.Position)
}

// HoldingMsg sets Record.Holding of the sender's copy of a service.
type HoldingMsg struct {
	Service string
	Holding
}

// LastKnown returns a position that the primary of a service with copies has reached, together with its synchronous
// standby. It is a few seconds old, and empty if there is none.
func (t Settings) LastKnown(service string) resource.Position {
	p, _ := resource.ParsePosition(t.Get(SettingPosition, service).Value) // a damaged one proves nothing
	return p
}

// setLastKnown records a position, or with the zero value that none is known.
func (s *State) setLastKnown(service string, p resource.Position) {
	old := s.Settings.Get(SettingPosition, service)
	if text := p.Tip().Text(); text != old.Value || p.Empty() {
		s.Settings.Merge(Setting{Name: service, What: SettingPosition, On: !p.Empty(), Value: text,
			MadeAt: max(s.now, old.MadeAt+1)})
		s.out.SettingsChanged = true
	}
}

// Abandoned returns resource.Copy.Abandoned.
func (p Pair) Abandoned() []resource.Timeline {
	all, _ := resource.ParseTimelines(p.abandoned) // a damaged list allows no rewind
	return all
}

// Abandon returns the pair with the timelines on which some positions end added to Abandoned.
func (p Pair) Abandon(ends ...resource.Position) Pair {
	all := p.Abandoned()
	for _, end := range ends {
		if !end.Empty() && !slices.Contains(all, end.Timeline()) {
			all = append(all, end.Timeline())
		}
	}
	p.abandoned = resource.TimelinesText(all[max(0, len(all)-maxAbandoned):])
	return p
}

// copiesOf returns the copies whose synchronous resource a service promotes.
func (s *State) copiesOf(r *Record) []*Record { return s.Members(s.PolicyOf(r).Synchronous()) }

// reachable reports whether a copy can be asked for its data, now or in a moment.
func (s *State) reachable(x *Record) bool {
	return (x.State == api.ServiceStarted || x.State == api.ServiceStarting) && !s.OwnerLost(x)
}

// positionOn returns where the data of a node end, or nil if that is not known.
func (s *State) positionOn(r *Record, node string) *resource.Position {
	x := s.Records[resource.CopyName(s.PolicyOf(r).Synchronous(), node)]
	if x == nil || !s.reachable(x) {
		return nil
	}
	return x.Holding.Position
}

// agrees reports whether a copy is known to have data, and these contain the last known position. p may be nil.
func (s *State) agrees(r *Record, p *resource.Position) bool {
	return p != nil && !p.Empty() && p.Contains(s.Settings.LastKnown(s.PairOf(r).Service))
}

// Unread returns a node whose reachable copy has not said yet what it holds, or "".
func (s *State) Unread(r *Record) string {
	for _, x := range s.copiesOf(r) {
		if s.reachable(x) && !x.Holding.Read {
			return s.NodeName(x.Owner)
		}
	}
	return ""
}

// unseen returns a node that could have been promoted, and whose data are not known, or "".
func (s *State) unseen(r *Record) string {
	for _, x := range s.copiesOf(r) {
		if node := s.NodeName(s.PolicyOf(x).CopyOn); !s.isRemote(r, node) && s.positionOn(r, node) == nil {
			return node
		}
	}
	return ""
}

// ahead returns the positions of the copies that may have acknowledged commits which a copy at own lacks. A copy of
// another database has none, and nothing ever overwrites it.
func (s *State) ahead(r *Record, own resource.Position) (all []resource.Position) {
	abandoned := s.PairOf(r).Abandoned()
	for _, x := range s.copiesOf(r) {
		p := s.positionOn(r, s.NodeName(x.Owner))
		if p != nil && (own.Empty() || p.System == own.System) && !own.Contains(*p) &&
			!slices.Contains(abandoned, p.Timeline()) {
			all = append(all, *p)
		}
	}
	return all
}

// doubtPrimary returns why the primary of the pair must not be promoted again now, or the zero value.
func (s *State) doubtPrimary(r *Record, id cluster.NodeID) api.Wait {
	pair := s.PairOf(r)
	own := s.positionOn(r, pair.Primary)
	confirmed := r.confirmed == id && r.lentTo == 0
	unchanged := confirmed && r.continuous == id
	switch unread := s.Unread(r); {
	case r.forced == id:
		return api.Wait{}
	case own != nil && (!s.agrees(r, own) || s.ahead(r, *own) != nil):
		return s.disagreement(r)
	case unchanged:
		return api.Wait{}
	case unread != "":
		return api.Wait{For: api.WaitForAgent, On: unread,
			Text: "waits until " + unread + " has read where its data end"}
	case own == nil:
		return waitForCopy(pair.Primary, "which was promoted last and may alone have the newest data")
	case confirmed:
		return api.Wait{}
	}
	return s.doubtRecord(r, *own)
}

// doubtRecord returns why a pair that comes from a disk may not be the newest, or the zero value (rule 4). That a node
// knows of no newer one proves nothing, because its record may be lost or old. Its data show whether it was promoted.
func (s *State) doubtRecord(r *Record, own resource.Position) api.Wait {
	pair := s.PairOf(r)
	standby, last := s.positionOn(r, pair.SyncStandby), s.Settings.LastKnown(pair.Service)
	switch {
	case pair.SyncStandby != "" && standby == nil:
		return waitForCopy(pair.SyncStandby, "which was the synchronous standby and may have been promoted since")
	case pair.SyncStandby != "" && !s.agrees(r, standby):
		return s.disagreement(r)
	case own.Timeline() != last.Timeline() && s.unseen(r) != "":
		return waitForCopy(s.unseen(r),
			"which may have been promoted: the record is older than the data on "+pair.Primary)
	}
	return api.Wait{}
}

func waitForCopy(node, why string) api.Wait {
	return api.Wait{For: api.WaitForEligible, On: node, Text: "waits for the copy on " + node + ", " + why}
}

// disagreement says what the record knows, and what each copy holds.
func (s *State) disagreement(r *Record) api.Wait {
	pair := s.PairOf(r)
	record := "the record has " + pair.Primary + " as the last primary"
	if last := s.Settings.LastKnown(pair.Service); !last.Empty() {
		record += ", at " + last.String()
	}
	facts := []string{record}
	for _, x := range s.copiesOf(r) {
		if node := s.NodeName(s.PolicyOf(x).CopyOn); s.positionOn(r, node) != nil {
			facts = append(facts, node+" holds "+s.describe(r, *s.positionOn(r, node)))
		}
	}
	return api.Wait{For: api.WaitForDecision, On: pair.Primary,
		Text: "waits because the data and the record disagree: " + strings.Join(facts, "; ")}
}

// describe returns a position in words that follow "holds".
func (s *State) describe(r *Record, p resource.Position) string {
	last := s.Settings.LastKnown(s.PairOf(r).Service)
	switch {
	case p.Empty():
		return p.String()
	case !last.Empty() && p.System != last.System:
		return fmt.Sprintf("another database (system identifier %s)", p.System)
	}
	return "data up to " + p.String()
}

// complete reports whether a person may have a node promoted without accepting a loss.
func (s *State) complete(r *Record, node string) bool {
	pair, own := s.PairOf(r), s.positionOn(r, node)
	switch {
	case own == nil || s.Unread(r) != "" || s.ahead(r, *own) != nil:
		return false
	case pair.Primary == "":
		return true
	}
	// The real data of the pair may be on a disk that is not mounted, with commits that no other copy has.
	return s.agrees(r, own) && s.unseen(r) == "" &&
		s.agrees(r, s.positionOn(r, cmp.Or(pair.SyncStandby, pair.Primary)))
}

// acceptLoss returns the pair with all timelines abandoned that may have commits which a node lacks.
func (s *State) acceptLoss(r *Record, node string) Pair {
	pair := s.PairOf(r)
	own := *cmp.Or(s.positionOn(r, node), &resource.Position{})
	return pair.Abandon(append(s.ahead(r, own), own, s.Settings.LastKnown(pair.Service))...)
}

// PositionToReach returns what the data of the owner must contain before it is promoted. switchover says that this is
// the end of the old primary's data, and that the service can still go back there.
func (s *State) PositionToReach(r *Record) (p resource.Position, switchover bool) {
	last := s.Settings.LastKnown(s.PairOf(r).Service)
	if r.origin == r.Owner || !s.usable(s.Node(r.origin)) {
		return last, false
	}
	if end := s.positionOn(r, s.NodeName(r.origin)); s.agrees(r, end) {
		return end.Tip(), true
	}
	return last, false
}

// RollbackTo returns the node that may take the pair back from one whose promotion has failed, and whose data end at
// own, or "". That is the old primary, if it holds all of these data. A copy that has left recovery is on a timeline
// that no other copy has.
func (s *State) RollbackTo(r *Record, old Pair, own resource.Position) string {
	p := s.positionOn(r, old.Primary)
	if p == nil || !s.agrees(r, &own) || !p.Contains(own) {
		return ""
	}
	return old.Primary
}

// applyHolding takes a HoldingMsg. The data of a copy that may be following a primary have no end to tell.
func (s *State) applyHolding(m HoldingMsg) {
	x, r := s.sendersCopy(m.Service)
	if x == nil || r.State == api.ServiceStarted {
		return
	}
	s.cause = s.NodeName(x.Owner) + " has read where its data end"
	was := s.PrimaryEligible(r)
	x.Holding = m.Holding
	if !was && s.PrimaryEligible(r) { // any other answer is no reason to repeat a promotion that has just failed
		s.tell(changed, r)
	}
}

// PrimaryEligible reports whether the primary of the pair may be promoted again.
func (s *State) PrimaryEligible(r *Record) bool {
	n := s.NodeNamed(s.PairOf(r).Primary)
	return n != nil && s.hasAllData(r, n.ID)
}

// sendersCopy returns the started copy of a service that the sender of the message runs, and the service that promotes
// it. Both are nil if there is no such copy.
func (s *State) sendersCopy(service string) (x, role *Record) {
	x = s.On(service, s.from.Node)
	if x == nil || x.State != api.ServiceStarted || x.OwnerInstance != s.from.Instance || s.Promoters(service) == nil {
		return nil, nil
	}
	return x, s.Promoters(service)[0]
}

// forgetData forgets the pairs of the services with copies that a new policy adds, before these get their records.
// Such a pair is that of an earlier service with the same name, and anything may have happened to the data since. When
// the cluster starts, the policy comes before the settings of the nodes.
func (s *State) forgetData() {
	for i := range s.Policy.Services {
		if old := s.Settings.Pair(s.Policy.Services[i].CopyOf); old.Primary != "" && s.Members(old.Service) == nil {
			s.mergePair(Pair{Service: old.Service, Counter: old.Counter}.Next(s.now, "", ""))
			s.setLastKnown(old.Service, resource.Position{})
		}
	}
}

// Encode implements Message.
func (m HoldingMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdHolding, s)
	w.Text(m.Service)
	w.holding(m.Holding)
	return w.Bytes()
}

func (w *writer) holding(h Holding) {
	w.bits(h.Read, h.Position != nil)
	if h.Position != nil {
		w.Text(h.Position.Text())
	}
}

func (r *reader) holding() (h Holding) {
	var known bool
	r.bits(&h.Read, &known)
	if known {
		h.Position = new(r.position())
	}
	return h
}

func (r *reader) position() resource.Position {
	text := r.Text()
	p, _ := resource.ParsePosition(text) // the zero value has another text
	if p.Text() != text {
		r.Fail("position %q", text)
	}
	return p
}
