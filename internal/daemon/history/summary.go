// This file makes the first sentence of "haobox why NODE". A Story has the events of one node as lines, oldest first.
// They are split into "stays", each from one join to the next, and the last one or two give the reason why the node
// went.

package history

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// Summary says in one sentence what state the node is in, and why. zone is where times are shown.
func (s *Story) Summary(zone *time.Location) string {
	present, previous := s.lastStays()
	_, because := present.end() // Like all clauses here, it begins with its own space or punctuation.
	switch s.State {
	case api.NodeVictim:
		return s.Node + " is waiting to be fenced" + because + "."
	case api.NodeOff:
		if because == "" {
			return s.Node + " was fenced or found to be off, and has not rejoined."
		}
		return s.Node + " was fenced" + because + ", and has not rejoined."
	case api.NodeLeft:
		return s.Node + " left the cluster cleanly" + because + "."
	case api.NodeMember:
		return s.Node + " is a member of the cluster" + cmp.Or(s.standby(), previous.recall(zone)) + "."
	}
	return "The current state of " + s.Node + " is not known."
}

// standby returns the clause for a node that is on standby, or "".
func (s *Story) standby() string {
	if !s.Standby {
		return ""
	}
	// The text of the latest request says who has put it on standby. A request that was taken back does not count.
	for _, l := range slices.Backward(s.Lines) {
		if l.requests(api.ActionEndStandby) {
			break
		}
		if l.requests(api.ActionStandby) {
			return ", but " + l.Text
		}
	}
	return ", but is on standby"
}

// requests reports whether the line is about a request for an action.
func (l Line) requests(action api.Action) bool {
	return l.Kind == api.EventRequested && l.Origin.Action == action
}

// stay has the lines between two joins of a node.
type stay []Line

// lastStays returns the lines since the last join, and those between it and the join before.
func (s *Story) lastStays() (present, previous stay) {
	for _, l := range s.Lines {
		if l.Kind == api.EventJoined {
			present, previous = nil, present
		} else {
			present = append(present, l)
		}
	}
	return present, previous
}

// end returns the first line that shows the node to be gone, or else the last line. because is a clause with the first
// sign of that end, or "" if there is none.
//
// A sign before a refutation does not count, because the node was still running then.
func (s stay) end() (last Line, because string) {
	for _, l := range s {
		last = l
		if l.Kind == api.EventRefuted {
			because = ""
		}
		if l.Kind == api.EventLeft { // What was reported before has not ended the node.
			return l, l.explains()
		}
		because = cmp.Or(because, l.explains())
		if l.Kind == api.EventFenced || l.Kind == api.EventFenceFailed {
			break
		}
	}
	return last, because
}

// explains returns the line as the reason for the end of a stay, or "" if it cannot be that.
func (l Line) explains() string {
	isRequest := l.Kind == api.EventRequested || l.Kind == api.EventAnswered
	switch {
	case isRequest:
		return "" // Its effect has a line, if it had one.
	case l.Kind == api.EventDecided:
		return " because " + l.failedStop()
	case l.Origin.Action != "":
		return " because " + l.Origin.Asked("it")
	case l.Kind == api.EventReported:
		return " after a report from " + l.By + " (" + l.Detail + ")"
	case l.Kind == api.EventLost:
		return " because it stopped responding"
	}
	return ""
}

// failedStop returns the clause for a line of the kind api.EventDecided.
func (l Line) failedStop() string {
	return strings.TrimPrefix(l.Origin.Service, "service:") + " could not be stopped there"
}

// recall returns a clause that says how an earlier stay has ended, or "".
func (s stay) recall(zone *time.Location) string {
	last, because := s.end()
	if last.Kind == api.EventLeft {
		return "; it last left at " + last.Time.In(zone).Format(time.DateTime) + because
	}
	if i := slices.IndexFunc(s, func(l Line) bool { return l.Kind == api.EventFenced }); i >= 0 && because != "" {
		return "; it was last fenced at " + s[i].Time.In(zone).Format(time.DateTime) + because
	}
	return ""
}
