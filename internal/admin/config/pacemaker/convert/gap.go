// The import lists what will differ from Pacemaker, in sentences for people. Package compare then simulates failures
// under both cluster managers, and accepts only differences that were listed. This file connects the two: a gap says
// which failures (Trouble) of which resources can have which results (Effect). An item is a primitive, or the promoted
// role of a clone.

package convert

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Trouble is a set of things that can go wrong with a primitive.
type Trouble uint8

// The troubles.
const (
	FailedCheck Trouble = 1 << iota
	// FailedStart is on one node, and StartsNowhere on all.
	FailedStart
	StartsNowhere
	FailedStop
	FailedPromotion
	// LostRole is a promotion that does not hold.
	LostRole
	// Banned means that haobox has tried a node that Pacemaker had banned for an earlier trouble.
	Banned

	anyFailure = FailedCheck | FailedStart | StartsNowhere | FailedStop | FailedPromotion | LostRole
)

// Effect is a set of ways in which two clusters can end differently.
type Effect uint8

// The effects.
const (
	// Restarts means that a primitive has restarted in only one of them.
	Restarts Effect = 1 << iota
	// Moves means that it runs on other nodes.
	Moves
	// RunsLess and RunsMore mean that haobox has fewer or more instances of it, or of its promoted role.
	RunsLess
	RunsMore
	// Fences means that a node was fenced in only one of them.
	Fences

	anyPlace = Restarts | Moves | RunsLess | RunsMore
)

// gap is a line of the list Differs in the terms of the check: which troubles of which items can have which effects.
type gap struct {
	after  Trouble
	of     func(*item) bool
	effect Effect
}

// announcement is a gap with its line.
type announcement struct {
	gap
	text string
}

// announce lists a difference that the check can see.
func (m *importer) announce(e *xmldoc.Element, g gap, format string, args ...any) {
	m.differs(e, format, args...)
	m.result.announced = append(m.result.announced, announcement{g, describe(e) + ": " + fmt.Sprintf(format, args...)})
}

// Announcement returns the line of the list Differs which says that a trouble of the primitive with an ID can have a
// single effect, or "". The lines about the whole cluster come last.
func (r *Result) Announcement(id string, t Trouble, e Effect) string {
	i := slices.IndexFunc(r.items, func(x *item) bool { return !x.role && x.res.ID == id })
	if i < 0 {
		return ""
	}
	for _, a := range r.announced {
		fits := a.after&t != 0 && a.effect&e != 0
		if fits && a.of(r.items[i]) {
			return a.text
		}
	}
	return ""
}

func anyItem(*item) bool { return true }

func (x *item) is(y *item) bool { return x == y }

// holds reports whether y is x, or nested in it.
func (x *item) holds(y *item) bool { return y.isIn(x) }

// reliesOn reports whether an item belongs to a service, or to one that it follows.
func (s *service) reliesOn(x *item) bool {
	return reachable(s, x.service, func(y *service) []*service { return y.leaders })
}
