package executor

import (
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// While an adoption is open, another cluster manager has started the services, and may get them back. So no agent
// does anything but check, whatever happens. This node checks every resource before each join. It joins only when
// each service runs here completely or not at all, and on no other node. docs/adr/0105 has the reasons.

// lookAgainAfter is the pause before a node that cannot join checks its resources again. Our choice: a person is
// cleaning up meanwhile, and waits for the result.
const lookAgainAfter = 5 * time.Second

// adoption is this node's search for what runs.
type adoption struct {
	serial  uint32    // the attempt to join that the checks belong to
	round   int       // counts the rounds of checks
	pending int       // how many services are still being checked in this round
	found   findings  // the results of this round; nil between two rounds
	againAt time.Time // when the next round begins
	// leftAlone says, by service, what has kept this node from joining after the last round.
	leftAlone map[string]string
}

// adopting reports whether an adoption is open, as far as this node knows.
func (c *Core) adopting() bool {
	var newest state.Settings
	newest.Merge(c.settings.Get(state.SettingDisarmed, ""), c.st.Settings.Get(state.SettingDisarmed, ""))
	return newest.Get(state.SettingDisarmed, "").Until == api.AdoptionEnd
}

// adoptAll takes the search a step further, and reports whether this node may join with its result.
func (c *Core) adoptAll() bool {
	a := &c.adoption
	if a.serial != c.join.serial || a.found == nil && c.reached(a.againAt) {
		c.beginSearch()
	}
	if a.found == nil || a.pending > 0 {
		return false
	}
	before := a.leftAlone
	a.leftAlone = map[string]string{}
	for _, l := range c.sortedLocals() {
		why := c.adoptService(l)
		if why == "" {
			continue
		}
		a.leftAlone[l.name] = why
		if why != before[l.name] {
			c.log(platform.LevelErr, l.name, "Service %s %s", l.name, why)
		}
	}
	c.save()
	a.found, a.againAt = nil, c.now.Add(lookAgainAfter)
	return len(a.leftAlone) == 0 || c.reached(a.againAt)
}

// beginSearch has every resource checked once.
func (c *Core) beginSearch() {
	a := &c.adoption
	c.offerAttributes()
	a.serial, a.pending, a.found = c.join.serial, 0, findings{}
	a.round++
	round, found := a.round, a.found
	for _, l := range c.sortedLocals() {
		a.pending++
		c.addErrand(&errand{copy: l, may: c.current}, func(e *errand) {
			for _, n := range resourcesOf(l) {
				if n.Promotes() == "" {
					found[n] = e.probe(n)
				}
			}
			if round == a.round {
				a.pending--
			}
		})
	}
}

// offerAttributes sets those of Options.Attributes that the cluster does not have yet.
func (c *Core) offerAttributes() {
	have := c.st.Attributes()
	for _, x := range c.opt.Attributes {
		same := func(y api.Attribute) bool { return x.Node == y.Node && x.Name == y.Name && x.Lifetime == y.Lifetime }
		if !slices.ContainsFunc(have, same) && c.st.Version >= state.RolesVersion {
			c.broadcast(state.RequestMsg{Request: state.SetAttribute{Attribute: x}})
		}
	}
}

// adoptService takes over what the checks have found of a service. It returns why that is left alone, or "".
func (c *Core) adoptService(l *localService) string {
	found := c.adoption.found
	x := c.takeInventory(found, resourcesOf(l))
	l.promoted = len(c.st.Promoters(l.family)) > 0 &&
		slices.ContainsFunc(x.running, func(n *resource.Node) bool { return c.foundOf(found, n).Exit != 0 })
	l.initDone, l.possiblyRunning, l.started, l.checkNow = true, x.running != nil || x.unclear != nil, false, false
	if x.running != nil && x.stopped == nil && x.unclear == nil {
		l.takeOver()
	}
	here := "is left alone on " + c.st.NodeName(c.self.Node) + ": "
	switch other := c.st.OtherOwner(l.name, c.me()); {
	case x.unclear != nil:
		return here + c.describeFailure(found, x.unclear[0])
	case x.running != nil && x.stopped != nil:
		return here + "it is half started, with " + joinIDs(x.running) + " and without " + joinIDs(x.stopped)
	case x.running != nil && other != "":
		return here + "it also runs on " + other
	}
	return ""
}

// joinIDs returns the IDs of some resources, separated by commas.
func joinIDs(all []*resource.Node) string {
	ids := make([]string, len(all))
	for i, n := range all {
		ids[i] = n.ID()
	}
	return strings.Join(ids, ", ")
}
