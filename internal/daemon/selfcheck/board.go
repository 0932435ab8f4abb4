package selfcheck

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/health"
)

const (
	// maxReport bounds a report, in bytes. Our choice: one with every problem has a tenth of that.
	maxReport = 64 << 10
	// RepeatPause is the longest pause before a node repeats a report that has not changed.
	RepeatPause = cluster.Beat
	// A report is old after oldAfter, if this node's own have gone round the ring missedRounds times meanwhile. So a
	// ring that stands still, or a pause of this node, is not held against the others. Both are our choice.
	oldAfter     = 10 * time.Second
	missedRounds = 3
	// lastingAfter is when an old report needs a person. Our choice: by then, systemd has restarted a daemon that
	// hangs, and corosync has formed a new ring.
	lastingAfter = 30 * time.Second
)

// Board holds the newest report of each member of the group, and says when this node has to send its own.
type Board struct {
	// Node is this node.
	Node cluster.NodeID

	reports map[cluster.Member]*posting
	// own is this node's newest report, and sent its encoding.
	own    api.NodeReport
	sent   []byte
	sentAt time.Time
	// inFlight says that it has not come back yet.
	inFlight bool
}

// posting is a report that has arrived.
type posting struct {
	report api.NodeReport
	at     time.Time
	// missed counts this node's reports that have come back since.
	missed int
}

// Offer takes a new report of this node. It returns the message to send, or nil if that is not necessary yet.
func (b *Board) Offer(now time.Time, r api.NodeReport) []byte {
	text, _ := json.Marshal(r) // strings, numbers and times of day
	if bytes.Equal(text, b.sent) && (b.inFlight || now.Sub(b.sentAt) < cluster.UntilBeat(b.sentAt)) {
		return nil
	}
	b.own, b.sent, b.sentAt, b.inFlight = r, text, now, true
	return text
}

// NotSent says that the last message was lost, so that the next Offer returns one.
func (b *Board) NotSent() { b.sent = nil }

// Step takes an event of the group. If a member has come that needs this node's report, it returns that message.
func (b *Board) Step(now time.Time, ev cluster.Event) (send []byte) {
	switch ev := ev.(type) {
	case cluster.View:
		maps.DeleteFunc(b.reports, func(m cluster.Member, _ *posting) bool { return !ev.Has(m) })
		if len(ev.Joined) > 0 {
			return b.sent
		}
	case cluster.Message:
		b.post(now, ev)
	case cluster.Lost:
		b.reports, b.sent = nil, nil
	}
	return nil
}

func (b *Board) post(now time.Time, m cluster.Message) {
	delete(b.reports, m.From) // the old one is no longer true, even if the new one cannot be read
	if m.From.Node == b.Node {
		b.inFlight = false
		for _, p := range b.reports {
			p.missed++
		}
	}
	var r api.NodeReport
	if len(m.Payload) > maxReport || json.Unmarshal(m.Payload, &r) != nil {
		return
	}
	if b.reports == nil {
		b.reports = map[cluster.Member]*posting{}
	}
	r.ID = m.From.Node
	b.reports[m.From] = &posting{report: r, at: now}
}

// Reports returns the reports by node id. One that is old has a problem that says so. The result is never nil.
func (b *Board) Reports(now time.Time) []api.NodeReport {
	out := []api.NodeReport{}
	for _, m := range slices.SortedFunc(maps.Keys(b.reports), cluster.Member.Compare) {
		p, own := b.reports[m], m.Node == b.Node
		r, age := p.report, now.Sub(p.at)
		if age >= oldAfter && (own || p.missed >= missedRounds) {
			x := health.OldReport(r.Node, api.Age{Lasting: age >= lastingAfter})
			if own && b.inFlight { // The newest report may say what is wrong with the ring.
				r, x = b.own, health.RingStalled(r.Node, api.Age{Lasting: age >= lastingAfter})
				r.ID = m.Node
			}
			r.Problems = append(slices.Clip(r.Problems), x)
		}
		out = append(out, r)
	}
	return out
}
