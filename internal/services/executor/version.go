package executor

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// Nodes are updated one by one, so several releases decide together. They use the
// newest version that all of them know (cluster.Versioned). What is decided
// otherwise since a version asks for state.version.
//
// Releases from before there were versions say nothing of themselves, and not all
// of them decide alike: they differ in what follows when a disabled service could
// not be stopped, and when a guest is missed. While there is one, this node
// brings about nothing that they decide differently, and follows what they do.

// CompareEvery is how often the members compare their states. Our choice: a difference
// is a fault of the program, and seldom; comparing costs a message per member.
const CompareEvery = 10 * time.Second

// errOutside: there is no version that all members know, and some do not say what
// they know.
var errOutside = errors.New("the other nodes have a release that this one does not know")

func (c *Core) stamp() state.Stamp { return state.Stamp{Version: c.st.Version, At: c.now.Unix()} }

// Versions implements cluster.Versioned, as the next methods do.
func (m machine) Versions() (oldest, newest uint8) {
	return state.Oldest, cmp.Or(m.c.opt.Newest, state.Version)
}

func (m machine) Agreed(a cluster.Agreement) {
	c := m.c
	was := c.sync.agreed
	c.sync.agreed, c.agenda.all = a, true
	silent := a.SilentNodes()
	if len(silent) > 0 && !slices.Equal(silent, was.SilentNodes()) {
		c.log(platform.LevelNotice, "", "rgmanager of %s is an older release: all nodes behave like it until it is updated",
			c.namesOf(silent))
	}
	if a.Outside {
		if !was.Outside {
			c.log(platform.LevelErr, "",
				"The other rgmanagers use version %d of their protocol, and this one knows %d to %d: "+
					"it starts and stops nothing; update the nodes that are behind",
				a.Version, state.Oldest, state.Version)
		}
		if len(silent) > 0 {
			c.sync.refused = errOutside
		}
		return
	}
	if was.Outside {
		c.log(platform.LevelNotice, "", "The other rgmanagers and this one have version %d of their protocol in common again",
			a.Version)
	}
	c.agree()
}

// namesOf names nodes also before there is a state.
func (c *Core) namesOf(ids []cluster.NodeID) string {
	st := state.New()
	if c.conf.policy != nil {
		st.SetPolicy(c.conf.policy)
	}
	for _, id := range ids {
		st.EnsureNode(id)
	}
	return st.NodeNames(ids)
}

// agree makes the state one of the version that was agreed on.
func (c *Core) agree() {
	was := c.st.Version
	c.st.Version, c.st.Silent = c.sync.agreed.Version, c.sync.agreed.SilentNodes()
	c.st.Unrecorded = c.st.Unrecorded || c.st.Version < state.ChoiceVersion
	if c.st.Version >= was {
		return
	}
	if c.st.Version < 2 {
		for _, r := range c.st.Records {
			if r.State == api.ServiceDisabled {
				r.StopFailedOn = 0
			}
		}
	}
	// What the version does not have is forgotten by all.
	if st, err := state.Restore(c.st.Snapshot()); err == nil {
		st.Silent = c.st.Silent
		c.st = st
	}
}

func (m machine) Sum() uint64 { return m.c.st.Checksum() }

func (m machine) Differed(members []cluster.Member) {
	c := m.c
	c.sync.differed++
	var ids []cluster.NodeID
	for _, x := range members {
		ids = append(ids, x.Node)
	}
	c.log(platform.LevelAlert, "", "The services as rgmanager of %s knows them differ from those of the others: "+
		"it takes theirs over. Please report this", c.st.NodeNames(ids))
}

// Differed is how often the states of members were found to differ, and made equal.
func (c *Core) Differed() int { return c.sync.differed }

// compare makes the members compare their states now and then.
func (c *Core) compare() {
	if c.now.Before(c.sync.compareAt) {
		return
	}
	c.sync.compareAt = c.now.Add(CompareEvery)
	if b := c.rep.Compare(); b != nil {
		c.do(Send{Payload: b})
	}
}

// failAnew says that a disabled service could not be stopped once more. Older
// releases disagree about what follows when its owner says so; when a node joins
// again and says that a service failed there, they all agree that it is failed.
func (c *Core) failAnew() {
	m := state.JoinMsg{Serial: c.join.life + 1, ConfigVersion: c.conf.policy.Version, ConfigSum: c.conf.policy.Sum}
	for _, r := range c.st.OrderedRecords() {
		l := c.locals[r.Name]
		switch {
		case r.Owner != c.self.Node:
		case r.Task == state.NoTask:
			m.Running = append(m.Running, r.Name)
			if r.Flags&api.FlagPartial != 0 {
				m.Partial = append(m.Partial, r.Name)
			}
		case c.failsAgain(l, r):
			m.Failed = append(m.Failed, r.Name)
		default:
			return // later: something else is on its way
		}
	}
	if c.sent["join"] {
		return
	}
	c.join.life++
	c.command("join", m.Encode(c.stamp()))
}

// failsAgain reports whether a disabled service could not be stopped once more, and
// somebody has an older release.
func (c *Core) failsAgain(l *local, r *state.Record) bool {
	return len(c.st.Silent) > 0 && l != nil && l.report == state.CmdDone && !l.message.OK &&
		r.Task == state.TaskStop && r.RetriesFailedStop
}

// watch checks what a former process left running, while this one has no part in
// decisions.
func (c *Core) watch() {
	c.agenda.touched, c.agenda.all = nil, true // nobody else works
	for _, l := range c.sortedLocals() {
		if l.started && l.job == nil && l.node != nil && !c.now.Before(l.due) {
			c.begin(l, resource.Status, forWatch, state.NoTask, "")
		}
	}
}
