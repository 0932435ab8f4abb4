package fencing

import (
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/wire"
)

// Errors of messages.
var (
	// ErrBadMessage means that no fence daemon would send the message.
	ErrBadMessage = errors.New("not a message of a fence daemon")
	// ErrVersion means that a message or a state has a protocol version that this release does not know.
	ErrVersion = errors.New("another version of fenced")
)

// The first byte of commands and snapshots is their version. The members of the
// group use the newest one that all of them know: what is decided must be the same
// everywhere. CONTRIBUTING.md says when there is a new one.
const (
	// version is the newest, and that of this release.
	version = 3
	// oldest is the oldest that this release works with. Versions 1 and 2 were never released.
	oldest = 3
)

// kind is the second byte of a command.
type kind uint8

const (
	kindNewDaemon     kind = iota + 1 // The sender has just started, so its node need not be fenced.
	kindJoin                          // The sender joins the domain.
	kindLeave                         // The sender leaves the domain.
	kindStart                         // The sender has quorum for a change.
	kindVictimDone                    // The master has finished with a victim.
	kindAttemptFailed                 // An attempt of the master has failed.
	kindComplete                      // The master has finished a change.
	kindExternal                      // fence_node has fenced a victim.
	kindOverride                      // A person has confirmed that a victim is off.
	kindRaceInput                     // The sender's input to fence races has changed.
	kindRaceAck                       // The sender confirms a version of the input to fence races.
	kindStale                         // The sender ran in another domain, so its node must be fenced.
	kindFenceIssued                   // An agent may be switching a victim off, or no longer can.
	kindDisarm                        // A person disarms or arms the cluster.
	kindLeaveBusy                     // The sender leaves the domain, but services may still run on its node.
	kindSavedDisarm                   // The sender offers the kindDisarm that an earlier daemon has saved.
	kindLoginTurn                     // The sender wants the turn to log in, or gives it back.
	kindLoginVerdict                  // A fence device has accepted or refused a password.
	kindProof                         // The devices of a node have answered a check.
)

// command is a message: version uint8 @0, kind uint8 @1, time int64 @2, then
// the fields of the kind. Numbers, texts and lists are as in package wire; times are
// int64 nanoseconds since 1970, 0 for none.
type command struct {
	// version is the protocol version of the message. The encoder takes 0 for the newest.
	version uint8
	kind    kind
	// sentAt is the sender's wall clock.
	sentAt time.Time

	// startupVictims are the nodes that kindJoin makes victims if the domain is new.
	startupVictims []namedNode
	// changeSeq is the change that kindStart or kindComplete is about.
	changeSeq uint64

	// node is the victim of kindVictimDone, kindOverride, kindFenceIssued and kindExternal.
	node cluster.NodeID
	// failureID is the victim.failureID that the first three of these refer to.
	failureID uint64
	// externalRing is the ring in which the fence_node of kindExternal began.
	externalRing uint64
	// how says what has ended the victim of kindVictimDone.
	how api.FenceHow
	// op is the history entry of kindVictimDone and kindAttemptFailed.
	op api.FenceOp
	// issued is the value that kindFenceIssued gives to victim.fenceIssued.
	issued bool

	// weight is the weight of the sender's services, in kindRaceInput.
	weight uint32
	// diskMaster is the master of the quorum disk that the sender sees, in kindRaceInput.
	diskMaster cluster.NodeID
	// raceVersion is what kindRaceAck confirms. With 0 the command changes nothing, and serves as an echo.
	raceVersion uint64

	// disarmUntil is DisarmDecision.Until, in kindDisarm and kindSavedDisarm.
	disarmUntil time.Time
	// disarmedBy is DisarmDecision.By, in the same two kinds.
	disarmedBy string
	// decidedAt is DisarmDecision.At, in kindSavedDisarm.
	decidedAt time.Time

	// wantsTurn says that kindLoginTurn asks for the turn. Otherwise it gives the turn back.
	wantsTurn bool
	// passwordID names the password of kindLoginVerdict.
	passwordID string
	// configVersion is the config_version with which that password was sent.
	configVersion uint64
	// accepted says that the device has accepted that password.
	accepted bool

	// proof is the content of kindProof.
	proof api.Proof
	// fromDisk says that this proof is not new: an earlier daemon has saved it.
	fromDisk bool
}

type namedNode struct {
	id   cluster.NodeID
	name string
}

const (
	maxText  = 255   // bytes of a name or detail; node names have at most 254
	maxNodes = 4096  // nodes in a message; corosync has no more than a hundred or so
	maxOps   = 10000 // operations in a snapshot, for future versions
)

// encoder and decoder are those of package wire, with times.
type encoder struct{ wire.Writer }

// newEncoder begins a message or a state of version v; 0 stands for the newest.
func newEncoder(v uint8, size int) *encoder {
	e := &encoder{wire.NewWriter(make([]byte, 0, size), maxText)}
	e.Version = v
	if v == 0 {
		e.Version = version
	}
	e.U8(e.Version)
	return e
}

func (e *encoder) time(t time.Time) {
	if t.IsZero() {
		e.U64(0)
		return
	}
	e.I64(t.UnixNano())
}

type decoder struct{ wire.Reader }

func newDecoder(b []byte) *decoder {
	d := &decoder{wire.NewReader(b, maxText, ErrBadMessage)}
	d.Version = d.U8()
	return d
}

func (d *decoder) time() time.Time {
	if n := d.I64(); n != 0 {
		return time.Unix(0, n).UTC()
	}
	return time.Time{}
}

func (e *encoder) op(o api.FenceOp) {
	e.Node(o.Node)
	e.Text(o.Name)
	e.Node(o.Master)
	e.U8(uint8(o.How))
	e.U8(uint8(o.Method))
	e.U8(uint8(o.Device))
	e.Text(o.Agent)
	e.U8(uint8(o.Code))
	e.Bool(o.OK)
	e.time(o.Start)
	e.time(o.End)
	e.U32(uint32(o.Attempts))
	e.U8(uint8(o.Reason))
	e.Text(o.Detail)
}

// opSize is the least size of an operation.
const opSize = 4 + 2 + 4 + 3 + 2 + 2 + 16 + 4 + 1 + 2

func (d *decoder) op() api.FenceOp {
	return api.FenceOp{
		Node: d.Node(), Name: d.Text(), Master: d.Node(), How: api.FenceHow(d.U8()),
		Method: int(d.U8()), Device: int(d.U8()), Agent: d.Text(), Code: api.FenceCode(d.U8()), OK: d.Bool(),
		Start: d.time(), End: d.time(), Attempts: int(d.U32()), Reason: api.FenceReason(d.U8()), Detail: d.Text(),
	}
}

func (c command) encode() []byte {
	e := newEncoder(c.version, 32)
	e.U8(uint8(c.kind))
	e.time(c.sentAt)
	switch c.kind {
	case kindJoin:
		e.Count(len(c.startupVictims))
		for _, n := range c.startupVictims {
			e.Node(n.id)
			e.Text(n.name)
		}
	case kindStart, kindComplete:
		e.U64(c.changeSeq)
	case kindRaceAck:
		e.U64(c.raceVersion)
	case kindVictimDone:
		e.Node(c.node)
		e.U64(c.failureID)
		e.U8(uint8(c.how))
		e.op(c.op)
	case kindAttemptFailed:
		e.op(c.op)
	case kindExternal:
		e.Node(c.node)
		e.U64(c.externalRing)
	case kindOverride:
		e.Node(c.node)
		e.U64(c.failureID)
	case kindFenceIssued:
		e.Node(c.node)
		e.U64(c.failureID)
		e.Bool(c.issued)
	case kindDisarm:
		e.time(c.disarmUntil)
		e.Text(c.disarmedBy)
	case kindSavedDisarm:
		e.time(c.disarmUntil)
		e.Text(c.disarmedBy)
		e.time(c.decidedAt)
	case kindLoginTurn:
		e.Bool(c.wantsTurn)
	case kindLoginVerdict:
		e.Text(c.passwordID)
		e.U64(c.configVersion)
		e.Bool(c.accepted)
	case kindProof:
		e.Bool(c.fromDisk)
		e.proof(c.proof)
	case kindRaceInput:
		e.U32(c.weight)
		e.Node(c.diskMaster)
	}
	return e.Bytes()
}

func decodeCommand(b []byte) (command, error) {
	d := newDecoder(b)
	c := command{version: d.Version, kind: kind(d.U8())}
	if d.Err() == nil && (d.Version < oldest || d.Version > version) {
		return c, fmt.Errorf("%w: it speaks version %d, this one %d to %d", ErrVersion, d.Version, oldest, version)
	}
	c.sentAt = d.time()
	d.body(&c)
	if err := d.End(); err != nil {
		return command{}, fmt.Errorf("%d bytes of kind %d: %w", len(b), c.kind, err)
	}
	return c, nil
}

// body reads the fields that a command's kind has. Some kinds have none.
func (d *decoder) body(c *command) {
	if c.kind < kindNewDaemon || c.kind > kindProof {
		d.Fail("there is no such kind")
	}
	switch c.kind {
	case kindJoin:
		for range d.Count(maxNodes, 6) {
			c.startupVictims = append(c.startupVictims, namedNode{d.Node(), d.Text()})
		}
	case kindStart, kindComplete:
		c.changeSeq = d.U64()
	case kindRaceAck:
		c.raceVersion = d.U64()
	case kindVictimDone:
		c.node = d.Node()
		c.failureID = d.U64()
		c.how = api.FenceHow(d.U8())
		c.op = d.op()
	case kindAttemptFailed:
		c.op = d.op()
	case kindExternal:
		c.node = d.Node()
		c.externalRing = d.U64()
	case kindOverride:
		c.node = d.Node()
		c.failureID = d.U64()
	case kindFenceIssued:
		c.node = d.Node()
		c.failureID = d.U64()
		c.issued = d.Bool()
	case kindDisarm:
		c.disarmUntil = d.time()
		c.disarmedBy = d.Text()
	case kindSavedDisarm:
		c.disarmUntil = d.time()
		c.disarmedBy = d.Text()
		c.decidedAt = d.time()
	case kindLoginTurn:
		c.wantsTurn = d.Bool()
	case kindLoginVerdict:
		c.passwordID = d.Text()
		c.configVersion = d.U64()
		c.accepted = d.Bool()
	case kindProof:
		c.fromDisk = d.Bool()
		c.proof = d.proof()
	case kindRaceInput:
		c.weight = d.U32()
		c.diskMaster = d.Node()
	}
}

// encode returns the snapshot: the version as a uint8, and then the fields of state in the order below.
func (s *state) encode() []byte {
	e := newEncoder(s.version, 512+3*opSize*len(s.history)) // Texts are short.
	e.U64(s.changeSeq)
	e.Bool(s.joinPending)
	e.U64(s.raceVersion)
	e.Count(len(s.members))
	for _, m := range s.members {
		e.Node(m.node)
		e.U32(m.instance)
		e.Bool(m.established)
		e.U64(m.startedSeq)
		e.U64(m.joinRing)
		e.U32(m.weight)
		e.Node(m.diskMaster)
		e.U64(m.ackedRaceVersion)
	}
	e.Count(len(s.victims))
	for _, v := range s.victims {
		e.Node(v.node)
		e.Text(v.name)
		e.U32(v.instance)
		e.Bool(v.wasEstablished)
		e.U8(uint8(v.reason))
		e.U64(v.failureID)
		e.U64(v.failRing)
		e.U64(v.aliveRing)
		e.Bool(v.raceSettled)
		e.U8(v.raceWins)
		e.Bool(v.fenceIssued)
	}
	e.Count(len(s.records))
	for _, r := range s.records {
		e.Node(r.node)
		e.U8(uint8(r.departure))
		e.U64(r.offRing)
		e.Node(r.fencedBy)
		e.U8(uint8(r.how))
		e.time(r.endedAt)
	}
	e.Count(len(s.history))
	for _, o := range s.history {
		e.op(o)
	}
	e.time(s.disarm.Until)
	e.Text(s.disarm.By)
	e.time(s.disarm.At)
	e.Node(s.loginTurn.Node)
	e.U32(s.loginTurn.Instance)
	e.Count(len(s.refusals))
	for _, r := range s.refusals {
		e.Text(r.passwordID)
		e.U8(r.count)
		e.U64(r.configVersion)
	}
	e.Count(len(s.proofs))
	for _, p := range s.proofs {
		e.proof(p)
	}
	return e.Bytes()
}

func decodeState(b []byte) (*state, error) {
	d := newDecoder(b)
	if d.Err() == nil && (d.Version < oldest || d.Version > version) {
		return nil, fmt.Errorf("%w: it is of version %d, this one speaks %d to %d",
			ErrVersion, d.Version, oldest, version)
	}
	s := &state{version: d.Version, changeSeq: d.U64(), joinPending: d.Bool(), raceVersion: d.U64()}
	for range d.Count(maxNodes, 37) {
		s.members = append(s.members, member{
			node: d.Node(), instance: d.U32(), established: d.Bool(), startedSeq: d.U64(), joinRing: d.U64(),
			weight: d.U32(), diskMaster: d.Node(), ackedRaceVersion: d.U64(),
		})
	}
	for range d.Count(maxNodes, 38) {
		s.victims = append(s.victims, victim{
			node: d.Node(), name: d.Text(), instance: d.U32(), wasEstablished: d.Bool(),
			reason:    api.FenceReason(d.U8()),
			failureID: d.U64(), failRing: d.U64(), aliveRing: d.U64(),
			raceSettled: d.Bool(), raceWins: d.U8(), fenceIssued: d.Bool(),
		})
	}
	for range d.Count(maxNodes, 26) {
		s.records = append(s.records, nodeRecord{
			node: d.Node(), departure: departure(d.U8()), offRing: d.U64(), fencedBy: d.Node(),
			how: api.FenceHow(d.U8()), endedAt: d.time(),
		})
	}
	for range d.Count(maxOps, opSize) {
		s.history = append(s.history, d.op())
	}
	s.disarm = DisarmDecision{Until: d.time(), By: d.Text(), At: d.time()}
	s.loginTurn = cluster.Member{Node: d.Node(), Instance: d.U32()}
	for range d.Count(maxPasswords, 11) {
		s.refusals = append(s.refusals, refusal{d.Text(), d.U8(), d.U64()})
	}
	for range d.Count(maxProofs, 35) {
		s.proofs = append(s.proofs, d.proof())
	}
	if err := d.End(); err != nil {
		return nil, fmt.Errorf("snapshot of %d bytes: %w", len(b), err)
	}
	return s, nil
}

func (e *encoder) proof(p api.Proof) {
	e.Node(p.Node)
	e.Node(p.By)
	e.U64(p.Sum)
	e.time(p.Time)
	e.time(p.Since)
	e.Bool(p.Authoritative)
	e.Count(len(p.Answers))
	for _, a := range p.Answers {
		e.Text(a.Method)
		e.Text(a.Device)
		e.U8(uint8(a.Outcome))
		e.Text(a.Detail)
	}
}

func (d *decoder) proof() api.Proof {
	p := api.Proof{
		Node: d.Node(), By: d.Node(), Sum: d.U64(), Time: d.time(), Since: d.time(), Authoritative: d.Bool(),
	}
	for range d.Count(maxAnswers, 7) {
		p.Answers = append(p.Answers,
			api.DeviceAnswer{Method: d.Text(), Device: d.Text(), Outcome: api.Outcome(d.U8()), Detail: d.Text()})
	}
	return p
}
