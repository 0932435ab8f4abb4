// This file has the types of proofs of fencing. A proof shows ahead of time that a node could be fenced: another node
// asks the node's fence devices for its status, without switching it off. A real fencing counts as a proof too.

package api

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// Outcome is what a fence device has shown about a node.
type Outcome uint8

// The outcomes.
const (
	// OutcomeUnknown is that of an agent that cannot be asked about a node without harm.
	OutcomeUnknown Outcome = iota
	// OutcomeWorks means that the device answers and knows the node, or has fenced it.
	OutcomeWorks
	// OutcomeFailed means that the device does not answer, or answers wrongly.
	OutcomeFailed
	// OutcomeDenied means that the device's user lacked the right to switch the node off in a real fencing. A later
	// status query that succeeds does not clear it, because that needs fewer rights.
	OutcomeDenied
)

// DeviceAnswer is what one device has said about a node. Method and Device are names in cluster.conf.
type DeviceAnswer struct {
	Method  string  `json:"method" cbor:"1,keyasint,omitempty"`
	Device  string  `json:"device" cbor:"2,keyasint,omitempty"`
	Outcome Outcome `json:"outcome" cbor:"3,keyasint,omitempty"`
	Detail  string  `json:"detail" cbor:"4,keyasint,omitempty"`
}

// Failed reports whether the device would not fence the node.
func (a DeviceAnswer) Failed() bool {
	return a.Outcome != OutcomeUnknown && a.Outcome != OutcomeWorks
}

// SaidOff reports whether the device has answered that the node is off. Detail is then the name of CodeStatusOff.
func (a DeviceAnswer) SaidOff() bool { return a.Detail == CodeStatusOff.String() }

// Proof is what the devices of a node have said last.
type Proof struct {
	// Node is the node that the devices were asked about.
	Node cluster.NodeID `json:"node" cbor:"1,keyasint,omitempty"`
	// By is the node that has asked.
	By cluster.NodeID `json:"by" cbor:"2,keyasint,omitempty"`
	// Sum is a checksum of the node's fencing in the configuration that was used.
	Sum uint64 `json:"sum" cbor:"3,keyasint,omitempty"`
	// Time is when the proof ended. It is later than that of the proof which it replaces.
	Time time.Time `json:"time" cbor:"4,keyasint,omitzero"`
	// Since is when the proofs of the node began to fail, or to work.
	Since time.Time `json:"since" cbor:"5,keyasint,omitzero"`
	// Authoritative marks a real fencing, or a check with --retry-password. Only such a proof counts for a node that
	// is waiting to be fenced, or replaces OutcomeDenied.
	Authoritative bool `json:"final,omitempty" cbor:"6,keyasint,omitempty"`
	// Answers has an entry for each device that was asked. A method is asked only up to its first device that does not
	// work.
	Answers []DeviceAnswer `json:"answers" cbor:"7,keyasint,omitempty"`
	// CalledOff identifies the machines that a device reported as off, although the node counted as running.
	CalledOff []TargetID `json:"called_off,omitempty" cbor:"8,keyasint,omitempty"`
	// CalledOn identifies the machines that a device reported as on while the node counted as running.
	CalledOn []TargetID `json:"called_on,omitempty" cbor:"9,keyasint,omitempty"`
	// Routine marks a proof that a fence daemon has made by itself, and therefore repeats.
	Routine bool `json:"routine,omitempty" cbor:"10,keyasint,omitempty"`
}

// MaxAge returns for how long "haobox status" relies on the proof.
func (p Proof) MaxAge() time.Duration {
	if p.Routine {
		return RoutineProofMaxAge
	}
	return ProofMaxAge
}

// TargetID is a checksum of the options that say which machine a fence device controls.
type TargetID string

// Works reports whether all devices of some method work.
func (p Proof) Works() bool {
	return slices.ContainsFunc(p.Answers, func(a DeviceAnswer) bool { return p.MethodWorks(a.Method) })
}

// MethodWorks reports whether a method was asked, and all its devices work.
func (p Proof) MethodWorks(method string) bool {
	asked := false
	for _, a := range p.Answers {
		if a.Method == method && a.Outcome != OutcomeWorks {
			return false
		}
		asked = asked || a.Method == method
	}
	return asked
}

// Failure returns the first device that failed, or nil.
func (p Proof) Failure() *DeviceAnswer {
	if i := slices.IndexFunc(p.Answers, DeviceAnswer.Failed); i >= 0 {
		return &p.Answers[i]
	}
	return nil
}

// ProofStatus says how far the fencing of a node is proven.
type ProofStatus struct {
	// Name is the name of the node.
	Name string `json:"name"`
	// HasMethods says that the node has a fence method.
	HasMethods bool `json:"methods"`
	// Postponed says that it has an empty fence element, as "haobox init --no-fencing" writes it.
	Postponed bool `json:"postponed,omitempty"`
	// Member says that the node is in the fence domain.
	Member bool `json:"member"`
	// WaitReason says why no proof comes by itself now. It is empty if one does.
	WaitReason string `json:"waits,omitempty"`
	// Proof is the last proof, or nil.
	Proof *Proof `json:"proof,omitempty"`
	// By is the name of the node that has made it.
	By string `json:"by,omitempty"`
	// ConfigChanged says that cluster.conf has changed since then.
	ConfigChanged bool `json:"changed,omitempty"`
	// Expired says that the proof is older than its MaxAge.
	Expired bool `json:"old,omitempty"`
	// Unrenewed says that the proof is older than RoutineProofMaxAge, because each renewal would send a password
	// without TLS.
	Unrenewed bool `json:"unrenewed,omitempty"`
	// SelfChecked says that the node has only asked about itself.
	SelfChecked bool `json:"own,omitempty"`
	// Hypervisor names the kind of hypervisor that the node is fenced as a guest of, or is "".
	Hypervisor string `json:"hypervisor,omitempty"`
	// Hosts may run the node. For z/VM, these are the addresses of its system, or of all members of its SSI cluster.
	Hosts []string `json:"hosts,omitempty"`
}

// Proven reports whether the node can be fenced, as far as a proof shows it.
func (s ProofStatus) Proven() bool {
	if !s.HasMethods || s.Proof == nil {
		return false
	}
	if s.ConfigChanged || s.Expired {
		return false
	}
	return s.Proof.Works() && !s.SelfChecked
}

// ProofRequest is the body of POST /v1/proofs on fenced's control socket.
type ProofRequest struct {
	Proof Proof `json:"proof"`
	// Wait delays the answer until all nodes have the proof.
	Wait bool `json:"wait"`
}

const (
	// RoutineProofMaxAge is how long a routine proof counts. Our choice: it is renewed every five minutes, and two
	// renewals may be missed.
	RoutineProofMaxAge = 15 * time.Minute
	// ProofMaxAge is how long any other proof counts. Our choice: a daily "haobox fence check" may be missed
	// once.
	ProofMaxAge = 48 * time.Hour
)

// Power is what the fence devices have lately said about a node. It is never evidence that the node is off.
type Power string

// PowerUnknown means that no device can tell, and PowerPending that they are still being asked.
const (
	PowerOn      Power = "on"
	PowerOff     Power = "off"
	PowerUnknown Power = "unknown"
	PowerPending Power = "pending"
)
