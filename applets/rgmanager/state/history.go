package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// MaxHistory is how many decisions the state keeps. Our choice; the history on disk has the older ones.
const MaxHistory = 2000

// MinHistory is how many recent decisions are searched for one that a new decision would only repeat. Members that
// have at least these number all later decisions alike.
const MinHistory = 64

// Decision is one decision about a service, with its inputs. Decisions are replicated, and the last MaxHistory are
// kept. They are for people: no other decision depends on them, and the checksum leaves them out.
type Decision struct {
	// Serial numbers the decisions of the cluster from 1, without gaps.
	Serial uint64 `json:"serial" cbor:"1,keyasint,omitempty"`
	// At is the time of the message that led to it, in Unix seconds of the cluster time as the sender had it. It may
	// go backward.
	At int64 `json:"at" cbor:"2,keyasint,omitempty"`
	// ReceivedAt is the same moment by the clock of this node, in Unix milliseconds. It is not replicated: the
	// executor sets it in copies. It is 0 if this process was not running then, or if the time is more than a second
	// away from At.
	ReceivedAt int64 `json:"-" cbor:"-"`
	// Service is "type:name".
	Service string `json:"service" cbor:"3,keyasint,omitempty"`
	// Cause names the event that led to it.
	Cause string `json:"cause" cbor:"4,keyasint,omitempty"`
	// From is the state of the service before.
	From api.ServiceState `json:"from" cbor:"5,keyasint,omitempty"`
	// To is the state that the service goes to. It equals From if the service waits, and is 0 for a request.
	To api.ServiceState `json:"to" cbor:"6,keyasint,omitempty"`
	// Node is the node that was chosen, or 0.
	Node cluster.NodeID `json:"node" cbor:"7,keyasint,omitempty"`
	// Why is the reason, in the words of "haobox why".
	Why string `json:"why" cbor:"8,keyasint,omitempty"`
	// Candidates are the nodes that the scheduler has looked at. It is empty if it was not asked.
	Candidates []scheduler.Candidate `json:"candidates,omitempty" cbor:"9,keyasint,omitempty"`
	// Conditions has, for each of Candidates, the condition that its verdict is about. It is empty if none has one.
	Conditions []string `json:"conditions,omitempty" cbor:"10,keyasint,omitempty"`
	// Formerly is the name that the service had until this decision, which records its rename. Otherwise it is "".
	Formerly string `json:"formerly,omitempty" cbor:"11,keyasint,omitempty" since:"10"`
	// Origin is Cause as data. Read both with record.CauseOf.
	Origin api.Origin `json:"origin,omitzero" cbor:"12,keyasint,omitempty" since:"10"`
}

// Verdict says in words what became of a candidate. The chosen node is reported as fitting even if the scheduler
// preferred another one, because a person or the recovery policy may have named it. Any other node that fits is then
// the next choice. name is the name of the candidate.
//
// The scheduler knows only whether a node's rgmanager is there. That the whole node is offline is certain only in the
// decisions that this news has caused, because the state does not learn when the node boots again.
func (d *Decision) Verdict(c scheduler.Candidate, name string) string {
	switch {
	case c.Verdict == scheduler.NotMember && d.Origin.Cause == api.CauseNodeOff && d.Origin.Node == name:
		return "is offline"
	case c.Node == d.Node && c.Eligible():
		return scheduler.Fits.String()
	case c.Verdict == scheduler.Fits && d.Node != 0:
		return api.VerdictNextChoice
	}
	i := slices.IndexFunc(d.Candidates, func(x scheduler.Candidate) bool { return x.Node == c.Node })
	hasCondition := i >= 0 && i < len(d.Conditions)
	if hasCondition && d.Conditions[i] != "" {
		return c.Verdict.String() + " " + d.Conditions[i]
	}
	return c.Verdict.String()
}

// addDecision adds a decision to the history. One that only repeats why nothing can be done is left out.
func (j *Journal) addDecision(d Decision) {
	if j.viewPending && len(d.Candidates) > 0 { // The scheduler has refused all nodes alike, whatever their merits.
		d.Why, d.Candidates = d.Why+" until the cluster knows which member has gone", nil
	}
	waits := d.From == d.To && d.Node == 0
	if waits && j.repeatsLastDecision(&d) {
		return
	}
	// A sensor is a service with only ping resources. While it fails, it is retried every few seconds, which would
	// push all else out of the history.
	r := j.Records[d.Service]
	isSensor := r != nil && j.PolicyOf(r).Sensor
	if isSensor && r.Owner == 0 && r.RetryAt != 0 {
		return
	}
	j.nameConditions(&d)
	j.LastDecision++
	d.Serial, d.At, d.Cause, d.Origin = j.LastDecision, j.now, j.cause.Text, j.originFor(r)
	j.history = append(j.history, d)
	// Trimming copies all decisions that stay, so it is done only once in MaxHistory additions.
	if len(j.history) >= 2*MaxHistory {
		j.history = append(j.history[:0], j.RecentDecisions()...)
	}
}

// repeatsLastDecision reports whether the last decision about the same service has the same states and reason as d.
func (j *Journal) repeatsLastDecision(d *Decision) bool {
	for i := len(j.history) - 1; i >= 0 && i >= len(j.history)-MinHistory; i-- {
		last := &j.history[i]
		if last.Service == d.Service {
			return last.From == d.From && last.To == d.To && last.Why == d.Why
		}
	}
	return false
}

// nameConditions sets Decision.Conditions. It also drops the candidates that say nothing: an instance of a clone
// belongs to one node, so the verdict on all others is scheduler.OtherInstance.
func (j *Journal) nameConditions(d *Decision) {
	d.Candidates = slices.DeleteFunc(slices.Clone(d.Candidates), func(c scheduler.Candidate) bool {
		return c.Verdict == scheduler.OtherInstance
	})
	if !slices.ContainsFunc(d.Candidates, func(c scheduler.Candidate) bool { return c.Condition != 0 }) {
		return
	}
	for i, c := range d.Candidates {
		d.Conditions = append(d.Conditions, j.conditionOf(d.Service, c))
		d.Candidates[i].Condition = 0 // A snapshot does not carry this number, and all members must have the same.
	}
}

// amendDecision appends text to the reason of a decision that was added while applying the present message.
func (j *Journal) amendDecision(serial uint64, text string) {
	for i := len(j.history) - 1; i >= 0 && j.history[i].Serial >= serial; i-- {
		if j.history[i].Serial == serial {
			j.history[i].Why += text
		}
	}
}

// RecentDecisions returns the last MaxHistory decisions, oldest first. The caller must not change them.
func (j *Journal) RecentDecisions() []Decision { return j.history[max(0, len(j.history)-MaxHistory):] }
