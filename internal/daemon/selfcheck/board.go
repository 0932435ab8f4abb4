// This file keeps the reports in which the nodes say what is wrong with them, and finds those that are no longer
// current. A node sends its report when that changes, and otherwise repeats it every RepeatPause. One node's message
// makes the others repeat theirs at once (cluster.Round), so it is also a "call" to them.
//
// A missing repetition may be the fault of the sender, of corosync's ring, or of this node. So another node's report
// counts as old only if a message of this node has gone around the ring, and that node has not followed it.
//
// A "look" is the inspection of this node from which its next report is made.

package selfcheck

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/statuspage"
)

const (
	// maxReport bounds a report, in bytes. Our choice: one with every problem has a tenth of that.
	maxReport = 64 << 10
	// RepeatPause is the pause before the nodes repeat the reports that have not changed. A repetition only shows that
	// its sender and the ring work, and no failover needs it. Our choice.
	RepeatPause = 3 * cluster.RoundEvery
	// answerLimit is how long a repetition may be late, and how long a node has to follow a call. If a look takes
	// longer, this node stops repeating its report, which may no longer be true. Our choice.
	answerLimit = 4 * time.Second
	oldAfter    = RepeatPause + answerLimit
	// lastingAfter is when an old report needs a person. Our choice: 27 s after a fault, systemd has restarted a
	// daemon that hangs, and corosync has formed a new ring.
	lastingAfter = RepeatPause + 27*time.Second
)

// Board holds the newest report of each member of the group, and says when this node has to send its own.
type Board struct {
	// Node is this node.
	Node cluster.NodeID

	reports map[cluster.Member]*posting
	// own is this node's newest report, and sent its encoding.
	own   api.NodeReport
	sent  []byte
	round cluster.Round
	// inFlight says that this node's last message has not come back from the group yet.
	inFlight bool
	// lookingSince is when the look began whose report is awaited, or zero.
	lookingSince time.Time
}

// message is a report on the wire.
type message struct {
	api.NodeReport
	// Rounds is always sent as true. Without it, release 0.4 would repeat its reports at every Beat.
	Rounds bool `json:"rounds"`
}

// posting is a report that has arrived.
type posting struct {
	message
	at time.Time
	// calledAt is when this node got back a message of its own that the sender should have followed, or zero.
	calledAt time.Time
}

// BeginLook says that this node begins to make the report for the next Offer.
func (b *Board) BeginLook(now time.Time) { b.lookingSince = now }

// Offer takes a new report of this node. It returns the message to send, or nil if nothing has changed and no
// repetition is due.
func (b *Board) Offer(now time.Time, r api.NodeReport) []byte {
	b.lookingSince = time.Time{}
	text, _ := json.Marshal(message{NodeReport: r, Rounds: true}) // strings, numbers and times of day
	if bytes.Equal(text, b.sent) {
		return b.Repeat(now)
	}
	b.own, b.sent = r, text
	return b.send(now)
}

// Repeat returns this node's last message if its repetition is due, and otherwise nil.
func (b *Board) Repeat(now time.Time) []byte {
	at, planned := b.NextRepeat(now)
	if !planned || now.Before(at) {
		return nil
	}
	return b.send(now)
}

// NextRepeat returns when to call Repeat. None is planned while the Board waits for an Offer or for a message.
func (b *Board) NextRepeat(now time.Time) (at time.Time, planned bool) {
	lookHangs := !b.lookingSince.IsZero() && now.Sub(b.lookingSince) >= answerLimit
	at = b.round.Next(RepeatPause)
	for _, p := range b.reports { // Only a call can show that a report is old, so an overdue one gets it at once.
		if overdueAt := p.at.Add(RepeatPause + cluster.RoundGrace); p.calledAt.IsZero() && overdueAt.Before(at) {
			at = overdueAt
		}
	}
	repeatable := b.sent != nil && !b.inFlight
	return at, repeatable && !lookHangs
}

func (b *Board) send(now time.Time) []byte {
	b.inFlight = true
	b.round.Sent(now)
	return b.sent
}

// NotSent says that the last message was lost, so that the next Offer returns one. Until that message has come back,
// inFlight stays set, and nothing is repeated.
func (b *Board) NotSent() { b.sent = nil }

// Step takes an event of the group. It returns this node's message if a member has come that needs it, or if another
// one has begun a round of repetitions.
func (b *Board) Step(now time.Time, ev cluster.Event) (send []byte) {
	switch ev := ev.(type) {
	case cluster.View:
		maps.DeleteFunc(b.reports, func(m cluster.Member, _ *posting) bool { return !ev.Has(m) })
		if len(ev.Joined) > 0 && b.sent != nil {
			return b.send(now)
		}
	case cluster.Message:
		b.post(now, ev)
		return b.Repeat(now)
	case cluster.Lost:
		b.reports, b.sent = nil, nil
	}
	return nil
}

// post keeps the report of a message. If the message is this node's own, the ring works, and the message is a call to
// the other nodes.
func (b *Board) post(now time.Time, m cluster.Message) {
	if m.From.Node == b.Node {
		b.inFlight = false
		for _, p := range b.reports {
			// A node that has sent in the last half of a pause belongs to this round already, and owes no answer.
			if p.calledAt.IsZero() && now.Sub(p.at) >= RepeatPause/2 {
				p.calledAt = now
			}
		}
	} else {
		b.round.Hear(now, RepeatPause)
	}
	delete(b.reports, m.From) // the old one is no longer true, even if the new one cannot be read
	p := &posting{at: now}
	if len(m.Payload) > maxReport || json.Unmarshal(m.Payload, &p.message) != nil {
		return
	}
	if b.reports == nil {
		b.reports = map[cluster.Member]*posting{}
	}
	p.ID = m.From.Node
	b.reports[m.From] = p
}

// Reports returns the reports by node id. One that is old has a problem that says so. The result is never nil.
func (b *Board) Reports(now time.Time) []api.NodeReport {
	out := []api.NodeReport{}
	for _, m := range slices.SortedFunc(maps.Keys(b.reports), cluster.Member.Compare) {
		p, own := b.reports[m], m.Node == b.Node
		r, age := p.NodeReport, now.Sub(p.at)
		ignoresCall := !p.calledAt.IsZero() && now.Sub(p.calledAt) >= answerLimit
		senderIsToBlame := own || ignoresCall
		if age >= oldAfter && senderIsToBlame {
			x := statuspage.OldReport(r.Node, api.Age{Lasting: age >= lastingAfter})
			if own && b.inFlight { // The newest report may say what is wrong with the ring.
				r, x = b.own, statuspage.RingStalled(r.Node, api.Age{Lasting: age >= lastingAfter})
				r.ID = m.Node
			}
			r.Problems = append(slices.Clip(r.Problems), x)
		}
		out = append(out, r)
	}
	return out
}
