// This file turns the events of one node into the lines that "haobox why NODE" prints, which are its Story. A
// "witness" is the node that has recorded an event. A "voter" is a source of reports that a guest has ended, such as
// its hypervisor. Each node stamps events with its own clock, so times that are less than skew apart may be in either
// order.

package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
)

// LastHeard is the kind of the Line that estimates when a lost node was last heard. No event has this kind.
const LastHeard api.EventKind = "last-heard"

// namedServices is how many services the text of a line names. Our choice.
const namedServices = 10

// Story is the answer of "haobox why NODE".
type Story struct {
	Node string `json:"node"`
	// State is what fenced says of the node now. It never comes from the history.
	State api.FenceState `json:"state"`
	// Standby is true if rgmanager says that the node is on standby now.
	Standby bool `json:"standby,omitempty"`
	// Notes say what could not be asked, and what the history does not know.
	Notes []string `json:"notes,omitempty"`
	Lines []Line   `json:"events"`
}

// Line is one step of a story. Its other fields are for scripts, and say what Text says.
type Line struct {
	Time time.Time     `json:"time"`
	Kind api.EventKind `json:"kind"`
	Text string        `json:"text"`
	// By is as in Event, and How as in fence_history(8).
	By     string `json:"by,omitempty"`
	How    string `json:"how,omitempty"`
	Method string `json:"method,omitempty"`
	Device string `json:"device,omitempty"`
	Agent  string `json:"agent,omitempty"`
	Detail string `json:"detail,omitempty"`
	// Seconds is how long a fencing took or failed, or how long the node was away.
	Seconds float64 `json:"seconds,omitempty"`
	// Failed counts the failed attempts to fence the node since it went.
	Failed   int      `json:"failed_attempts,omitempty"`
	To       string   `json:"to,omitempty"`
	Services []string `json:"services,omitempty"`
	// Origin has the request that the line is, or that has brought its event about.
	Origin api.Origin `json:"origin,omitzero"`
}

// narrator turns the events of a node into lines.
type narrator struct {
	lines []Line
	// joinedAt is when the node last joined, or zero.
	joinedAt time.Time
	// goneAt is when it went after that, or zero.
	goneAt time.Time
	// reportedAt is when a voter reported it after that, or zero.
	reportedAt time.Time
	// failedAttempts counts the failed attempts to fence it since it last joined.
	failedAttempts int
	// onlyDaemon is true if only the node's fenced went.
	onlyDaemon bool
}

// Narrate returns the story of a node, oldest first. events are rgmanager's events about that node, and
// fenced's about all nodes: what became of a witness decides how its report is told.
func Narrate(node string, events []api.Event) []Line {
	events = Link(events).Events
	n := narrator{lines: []Line{}}
	for i, e := range events {
		if e.Node != node {
			continue
		}
		l := Line{Time: e.Time, Kind: e.Kind, By: e.By, Detail: e.Detail, Origin: e.Origin}
		switch e.Kind {
		case api.EventFenced:
			n.fenced(e)
		case api.EventFenceFailed:
			n.fenceFailed(e)
		case api.EventRequested:
			n.addLine(l, "%s", e.Origin.Asked("it"))
		case api.EventAnswered:
			if !e.Outcome.OK { // Other lines tell of a success.
				n.addLine(l, "the request to %s it failed%s", e.Origin.Action, remark(e.Outcome.Text))
			}
		case api.EventMoved:
			n.moved(e)
		case api.EventDecided:
			l.Services, l.Origin = []string{e.Service}, e.Decision.Origin
			n.addLine(l, "%s%s, so hardrecovery had it fenced", l.failedStop(), remark(l.Origin.Detail))
		case api.EventLost:
			n.lost(e, l, witnessFenced(events, i))
		case api.EventJoined:
			n.rejoined(l)
		default:
			n.other(l)
		}
	}
	slices.SortStableFunc(n.lines, func(a, b Line) int { return a.Time.Compare(b.Time) })
	return n.lines
}

func (n *narrator) addLine(l Line, format string, args ...any) {
	l.Text = fmt.Sprintf(format, args...)
	n.lines = append(n.lines, l)
}

// other adds the line of an event whose kind needs no details beyond those in l.
func (n *narrator) other(l Line) {
	switch l.Kind {
	case api.EventReported:
		// Reports within skew are about the same end of the node, so the first one counts.
		if l.Time.Sub(n.reportedAt) > skew {
			n.reportedAt = l.Time
		}
		n.addLine(l, "%s reported: %s", l.By, l.Detail)
	case api.EventRefuted:
		n.reportedAt = time.Time{}
		n.addLine(l, "it still answered, so the report of %s was ignored", l.By)
	case api.EventSwitchedOff:
		n.addLine(l, "%s began to switch it off, without waiting for the token timeout", l.By)
	case api.EventLeft:
		n.goneAt, n.onlyDaemon = l.Time, false
		n.addLine(l, "left the cluster cleanly, so it was not fenced%s", remark(l.Detail))
	case api.EventDaemonEnded:
		n.goneAt, n.onlyDaemon = l.Time, true
		n.addLine(l, "its fenced daemon was restarted or crashed")
	}
}

// lost tells that a witness has lost contact with the node. witnessFenced says that the witness was the one to go.
func (n *narrator) lost(e api.Event, l Line, witnessFenced bool) {
	if witnessFenced {
		n.addLine(l, "%s lost contact with it, and was fenced itself", e.By)
		return
	}
	// Each side of a split has its own witness. Only the first one's event says when the node went.
	if n.goneAt.IsZero() || n.onlyDaemon {
		n.goneAt, n.onlyDaemon = e.Time, false
		if !e.LastHeardAt.IsZero() {
			n.goneAt = n.plausibleLastHeard(e.LastHeardAt)
			n.addLine(Line{Time: n.goneAt, Kind: LastHeard}, "last heard at about this time")
		}
	}
	n.addLine(l, "token lost: %s lost contact with it", e.By)
}

// plausibleLastHeard corrects a witness's estimate, so that the lines are in a possible order. The node was last heard
// after it joined, and before a voter reported its end.
func (n *narrator) plausibleLastHeard(heard time.Time) time.Time {
	beforeReport := n.reportedAt.Add(-time.Millisecond)
	if beforeReport.Before(heard) && heard.Sub(beforeReport) < skew {
		heard = beforeReport
	}
	return slices.MaxFunc([]time.Time{heard, n.joinedAt}, time.Time.Compare)
}

// witnessFenced reports whether the loss events[loss] was seen from the losing side of a split. That is so if the
// witness was fenced before it next joined, and the lost node has neither been fenced nor joined in between. The loop
// also reads the events before the loss, because the clocks may have put the fencing of the witness there.
func witnessFenced(events []api.Event, loss int) (fenced bool) {
	node, witness := events[loss].Node, events[loss].By
	for i, e := range events {
		if e.Kind != api.EventFenced && e.Kind != api.EventJoined {
			continue
		}
		switch {
		case e.Node == node && i > loss:
			return false
		case e.Node != witness:
			continue
		case e.Kind == api.EventJoined && i > loss:
			return fenced
		default:
			fenced = e.Kind == api.EventFenced
		}
	}
	return fenced
}

// rejoined tells of a join, and forgets what was known of the node's absence.
func (n *narrator) rejoined(l Line) {
	away := l.Time.Sub(n.goneAt)
	switch {
	case !n.goneAt.IsZero() && n.onlyDaemon:
		l.Seconds = away.Seconds()
		n.addLine(l, "its fenced daemon is back after %s", length(away))
	case !n.goneAt.IsZero():
		l.Seconds = away.Seconds()
		n.addLine(l, "back in the cluster after %s", length(away))
	case l.Detail == api.AfterSplit: // Another side has told of its return.
		return
	case !n.joinedAt.IsZero(): // All nodes may have failed at once, or it has restarted without a witness.
		n.addLine(l, "joined the cluster again; no node has recorded when or why it left")
	default:
		n.addLine(l, "joined the cluster")
	}
	*n = narrator{lines: n.lines, joinedAt: l.Time}
}

// opLine returns the line for the fence operation e.Op, without its text, and a phrase that names its device, or "".
func opLine(e api.Event) (l Line, device string) {
	op := e.Op
	l = Line{Time: op.End.UTC(), Kind: e.Kind, By: e.By, How: op.How.String(), Agent: op.Agent, Detail: op.Detail,
		Seconds: op.End.Sub(op.Start).Seconds(), Origin: e.Origin}
	if op.Agent == "" || op.How == api.HowExternal {
		return l, ""
	}
	l.Method, l.Device = cmp.Or(e.Method, fmt.Sprint("#", op.Method+1)), cmp.Or(e.Device, fmt.Sprint("#", op.Device+1))
	return l, fmt.Sprintf(" with method %s, device %s (%s)", l.Method, l.Device, op.Agent)
}

// fenceFailed makes one line of the failures in a row, with the last one's reason.
func (n *narrator) fenceFailed(e api.Event) {
	l, device := opLine(e)
	l.Time, n.onlyDaemon = e.Time, false
	n.failedAttempts += e.Op.Attempts
	if last := len(n.lines) - 1; last >= 0 && n.lines[last].Kind == api.EventFenceFailed {
		l.Time, n.lines = n.lines[last].Time, n.lines[:last]
	}
	took := e.Op.End.Sub(l.Time)
	l.Failed, l.Seconds = n.failedAttempts, took.Seconds()
	n.addLine(l, "%s could not fence it%s, %s in %s: %s", e.By, device, attempts(n.failedAttempts), length(took),
		cmp.Or(e.Op.Detail, e.Op.Code.String()))
}

func (n *narrator) fenced(e api.Event) {
	op := e.Op
	l, device := opLine(e)
	l.Failed = n.failedAttempts
	notes := ""
	if op.Reason == api.ReasonStartup {
		notes += "; it had not been seen since the cluster started"
	}
	switch {
	case op.How == api.HowMember: // The node came back instead of being fenced. Its join has a line of its own.
		return
	case op.How == api.HowOverride:
		n.addLine(l, "fenced by hand: an administrator on %s confirmed that it is off%s",
			e.By, notes)
	case op.How == api.HowExternal && op.Agent != "":
		n.addLine(l, "fenced on request by %s in %s with %s%s", e.By, length(op.End.Sub(op.Start)), op.Agent, notes)
	case op.How == api.HowExternal:
		n.addLine(l, "fenced on request%s", notes)
	case op.Code == api.CodeStatusOff && op.Reason == api.ReasonStartup:
		n.addLine(l, "%s found it off%s%s", e.By, device, notes)
	default:
		if op.Method > 0 {
			notes += "; the earlier methods failed"
		}
		if n.failedAttempts > 0 {
			notes += "; " + attempts(n.failedAttempts) + " had failed"
		}
		n.addLine(l, "fenced by %s in %s%s%s%s", e.By, length(op.End.Sub(op.Start)), device, notes, remark(op.Detail))
	}
	n.goneAt, n.onlyDaemon = cmp.Or(n.goneAt, l.Time), false
}

// moved adds a service to the line of its new node, unless something else has happened since.
func (n *narrator) moved(e api.Event) {
	at := len(n.lines)
	for i := at - 1; i >= 0 && n.lines[i].Kind == api.EventMoved; i-- {
		if n.lines[i].To == e.To {
			at = i
		}
	}
	if at == len(n.lines) {
		n.lines = append(n.lines, Line{Time: e.Time, Kind: api.EventMoved, To: e.To, Detail: e.Detail})
	}
	l := &n.lines[at]
	l.Services = append(l.Services, e.Service)
	names := slices.Clone(l.Services[:min(len(l.Services), namedServices)])
	for i := range names {
		names[i] = strings.TrimPrefix(names[i], "service:")
	}
	l.Text = strings.Join(names, ", ")
	if more := len(l.Services) - len(names); more > 0 {
		l.Text += fmt.Sprint(" and ", more, " more")
	}
	verb := " moved to "
	if e.To == e.Node {
		verb = " started again on "
	}
	l.Text += verb + e.To + remark(l.Detail)
}

func remark(detail string) string {
	if detail == "" {
		return ""
	}
	return "; " + detail
}

func attempts(n int) string {
	if n == 1 {
		return "1 attempt"
	}
	return fmt.Sprint(n, " attempts")
}

func length(d time.Duration) string {
	if d < time.Minute {
		return fmt.Sprintf("%.1f s", max(d, 0).Seconds())
	}
	return phrase.Duration(d.Round(time.Second))
}

// Text is the output of "haobox why NODE", with the newest line first and the times in zone. A blank line separates
// each absence of the node, which ends with a join, from the next.
func (s *Story) Text(zone *time.Location) string {
	var b strings.Builder
	b.WriteString(s.Summary(zone) + "\n")
	for _, note := range s.Notes {
		b.WriteString(note + "\n")
	}
	if len(s.Lines) == 0 {
		b.WriteString("\nThe history has no events for it.\n")
	}
	for i, l := range slices.Backward(s.Lines) {
		if i == len(s.Lines)-1 || l.Kind == api.EventJoined {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "%s  %s\n", l.Time.In(zone).Format(time.DateTime), l.Text)
	}
	return b.String()
}
