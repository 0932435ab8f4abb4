// This file has the messages that the fence daemons (fenced) send each other, and their encoding. All daemons apply
// these commands in the same order, so they hold the same state.
//
// The "domain" is the set of nodes that are fenced when they fail, and each join, leave or failure is a "change" of
// it. A "victim" is a node that must be fenced, and the "master" is the one daemon that does so. An "order" is a
// request to a fence device to switch a node off. In a "fence race", both sides of a split try to fence each other.

package fencing

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/codec"
)

// Errors of messages.
var (
	// ErrBadMessage means that no fence daemon would send the message.
	ErrBadMessage = errors.New("not a fenced message")
	// ErrVersion means that a message or a state has a protocol version that this release does not know.
	ErrVersion = errors.New("incompatible version of fenced")
)

// The first byte of commands and snapshots is their version. The members of the
// group use the newest one that all of them know: what is decided must be the same
// everywhere. docs/design.md says when there is a new one.
const (
	// version is the newest, and that of this release. Version 6 adds the flag guests and the logons that are owed.
	version = 6
	// Oldest is the oldest that this release works with, that of release 0.4.
	Oldest = 5
)

// kind is the type of a command. New ones go to the end.
type kind uint8

const (
	kindNewDaemon        kind = iota + 1 // The sender has just started, so its node need not be fenced.
	kindJoin                             // The sender joins the domain.
	kindLeave                            // The sender leaves the domain.
	kindStart                            // The sender has quorum for a change.
	kindVictimDone                       // The master has finished with a victim.
	kindAttemptFailed                    // An attempt of the master has failed.
	kindComplete                         // The master has finished a change.
	kindExternal                         // fence_node has fenced a victim.
	kindOverride                         // A person has confirmed that a victim is off.
	kindRaceInput                        // The sender's input to fence races has changed.
	kindRaceAck                          // The sender confirms a version of the input to fence races.
	kindStale                            // The sender cannot rejoin, so its node must be fenced.
	kindFenceIssued                      // An agent may be switching a victim off, or no longer can.
	kindMaintenance                      // A person turns maintenance mode on or off.
	kindLeaveBusy                        // The sender leaves the domain, but services may still run on its node.
	kindSavedMaintenance                 // The sender offers the kindMaintenance that an earlier daemon has saved.
	kindLoginTurn                        // The sender wants the turn to log in, or gives it back.
	kindLoginVerdict                     // A fence device has accepted or refused a password.
	kindProof                            // The devices of a node have answered a check.
	kindOfferRejoin                      // The sender is a victim, and knows of nothing against its return.
	kindReadmit                          // The master accepts such an offer.
	kindPresent                          // The sender's daemon is working, and perhaps another member's is not.
	kindIdle                             // The sender's rgmanager has ended, and has stopped all services.
	kindIdentity                         // The sender says what its machine is, or offers the identities on its disk.
	kindClock                            // Only the stamp, which keeps the clocks together.
	kindLogonDone                        // A node is no longer owed a logon. It is new in version 6.
)

// command is a message. It is sent as one byte with the version, followed by CBOR. The sender sets only the fields of
// its kind. A field with the tag since is left out in older versions.
type command struct {
	// version is the protocol version of the message. The encoder takes 0 for the newest.
	version uint8 `cbor:"-"`
	Kind    kind  `cbor:"1,keyasint,omitempty"`
	// SentAt is the sender's time of day. It is for the history.
	SentAt time.Time `cbor:"2,keyasint,omitzero"`
	// Stamp is the sender's cluster time, in Unix nanoseconds. That clock does not jump with the time of day. Read it
	// with the method stamp.
	Stamp int64 `cbor:"95,keyasint,omitempty"`

	// StartupVictims are the nodes that kindJoin makes victims if the domain is new.
	StartupVictims []namedNode `cbor:"3,keyasint,omitempty"`
	// ChangeSeq is the change that kindStart or kindComplete is about.
	ChangeSeq uint64 `cbor:"4,keyasint,omitempty"`
	// Ordered are the victims for which the sender knows of an order that the state lacks, in kindStart,
	// kindStale and kindNewDaemon.
	Ordered []cluster.Member `cbor:"55,keyasint,omitempty"`

	// Node is the victim of kindVictimDone, kindOverride, kindFenceIssued, kindReadmit and kindExternal, and the node
	// of kindLogonDone.
	Node cluster.NodeID `cbor:"5,keyasint,omitempty"`
	// FailureID tells this failure of the victim from earlier ones. It is set in kindVictimDone, kindOverride,
	// kindFenceIssued, kindReadmit and kindOfferRejoin.
	FailureID uint64 `cbor:"6,keyasint,omitempty"`
	// ExternalRing is the ring in which the fence_node of kindExternal began.
	ExternalRing uint64 `cbor:"7,keyasint,omitempty"`
	// How says what has ended the victim of kindVictimDone.
	How api.FenceHow `cbor:"8,keyasint,omitempty"`
	// Op is the history entry of kindVictimDone and kindAttemptFailed.
	Op api.FenceOp `cbor:"9,keyasint,omitempty"`
	// LogonOwed says in kindVictimDone that the victim has yet to be switched on.
	LogonOwed bool `cbor:"100,keyasint,omitempty" since:"6"`
	// Issued says in kindFenceIssued that an agent may be switching the victim off. false takes that back.
	Issued bool `cbor:"10,keyasint,omitempty"`

	// Weight is the weight of the sender's services, in kindRaceInput.
	Weight uint32 `cbor:"11,keyasint,omitempty"`
	// DiskMaster is the master of the quorum disk that the sender sees, in kindRaceInput.
	DiskMaster cluster.NodeID `cbor:"12,keyasint,omitempty"`
	// HasFlag says in kindRaceInput that the sender's flag guest can decide a race.
	HasFlag bool `cbor:"101,keyasint,omitempty" since:"6"`
	// RaceVersion is what kindRaceAck confirms. With 0 the command changes nothing, and serves as an echo.
	RaceVersion uint64 `cbor:"13,keyasint,omitempty"`

	// MaintenanceUntil is MaintenanceDecision.Until, in kindMaintenance and kindSavedMaintenance.
	MaintenanceUntil time.Time `cbor:"14,keyasint,omitzero"`
	// MaintenanceBy is MaintenanceDecision.By, in the same two kinds.
	MaintenanceBy string `cbor:"15,keyasint,omitempty"`
	// DecidedAt is MaintenanceDecision.At, in kindSavedMaintenance.
	DecidedAt time.Time `cbor:"16,keyasint,omitzero"`

	// WantsTurn says that kindLoginTurn asks for the turn. Otherwise it gives the turn back.
	WantsTurn bool `cbor:"17,keyasint,omitempty"`
	// PasswordID names the password of kindLoginVerdict.
	PasswordID string `cbor:"18,keyasint,omitempty"`
	// ConfigVersion is the config_version with which that password was sent.
	ConfigVersion uint64 `cbor:"19,keyasint,omitempty"`
	// Accepted says that the device has accepted that password.
	Accepted bool `cbor:"20,keyasint,omitempty"`
	// OutOfTurn says that kindLoginTurn is about the sender's place in state.LoginsOutOfTurn.
	OutOfTurn bool `cbor:"40,keyasint,omitempty"`
	// Refusals is Refusal.Count, in a kindLoginVerdict with FromDisk. DecidedAt is Refusal.At then.
	Refusals uint8 `cbor:"41,keyasint,omitempty"`

	// Proof is the content of kindProof.
	Proof api.Proof `cbor:"21,keyasint,omitempty"`
	// Identities are the content of kindIdentity.
	Identities Identities `cbor:"70,keyasint,omitempty"`
	// FromDisk says that this proof, identity or verdict is not new: an earlier daemon has saved it.
	FromDisk bool `cbor:"22,keyasint,omitempty"`

	// Unresponsive is the daemon that kindPresent marks. It is zero for none.
	Unresponsive cluster.Member `cbor:"50,keyasint,omitempty"`
	// IdleRing is the ring in which the sender of kindIdle has found that out.
	IdleRing uint64 `cbor:"65,keyasint,omitempty"`
}

// stamp returns the time of a command for decisions.
func (c command) stamp() time.Time { return time.Unix(0, c.Stamp).UTC() }

type namedNode struct {
	ID   cluster.NodeID `cbor:"1,keyasint,omitempty"`
	Name string         `cbor:"2,keyasint,omitempty"`
}

const (
	maxText  = 255   // bytes of a name or detail; node names have at most 254
	maxNodes = 4096  // nodes in a message; corosync has no more than a hundred or so
	maxOps   = 10000 // elements of any other list, such as the history; it leaves room for future versions
)

// wireCodec returns the codec, with the limits that each decoded command and snapshot must keep.
var wireCodec = sync.OnceValue(func() *codec.Codec {
	return codec.New(codec.Options{MaxText: maxText, MaxList: maxOps, Rules: []codec.Rule{
		codec.Range(kindNewDaemon, kindLogonDone), codec.MaxLen[Identities](maxProofs),
		codec.MaxLen[[]namedNode](maxNodes), codec.MaxLen[[]member](maxNodes), codec.MaxLen[[]victim](maxNodes),
		codec.MaxLen[[]nodeRecord](maxNodes), codec.MaxLen[Refusals](maxPasswords), codec.MaxLen[Proofs](maxProofs),
		codec.MaxLen[[]api.DeviceAnswer](maxAnswers), codec.MaxLen[[]cluster.Member](maxNodes),
	}})
})

// encode returns a command or a snapshot of version v; 0 stands for the newest.
func encode(v uint8, value any) []byte {
	v = cmp.Or(v, version)
	return wireCodec().Append([]byte{v}, v, value)
}

func (c command) encode() []byte { return encode(c.version, c) }

// encode returns the snapshot: one byte with the version, followed by CBOR.
func (s *state) encode() []byte { return encode(s.version, s) }

// decode reads the result of encode into what pointer points to, and returns its version. Errors wrap ErrVersion or
// ErrBadMessage.
func decode(b []byte, pointer any) (uint8, error) {
	if len(b) == 0 {
		return 0, fmt.Errorf("0 bytes: %w", ErrBadMessage)
	}
	if b[0] < Oldest || b[0] > version {
		return 0, fmt.Errorf("%w: it uses version %d, and this one supports %d to %d",
			ErrVersion, b[0], Oldest, version)
	}
	if err := wireCodec().Decode(b[1:], b[0], pointer); err != nil {
		return 0, fmt.Errorf("%d bytes: %w: %w", len(b), err, ErrBadMessage)
	}
	return b[0], nil
}

func decodeCommand(b []byte) (c command, err error) {
	c.version, err = decode(b, &c)
	return c, err
}

func decodeState(b []byte) (s *state, err error) {
	s = &state{}
	if s.version, err = decode(b, s); err != nil {
		return nil, err
	}
	return s, nil
}
