package executor

import (
	"cmp"
	"errors"
	"hash/fnv"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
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

func (c *Core) stamp() stamp { return stamp{c.st.version, unix(c.now)} }

// Versions implements cluster.Versioned, as the next methods do.
func (m machine) Versions() (oldest, newest uint8) { return Oldest, cmp.Or(m.c.opt.Newest, Version) }

func (m machine) Agreed(a cluster.Agreement) {
	c := m.c
	was := c.sync.agreed
	c.sync.agreed, c.agenda.all = a, true
	silent := a.SilentNodes()
	if len(silent) > 0 && !slices.Equal(silent, was.SilentNodes()) {
		c.log(LevelNotice, "", "rgmanager of %s is an older release: all nodes behave like it until it is updated",
			c.namesOf(silent))
	}
	if a.Outside {
		if !was.Outside {
			c.log(LevelErr, "",
				"The other rgmanagers use version %d of their protocol, and this one knows %d to %d: "+
					"it starts and stops nothing; update the nodes that are behind",
				a.Version, Oldest, Version)
		}
		if len(silent) > 0 {
			c.sync.refused = errOutside
		}
		return
	}
	if was.Outside {
		c.log(LevelNotice, "", "The other rgmanagers and this one have version %d of their protocol in common again",
			a.Version)
	}
	c.agree()
}

// namesOf names nodes also before there is a state.
func (c *Core) namesOf(ids []cluster.NodeID) string {
	st := newState()
	if c.conf.policy != nil {
		st.setPolicy(c.conf.policy)
	}
	for _, id := range ids {
		st.ensureNode(id)
	}
	return st.names(ids)
}

// agree makes the state one of the version that was agreed on.
func (c *Core) agree() {
	was := c.st.version
	c.st.version, c.st.silent = c.sync.agreed.Version, c.sync.agreed.SilentNodes()
	c.st.unrecorded = c.st.unrecorded || c.st.version < choiceVersion
	if c.st.version >= was {
		return
	}
	if c.st.version < 2 {
		for _, r := range c.st.records {
			if r.State == api.ServiceDisabled {
				r.FailedOn = 0
			}
		}
	}
	// What the version does not have is forgotten by all.
	if st, err := restore(c.st.snapshot()); err == nil {
		st.silent = c.st.silent
		c.st = st
	}
}

func (m machine) Sum() uint64 { return m.c.st.sum() }

func (m machine) Differed(members []cluster.Member) {
	c := m.c
	c.sync.differed++
	var ids []cluster.NodeID
	for _, x := range members {
		ids = append(ids, x.Node)
	}
	c.log(LevelAlert, "", "The services as rgmanager of %s knows them differ from those of the others: "+
		"it takes theirs over. Please report this", c.st.names(ids))
}

// Differed is how often the states of members were found to differ, and made equal.
func (c *Core) Differed() int { return c.sync.differed }

// sum is a checksum of what decides, without words.
func (s *state) sum() uint64 {
	h := fnv.New64a()
	h.Write(s.write(false))
	return h.Sum64()
}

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

// isSilent reports whether a node has a release from before there were versions.
func (s *state) isSilent(id cluster.NodeID) bool { return slices.Contains(s.silent, id) }

// followSilent follows the node of an older release that says what came of a stop
// which only its own release has decided on.
func (s *state) followSilent(r *record, m doneMsg) {
	if !s.isSilent(s.from.Node) || m.epoch != r.Epoch+1 {
		return
	}
	switch {
	case r.State == api.ServiceDisabled && r.Task == noTask && r.FailedOn == s.from.Node:
		// It stopped a disabled service once more whose stop had failed.
		r.Epoch = m.epoch
		if m.ok {
			r.FailedOn, r.RestartTimes, r.Known = 0, nil, true
		}
	case r.Task == taskLook && r.LookFor == 0 && r.Owner == s.from.Node:
		// It did not wait until a missed guest cannot run elsewhere.
		r.Look = nil
		s.looked(r)
	}
}

// failAnew says that a disabled service could not be stopped once more. Older
// releases disagree about what follows when its owner says so; when a node joins
// again and says that a service failed there, they all agree that it is failed.
func (c *Core) failAnew() {
	m := joinMsg{life: c.join.life + 1, config: c.conf.policy.Version, sum: c.conf.policy.Sum}
	for _, r := range c.st.ordered() {
		l := c.locals[r.Name]
		switch {
		case r.Owner != c.self.Node:
		case r.Task == noTask:
			m.running = append(m.running, r.Name)
			if r.Flags&api.FlagPartial != 0 {
				m.partial = append(m.partial, r.Name)
			}
		case c.failsAgain(l, r):
			m.failed = append(m.failed, r.Name)
		default:
			return // later: something else is on its way
		}
	}
	if c.sent["join"] {
		return
	}
	c.join.life++
	c.command("join", m.encode(c.stamp()))
}

// failsAgain reports whether a disabled service could not be stopped once more, and
// somebody has an older release.
func (c *Core) failsAgain(l *local, r *record) bool {
	return len(c.st.silent) > 0 && l != nil && l.report == cmdDone && !l.message.ok &&
		r.Task == taskStop && r.WasFailed
}

// hidden: a guest that is missed may run on a node that failed. Older releases do
// not all wait for that one.
func (s *state) hidden() bool {
	return len(s.silent) > 0 && len(s.mayHide()) > 0
}

// mayHide are the nodes that failed and are not known to be off.
func (s *state) mayHide() (out []cluster.NodeID) {
	for _, n := range s.nodes {
		if !n.Member && !n.Safe && n.Gone == cluster.Failed {
			out = append(out, n.ID)
		}
	}
	return out
}

// watch checks what a former process left running, while this one has no part in
// decisions.
func (c *Core) watch() {
	c.agenda.touched, c.agenda.all = nil, true // nobody else works
	for _, l := range c.sortedLocals() {
		if l.started && l.job == nil && l.node != nil && !c.now.Before(l.due) {
			c.begin(l, resource.Status, forWatch, noTask, "")
		}
	}
}
