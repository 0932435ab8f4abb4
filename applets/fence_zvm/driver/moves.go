// This file follows live relocations of guests between the members (the z/VM systems) of an SSI cluster. fenced is
// told while a guest moves; each report expires, so it is repeated until the move ends. The watcher also asks whether
// a guest has moved recently. A logoff event may then only mean that the old member has removed its copy of the guest.

package zvmdriver

import (
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/api"
)

const (
	// moveLimit is how long a relocation counts if no event reports its end. Our choice: z/VM sets no limit by
	// default, and copies the memory of a large guest in minutes.
	moveLimit = 15 * time.Minute
	// moveEcho is how long after the end of a relocation further events may still belong to it: the other member's
	// report of the end, or a logoff on the old member. Our choice.
	moveEcho = 30 * time.Second
	// moveRenewal is the least time between two reports of one relocation. The subscription shows that it works at
	// least every HeartbeatEvery, so the report comes within fencing.WatchLease.
	moveRenewal = HeartbeatEvery / 2
)

// movesGuest reports whether an event is a step of a relocation. These six kinds have consecutive numbers. Each member
// has one for the start (GuestLeaves, GuestArrives), one for a success, and one for a relocation that was given up.
func movesGuest(k smapi.GuestEventKind) bool {
	return k >= smapi.GuestLeaves && k <= smapi.GuestStaysAway
}

// moves follows the relocations of a device's guests. Both members report each step, in either order. Any goroutine
// may call its methods.
type moves struct {
	// report tells fenced. It is called with mu held, so that no renewal overtakes the end.
	report func(verb api.VoteVerb, guest, event string)

	mu sync.Mutex
	// last holds the last relocation of each guest.
	last map[string]move
}

// move is one relocation.
type move struct {
	begun, reported time.Time
	// ended is zero while the guest moves.
	ended time.Time
}

func (m move) underWay(now time.Time) bool { return m.ended.IsZero() && now.Sub(m.begun) < moveLimit }

// record takes a step of a relocation. Of the two members' events for a start or an end, it reports only the first.
// It reports an end also if the start was missed. VoteArrived stands for any end, even on the old member.
func (all *moves) record(now time.Time, e smapi.GuestEvent) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.last == nil {
		all.last = map[string]move{}
	}
	m, event := all.last[e.Guest], "guest "+e.Guest+": "+e.String()
	starts := e.Kind == smapi.GuestLeaves || e.Kind == smapi.GuestArrives
	justEnded := now.Sub(m.ended) < moveEcho // The zero time, of a move without an end, is long ago.
	switch {
	case starts && !m.underWay(now):
		all.last[e.Guest] = move{begun: now, reported: now}
		all.report(api.VoteMoving, e.Guest, event)
	case !starts && !justEnded:
		all.last[e.Guest] = move{ended: now}
		all.report(api.VoteArrived, e.Guest, event)
	}
}

// renew repeats the reports of the relocations that are under way.
func (all *moves) renew(now time.Time) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for guest, m := range all.last {
		if m.underWay(now) && now.Sub(m.reported) >= moveRenewal {
			all.last[guest] = move{begun: m.begun, reported: now}
			all.report(api.VoteMoving, guest, "guest "+guest+": relocation is still in progress")
		}
	}
}

// recent reports whether a logoff of a guest may belong to a relocation.
func (all *moves) recent(now time.Time, guest string) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	m := all.last[guest]
	return m.underWay(now) || now.Sub(m.ended) < moveEcho
}

// forget drops all relocations, because their ends may have been missed.
func (all *moves) forget() {
	all.mu.Lock()
	defer all.mu.Unlock()
	clear(all.last)
}
