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

// gap is a listed difference in a form that package compare can use: after one of these troubles of an item for which
// "of" is true, the two clusters may differ by these effects.
type gap struct {
	after  Trouble
	of     func(*item) bool
	effect Effect
}

// announcement is a gap with the sentence that people read.
type announcement struct {
	gap
	text string
}

// announce lists a difference about the element e for people, and records its gap for package compare.
func (m *importer) announce(e *xmldoc.Element, g gap, format string, args ...any) {
	m.differs(e, format, args...)
	m.result.announced = append(m.result.announced, announcement{g, describe(e) + ": " + fmt.Sprintf(format, args...)})
}

// Announcement returns the listed difference which says that the trouble t of the primitive id can have the single
// effect e, or "". If several say so, it returns the one that was listed first.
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

// The functions below are values for gap.of.

func anyItem(*item) bool { return true }

func (x *item) is(y *item) bool { return x == y }

// holds reports whether y is x, or nested in it.
func (x *item) holds(y *item) bool { return y.isIn(x) }

// reliesOn reports whether an item belongs to a service, or to one that it follows, directly or not. A service
// follows its leaders, which choose their nodes before it.
func (s *service) reliesOn(x *item) bool {
	return reachable(s, x.service, (*service).ahead)
}
