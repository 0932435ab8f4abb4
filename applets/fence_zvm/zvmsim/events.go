// This file has the inputs (events) and outputs (actions) of Core, the state machine of the simulated z/VM. Server
// turns network traffic into events, and carries out the actions.
//
// A member is one z/VM system of an SSI cluster, and has its own server for SMAPI, z/VM's management API. CP is the
// hypervisor itself, and IUCV its channel between guests. A hook is a command that starts or stops the real machine
// behind a simulated guest.

package zvmsim

import (
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// ConnID names a connection of a client. Whoever drives the core gives each connection its own number.
type ConnID uint64

// An Event is something that happens to the core. See Core.Step.
type Event interface{ event() }

// Tick does nothing but bring the core up to the time of the step.
type Tick struct{}

// Connect is a client that connects to a member. The core answers with Close if it refuses the client.
type Connect struct {
	Conn ConnID
	// Member is the one that the client connects to. "" means the first member of the first system.
	Member string
	// Peer is the user ID of the client, which CP vouches for over IUCV or its substitute. Otherwise it is "".
	Peer string
	// Remote is the client's address for the audit.
	Remote string
}

// Request is a request that was read from a connection.
type Request struct {
	Conn    ConnID
	Request smapi.Request
	// Err is set for a malformed request that the server answers with an error code, such as one with a wrong length.
	Err error
}

// Hangup says that the client has gone. A request that was read is executed
// anyway.
type Hangup struct{ Conn ConnID }

// HalfClose says that the client sends no more; it may still read.
type HalfClose struct{ Conn ConnID }

// HookDone says that the command for a Hook action has ended.
type HookDone struct {
	Ticket uint64
	// Err is nil if the command has succeeded. Otherwise it may or may not have done its work.
	Err error
}

// LogOff forces a guest off as an operator does, with delays and hooks. System
// may be empty if the guest's name is unique.
type LogOff struct{ System, Guest string }

// LogOn is the reverse of LogOff. An empty Member means where the guest was last.
type LogOn struct{ System, Guest, Member string }

// Relocate moves a guest that is on to another member of its SSI cluster. It
// runs on where it is until Delays.Relocation has passed.
type Relocate struct{ System, Guest, Member string }

// Die ends a guest at once, as when its system shut itself down or crashed.
// No hook is asked for: it tells what has happened already.
type Die struct{ System, Guest string }

// Panic reports the failure condition of a guest whose kernel has stopped in a
// disabled wait. The guest stays logged on, and no hook runs.
type Panic struct{ System, Guest string }

// SetGuest puts a guest into a state at once and without hooks, Off or On.
// Member is as in LogOn.
type SetGuest struct {
	System, Guest, Member string
	State                 State
}

// SetMember changes the state of a member.
type SetMember struct {
	Member string
	State  MemberState
}

// AddFault adds a rule that injects a fault; the core answers with FaultAdded.
type AddFault struct{ Fault Fault }

// RemoveFault removes the rule with that ID; 0 removes all.
type RemoveFault struct{ ID int }

// SetAuthority replaces the AUTHLIST and NAMELIST of a member.
type SetAuthority struct {
	Member             string
	AuthList, NameList []byte
}

func (Tick) event()         {}
func (Connect) event()      {}
func (Request) event()      {}
func (Hangup) event()       {}
func (HalfClose) event()    {}
func (HookDone) event()     {}
func (LogOff) event()       {}
func (LogOn) event()        {}
func (Die) event()          {}
func (Panic) event()        {}
func (Relocate) event()     {}
func (SetGuest) event()     {}
func (SetMember) event()    {}
func (AddFault) event()     {}
func (RemoveFault) event()  {}
func (SetAuthority) event() {}

// An Action is what the core wants done. See Core.Step.
type Action interface{ action() }

// Send is a part of a reply.
type Send struct {
	Conn ConnID
	// ID and Body say which parts: the request id, the response or both.
	ID, Body bool
	Response smapi.Response
	// Wire is how it is sent.
	Wire Wire
}

// Wire describes how to corrupt the bytes of a reply.
type Wire struct {
	// OneByte sends every byte in a write of its own, with a pause after each.
	OneByte bool
	Pause   time.Duration
	// Length and Array change lengths; ArrayAt is the offset of the array's
	// length in Response.Data, or -1 if there is none.
	Length, Array LengthChange
	ArrayAt       int
	// Garbage is sent instead of the response if it is not nil.
	Garbage []byte
	// Cut sends only the first CutAt bytes of the response.
	Cut   bool
	CutAt int
}

// Push is an event for a subscriber.
type Push struct {
	Conn  ConnID
	Event smapi.Event
}

// Close ends a connection after what was sent before.
type Close struct {
	Conn ConnID
	How  End
	// Refused is true if the connection was not accepted. With EndSilence the client then waits forever.
	Refused bool
}

// Hook asks for the command of a guest. Commands of one guest run one after
// the other, in the order of the actions; HookDone answers.
type Hook struct {
	Ticket                uint64
	System, Member, Guest string
	// Event is On or Off: the state that the guest goes into.
	Event State
}

// Changed says that a guest went from one state to another.
type Changed struct {
	Time                  time.Time
	System, Member, Guest string
	From, To              State
	// By is who caused it: a worker server with the user who asked it,
	// OPERATOR or the guest itself.
	By string
}

// MemberChanged says that a member changed its state.
type MemberChanged struct {
	Member string
	State  MemberState
}

// Operator is a line of a member's operator log, with its time.
type Operator struct {
	Time         time.Time
	Member, Line string
}

// Warning is a message for the simulator's operator.
type Warning struct{ Text string }

// FaultAdded gives the ID of a rule.
type FaultAdded struct{ ID int }

// Refused says that the event of the step could not be carried out.
type Refused struct{ Err error }

// Audit records the outcome of one request. Every request that was read has one.
// Its JSON is a line of smapid's audit file.
type Audit struct {
	// Time is when the request came.
	Time   time.Time `json:"time"`
	Member string    `json:"member"`
	Peer   string    `json:"peer,omitempty"`
	Remote string    `json:"remote,omitempty"`
	Worker string    `json:"worker,omitempty"`
	// RequestID is the id it was given.
	RequestID uint32 `json:"request_id,omitempty"`
	Function  string `json:"function"`
	User      string `json:"user"`
	Target    string `json:"target,omitempty"`
	Return    int    `json:"rc"`
	Reason    int    `json:"rs"`
	// LatencyMS is how long the answer took, in milliseconds.
	LatencyMS float64 `json:"latency_ms"`
	// Answered says that a response was sent, whatever became of it. Executed
	// says that the request's work was done; one that asks for nothing but an
	// answer is executed when that was worked out.
	Answered bool `json:"answered"`
	Executed bool `json:"executed"`
	// Fault is the rule that applied, 0 for none.
	Fault int `json:"fault,omitempty"`
}

func (Send) action()          {}
func (Push) action()          {}
func (Close) action()         {}
func (Hook) action()          {}
func (Changed) action()       {}
func (MemberChanged) action() {}
func (Operator) action()      {}
func (Warning) action()       {}
func (FaultAdded) action()    {}
func (Refused) action()       {}
func (Audit) action()         {}
