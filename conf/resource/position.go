// This file compares the data of the instances of a replicated database, so that a failover can tell whether a standby
// has all commits. The database writes one log, and each promotion begins a new timeline at the offset that the new
// primary has reached. Offsets alone prove nothing: if timeline 2 begins at 100, an old primary that has written up to
// 120 on timeline 1 has commits that timeline 2 lacks, however long that grows.

package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MaxTimelines is how many timelines a Position keeps of its history. Our choice: an instance that has missed more
// promotions than that needs a rebuild anyway.
const MaxTimelines = 64

// Timeline is the part of a database's log that one primary has written, from its promotion on.
type Timeline struct {
	ID uint32 `json:"id" cbor:"1,keyasint,omitempty"`
	// Begin is the offset in the log at which it branches off its parent, in bytes.
	Begin uint64 `json:"begin" cbor:"2,keyasint,omitempty"`
}

// Position says which data an instance of a database holds. The zero value is an instance without usable data.
type Position struct {
	// System identifies the database, and is the same on all of its instances. It has no blanks.
	System string `json:"system" cbor:"1,keyasint,omitempty"`
	// History has the last MaxTimelines timelines that lead to End, oldest first. It is empty only in the zero value.
	History []Timeline `json:"history" cbor:"2,keyasint,omitempty"`
	// End is the offset in the log behind the last complete record, in bytes.
	End uint64 `json:"end" cbor:"3,keyasint,omitempty"`
}

// NewPosition returns the position of a log that ends at end. It drops the last timelines of the history if they begin
// at end or later, because they hold none of the data yet. The first timeline is exempt from that. Of the rest, it
// keeps the last MaxTimelines.
func NewPosition(system string, history []Timeline, end uint64) Position {
	for len(history) > 1 && history[len(history)-1].Begin >= end {
		history = history[:len(history)-1]
	}
	return Position{system, slices.Clone(history[max(0, len(history)-MaxTimelines):]), end}
}

// Empty reports whether the position is that of an instance without usable data.
func (p Position) Empty() bool { return len(p.History) == 0 }

// Timeline returns the timeline on which the data end, or the zero value if there are none.
func (p Position) Timeline() Timeline {
	if p.Empty() {
		return Timeline{}
	}
	return p.History[len(p.History)-1]
}

// Tip returns the position without its earlier timelines. That is enough for the argument of Contains.
func (p Position) Tip() Position {
	if p.Empty() {
		return Position{}
	}
	return Position{p.System, []Timeline{p.Timeline()}, p.End}
}

// Contains reports whether an instance at p is known to have every commit of an instance at other. See also
// TooFarFrom.
func (p Position) Contains(other Position) bool {
	switch {
	case other.Empty():
		return true
	case p.Empty() || p.System != other.System:
		return false
	}
	i := slices.Index(p.History, other.Timeline())
	switch {
	case i < 0: // other is on a branch or a later timeline, or is older than the history.
		return false
	case i+1 < len(p.History): // p has left other's timeline, and lacks what was written on it afterwards.
		return other.End <= p.History[i+1].Begin
	}
	return other.End <= p.End
}

// TooFarFrom reports whether other ends before the history that p keeps. Whether p contains it is then unknown: it may
// be on an ancestor, on a branch, or past the end of its timeline.
func (p Position) TooFarFrom(other Position) bool {
	if p.Empty() || other.Empty() {
		return false
	}
	if p.System != other.System {
		return false
	}
	return other.Timeline().ID < p.History[0].ID && other.End <= p.History[0].Begin
}

// Equal reports whether two instances hold the same data.
func (p Position) Equal(other Position) bool {
	return p.System == other.System && p.End == other.End && p.Timeline() == other.Timeline()
}

// String returns the end as PostgreSQL writes it, "0/3000060 on timeline 3", or "no data".
func (p Position) String() string {
	if p.Empty() {
		return "no data"
	}
	return fmt.Sprintf("%X/%X on timeline %d", p.End>>32, uint32(p.End), p.Timeline().ID)
}

// Text returns the form that ParsePosition reads: "SYSTEM END ID:BEGIN ...", with decimal numbers. It is "" for the
// zero value.
func (p Position) Text() string {
	if p.Empty() {
		return ""
	}
	return fmt.Sprint(p.System, " ", p.End, " ", TimelinesText(p.History))
}

// ParsePosition reads the result of Position.Text. It reports false for anything else.
func ParsePosition(text string) (Position, bool) {
	system, rest, _ := strings.Cut(text, " ")
	digits, rest, _ := strings.Cut(rest, " ")
	end, err := strconv.ParseUint(digits, 10, 64)
	history, _ := ParseTimelines(rest) // It is empty after an error.
	if err != nil || len(history) == 0 {
		return Position{}, text == "" // The empty text is that of the zero value.
	}
	return Position{system, history, end}, true
}

// TimelinesText returns the form that ParseTimelines reads: "ID:BEGIN ID:BEGIN".
func TimelinesText(all []Timeline) string {
	words := make([]string, len(all))
	for i, t := range all {
		words[i] = fmt.Sprint(t.ID, ":", t.Begin)
	}
	return strings.Join(words, " ")
}

// ParseTimelines reads the result of TimelinesText for at most MaxTimelines. It reports false for anything else.
func ParseTimelines(text string) (all []Timeline, ok bool) {
	for word := range strings.FieldsSeq(text) {
		first, second, _ := strings.Cut(word, ":")
		id, err1 := strconv.ParseUint(first, 10, 32)
		begin, err2 := strconv.ParseUint(second, 10, 64)
		if err1 != nil || err2 != nil {
			return nil, false
		}
		if len(all) == MaxTimelines {
			return nil, false
		}
		all = append(all, Timeline{uint32(id), begin})
	}
	return all, true
}
