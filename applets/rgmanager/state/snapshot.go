package state

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// snapshot is the form in which the replicated fields of State and its parts travel to a node that joins. The tag
// since:"N" marks a field that is left out below version N of the protocol. Transient has the node attributes that end
// at a boot, and Dampenings the delays of attributes, with the changes that wait for them.
type snapshot struct {
	Policy           *Policy      `cbor:"1,keyasint,omitempty"`
	Nodes            []*Node      `cbor:"2,keyasint,omitempty"`
	Records          []*Record    `cbor:"3,keyasint,omitempty"`
	Locked           bool         `cbor:"4,keyasint,omitempty"`
	MaintenanceUntil int64        `cbor:"5,keyasint,omitempty"`
	MaintenanceBy    string       `cbor:"6,keyasint,omitempty"`
	Settings         Settings     `cbor:"7,keyasint,omitempty"`
	Ring             uint64       `cbor:"8,keyasint,omitempty"`
	LastDecision     uint64       `cbor:"9,keyasint,omitempty"`
	History          []Decision   `cbor:"10,keyasint,omitempty"`
	Transient        Settings     `cbor:"11,keyasint,omitempty"`
	Dampenings       []*dampening `cbor:"12,keyasint,omitempty"`
	// At is the sender's cluster time, in Unix seconds. It is not a part of the state, and only SnapshotAt sets it.
	At int64 `cbor:"95,keyasint,omitempty"`
}

func (s *State) snapshot() *snapshot {
	return &snapshot{
		Policy: s.Policy, Nodes: s.Nodes, Records: s.OrderedRecords(), Locked: s.Locked,
		MaintenanceUntil: s.MaintenanceUntil, MaintenanceBy: s.MaintenanceBy, Settings: s.Settings, Ring: s.Ring,
		LastDecision: s.LastDecision, History: s.RecentDecisions(),
		Transient: s.Attributes.transient, Dampenings: s.Attributes.dampenings,
	}
}

// Snapshot returns the replicated part of the state: the bytes "RS", one byte with the version of the protocol, and
// then CBOR. Equal states give equal bytes.
func (s *State) Snapshot() []byte { return s.encode(s.snapshot()) }

// SnapshotAt is Snapshot for another member. It adds now, the cluster time in Unix seconds, which that member adopts.
// Of the history it has at most the given number of decisions, the newest ones.
func (s *State) SnapshotAt(now int64, decisions int) []byte {
	x := s.snapshot()
	x.At, x.History = now, x.History[max(0, len(x.History)-decisions):]
	return s.encode(x)
}

func (s *State) encode(x *snapshot) []byte {
	return snapshotCodec().Append([]byte{'R', 'S', s.Version}, s.Version, x)
}

// ForecastSnapshot is Snapshot without the inventories. It is for a Forecaster, which plays failures on a copy of the
// state.
func (s *State) ForecastSnapshot() []byte { return s.encode(s.snapshot().withoutInventories()) }

// withoutInventories removes the nodes' inventories from x, and returns x. They list the files, accounts and packages
// of the applications, may be large, and decide nothing. It copies the nodes, which still belong to the state.
func (x *snapshot) withoutInventories() *snapshot {
	var nodes []*Node
	for _, n := range x.Nodes {
		bare := *n
		bare.Readiness.Inventories = api.Inventories{}
		nodes = append(nodes, &bare)
	}
	x.Nodes = nodes
	return x
}

// duplicate returns a copy of the replicated state. It shares the policy, which is only ever replaced.
func (s *State) duplicate() (*State, error) {
	x := s.snapshot().withoutInventories()
	x.Policy = &Policy{} // That saves encoding it. The real one is put back below, with its indexes.
	c, err := Restore(s.encode(x), s.newest)
	if err == nil {
		c.Policy, c.index, c.relations = s.Policy, s.index, s.relations
	}
	return c, err
}

// Restore returns the state that a snapshot describes. newest is the newest version of the protocol that this process
// knows. Errors wrap ErrVersion or ErrMessage.
func Restore(b []byte, newest uint8) (*State, error) {
	version, body, err := readHeader(b, "RS", newest)
	if err != nil {
		return nil, err
	}
	var x snapshot
	if err := snapshotCodec().Decode(body, version, &x); err != nil {
		return nil, fmt.Errorf("%w: %w", err, ErrMessage)
	}
	s := New(newest)
	s.Version, s.Locked, s.Ring = version, x.Locked, x.Ring
	s.now = x.At
	s.MaintenanceUntil, s.MaintenanceBy, s.Settings = x.MaintenanceUntil, x.MaintenanceBy, x.Settings
	s.LastDecision, s.history = x.LastDecision, x.History
	s.Attributes.transient, s.Attributes.dampenings = x.Transient, x.Dampenings
	s.setPolicy(x.Policy)
	slices.SortFunc(x.Nodes, func(a, b *Node) int { return cmp.Compare(a.ID, b.ID) })
	for _, n := range x.Nodes {
		if n.ID == 0 || s.Node(n.ID) != nil {
			return nil, fmt.Errorf("node %d: %w", n.ID, ErrMessage)
		}
		s.Nodes = append(s.Nodes, n)
	}
	s.Records = make(map[string]*Record, len(x.Records))
	for _, r := range x.Records {
		if s.Records[r.Name] != nil {
			return nil, fmt.Errorf("service %q twice: %w", r.Name, ErrMessage)
		}
		s.Records[r.Name] = r
	}
	return s, nil
}

// Checksum returns a sum of all that decisions depend on. It is the same on all members. It leaves out the texts for
// people, because releases may word those differently.
func (s *State) Checksum() uint64 {
	x := s.snapshot()
	x.Records, x.MaintenanceBy, x.LastDecision, x.History = nil, "", 0, nil
	b := snapshotCodec().Append([]byte{s.Version}, s.Version, x)
	h := fnv.New64a()
	h.Write(b)
	// The records were left out above. They are added one by one, without their texts.
	var bare Record
	for _, r := range s.OrderedRecords() {
		bare = r.WithoutTexts()
		b = snapshotCodec().Append(b[:0], s.Version, &bare)
		h.Write(b)
	}
	return h.Sum64()
}
