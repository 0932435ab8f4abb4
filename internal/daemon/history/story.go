package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// LastHeard is a kind that only a Line has.
const LastHeard api.EventKind = "last-heard"

// namedServices is how many services the text of a line names. Ours.
const namedServices = 10

// Story is the answer of "haobox why NODE".
type Story struct {
	Node string `json:"node"`
	// State is what fenced says of the node now. It never comes from the history.
	State api.FenceState `json:"state"`
	// Notes say what could not be asked.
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
}

// narrator turns the events of a node into lines.
type narrator struct {
	lines []Line
	// joinedAt is when the node last joined, gone when it went after that, and reported when a
	// voter said so. Each is zero if that has not happened.
	joinedAt, goneAt, reportedAt time.Time
	failedAttempts               int
	// onlyDaemon says that nothing went but the node's fenced.
	onlyDaemon bool
}

// Narrate returns the story of a node, oldest first. events are all of fenced, and the moves
// from that node.
func Narrate(node string, events []api.Event) []Line {
	events = slices.SortedStableFunc(slices.Values(events), compare)
	t := narrator{lines: []Line{}}
	for i, e := range events {
		if e.Node != node {
			continue
		}
		l := Line{Time: e.Time, Kind: e.Kind, By: e.By, Detail: e.Detail}
		switch e.Kind {
		case api.EventFenced:
			t.fenced(e)
		case api.EventFenceFailed:
			t.fenceFailed(e)
		case api.EventMoved:
			t.moved(e)
		case api.EventLost:
			t.lost(e, l, witnessFenced(events, i))
		case api.EventJoined:
			if !joinsAgain(e, events[i+1:]) {
				t.rejoined(l)
			}
		default:
			t.other(l)
		}
	}
	slices.SortStableFunc(t.lines, func(a, b Line) int { return a.Time.Compare(b.Time) })
	return t.lines
}

func (t *narrator) addLine(l Line, format string, args ...any) {
	l.Text = fmt.Sprintf(format, args...)
	t.lines = append(t.lines, l)
}

func (t *narrator) other(l Line) {
	switch l.Kind {
	case api.EventReported:
		if l.Time.Sub(t.reportedAt) > skew {
			t.reportedAt = l.Time
		}
		t.addLine(l, "%s reported: %s", l.By, l.Detail)
	case api.EventRefuted:
		t.reportedAt = time.Time{}
		t.addLine(l, "it still answered, so the report of %s was ignored", l.By)
	case api.EventSwitchedOff:
		t.addLine(l, "%s began to switch it off, without waiting for the token timeout", l.By)
	case api.EventLeft:
		t.goneAt, t.onlyDaemon = l.Time, false
		t.addLine(l, "left in order, so it was not fenced%s", remark(l.Detail))
	case api.EventDaemonEnded:
		t.goneAt, t.onlyDaemon = l.Time, true
		t.addLine(l, "its fenced ended without leaving, as in a restart or a crash")
	}
}

func (t *narrator) lost(e api.Event, l Line, witnessFenced bool) {
	if witnessFenced {
		t.addLine(l, "%s lost contact with it, and was fenced itself", e.By)
		return
	}
	t.goneAt, t.onlyDaemon = e.Time, false
	if heard := e.LastHeardAt; !heard.IsZero() {
		// A voter reports what has happened already, so its line comes after this one.
		if before := t.reportedAt.Add(-time.Millisecond); before.Before(heard) && heard.Sub(before) < skew {
			heard = before
		}
		t.goneAt = slices.MaxFunc([]time.Time{heard, t.joinedAt}, time.Time.Compare)
		t.addLine(Line{Time: t.goneAt, Kind: LastHeard}, "last heard at about this time")
	}
	t.addLine(l, "token lost: %s no longer heard it", e.By)
}

// witnessFenced reports whether a loss was seen from the losing side of a split: its witness
// was fenced in that life, and the node that it missed was not.
func witnessFenced(events []api.Event, loss int) (fenced bool) {
	node, witness := events[loss].Node, events[loss].By
	for i, e := range events {
		switch {
		case e.Kind != api.EventFenced && e.Kind != api.EventJoined:
		case e.Node == node && i > loss:
			return false
		case e.Node == witness && e.Kind == api.EventJoined && i > loss:
			return fenced
		case e.Node == witness:
			fenced = e.Kind == api.EventFenced
		}
	}
	return fenced
}

// joinsAgain reports whether the same daemon joins once more without having gone. One that starts
// before its node has found the others begins a domain of its own.
func joinsAgain(join api.Event, later []api.Event) bool {
	i := slices.IndexFunc(later, func(e api.Event) bool {
		return e.Node == join.Node &&
			slices.Contains([]api.EventKind{api.EventJoined, api.EventLeft, api.EventLost, api.EventDaemonEnded},
				e.Kind)
	})
	return i >= 0 && later[i].Kind == api.EventJoined && later[i].Instance == join.Instance &&
		later[i].Time.Sub(join.Time) < skew
}

func (t *narrator) rejoined(l Line) {
	away := l.Time.Sub(t.goneAt)
	switch {
	case !t.goneAt.IsZero() && t.onlyDaemon:
		l.Seconds = away.Seconds()
		t.addLine(l, "its fenced is back after %s", length(away))
	case !t.goneAt.IsZero():
		l.Seconds = away.Seconds()
		t.addLine(l, "back in the cluster after %s", length(away))
	case !t.joinedAt.IsZero():
		t.addLine(l, "joined the cluster again; no node saw it go, as when all fail at once")
	default:
		t.addLine(l, "joined the cluster")
	}
	*t = narrator{lines: t.lines, joinedAt: l.Time}
}

// opLine is the line of an operation, and its device in words.
func opLine(e api.Event) (l Line, device string) {
	op := e.Op
	l = Line{Time: op.End.UTC(), Kind: e.Kind, By: e.By, How: op.How.String(), Agent: op.Agent, Detail: op.Detail,
		Seconds: op.End.Sub(op.Start).Seconds()}
	if op.Agent == "" {
		return l, ""
	}
	l.Method, l.Device = cmp.Or(e.Method, fmt.Sprint("#", op.Method+1)), cmp.Or(e.Device, fmt.Sprint("#", op.Device+1))
	return l, fmt.Sprintf(" with method %s, device %s (%s)", l.Method, l.Device, op.Agent)
}

// fenceFailed makes one line of the failures in a row, with the last one's reason.
func (t *narrator) fenceFailed(e api.Event) {
	l, device := opLine(e)
	l.Time, t.onlyDaemon = e.Time, false
	t.failedAttempts += e.Op.Attempts
	if last := len(t.lines) - 1; last >= 0 && t.lines[last].Kind == api.EventFenceFailed {
		l.Time, t.lines = t.lines[last].Time, t.lines[:last]
	}
	took := e.Op.End.Sub(l.Time)
	l.Failed, l.Seconds = t.failedAttempts, took.Seconds()
	t.addLine(l, "%s could not fence it%s, %s in %s: %s", e.By, device, attempts(t.failedAttempts), length(took),
		cmp.Or(e.Op.Detail, e.Op.Code.String()))
}

func (t *narrator) fenced(e api.Event) {
	op := e.Op
	l, device := opLine(e)
	l.Failed = t.failedAttempts
	notes := ""
	if op.Reason == api.ReasonStartup {
		notes += "; it had not been seen since the cluster started"
	}
	switch {
	case op.How == api.HowMember: // its join follows
		return
	case op.How == api.HowOverride:
		t.addLine(l, "fenced by hand: an administrator on %s confirmed that it is off (fence_ack_manual)%s", e.By, notes)
	case op.How == api.HowExternal:
		t.addLine(l, "fenced by hand, with fence_node%s", notes)
	case op.Code == api.CodeStatusOff && op.Reason == api.ReasonStartup:
		t.addLine(l, "%s found it off%s%s", e.By, device, notes)
	default:
		if op.Method > 0 {
			notes += "; the methods before that one failed"
		}
		if t.failedAttempts > 0 {
			notes += "; " + attempts(t.failedAttempts) + " had failed"
		}
		t.addLine(l, "fenced by %s in %s%s%s%s", e.By, length(op.End.Sub(op.Start)), device, notes, remark(op.Detail))
	}
	t.goneAt, t.onlyDaemon = cmp.Or(t.goneAt, l.Time), false
}

// moved adds a service to the line of its new node, unless something else has happened since.
func (t *narrator) moved(e api.Event) {
	at := len(t.lines)
	for i := at - 1; i >= 0 && t.lines[i].Kind == api.EventMoved; i-- {
		if t.lines[i].To == e.To {
			at = i
		}
	}
	if at == len(t.lines) {
		t.lines = append(t.lines, Line{Time: e.Time, Kind: api.EventMoved, To: e.To, Detail: e.Detail})
	}
	l := &t.lines[at]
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
	return d.Round(time.Second).String()
}

// Text is the output of "haobox why NODE". zone is where times are shown.
func (s *Story) Text(zone *time.Location) string {
	var b strings.Builder
	fmt.Fprintf(&b, cmp.Or(map[api.FenceState]string{
		api.NodeMember: "%s is a member of the cluster.\n",
		api.NodeVictim: "%s is waiting to be fenced.\n",
		api.NodeOff:    "%s was fenced or found off, and is not back.\n",
		api.NodeLeft:   "%s has left the cluster in order.\n",
	}[s.State], "The present state of %s is not known.\n"), s.Node)
	for _, note := range s.Notes {
		b.WriteString(note + "\n")
	}
	if len(s.Lines) == 0 {
		b.WriteString("\nNothing about it is in the history.\n")
	}
	for i, l := range s.Lines {
		if i == 0 || s.Lines[i-1].Kind == api.EventJoined {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "%s  %s\n", l.Time.In(zone).Format(time.DateTime), l.Text)
	}
	return b.String()
}
