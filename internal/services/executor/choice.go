package executor

import (
	"cmp"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// What a person decided outlives the daemons. The state has a table of choices, each node
// saves that table, and a node that joins brings its own along. For each subject the later
// choice wins, so nodes may come back in any order. docs/adr/0058 has the reasons.

const (
	// choiceVersion is the first version of the protocol with choices.
	choiceVersion = 4
	// maxChoices bounds what is decoded: each service has two, and some have been removed.
	maxChoices = 16 * maxServices
	// forgetAfter is how long the choices about a removed service are kept, in seconds, for
	// nodes that have missed its removal. Ours: 90 days.
	forgetAfter = 90 * 24 * 3600
)

// What can be chosen.
const (
	choiceDisabled = "disabled"
	choiceFrozen   = "frozen"
	choiceStandby  = "standby"
	choiceDisarmed = "disarmed"
)

// Choice is the last decision about whether a service is disabled or frozen, a node is on standby,
// or the cluster is disarmed. One that was taken back stays, so that it wins against older copies.
type Choice struct {
	// Name is that of the service, "type:name", or of the node. It is "" for the cluster.
	Name string `json:"name"`
	// What is "disabled", "frozen", "standby" or "disarmed".
	What string `json:"what"`
	On   bool   `json:"on"`
	// At is the time in Unix seconds, but at least one more than that of the choice before.
	// So clocks matter only between parts of a cluster that did not know of each other.
	At int64 `json:"at"`
	// Until is the end of "disarmed" in Unix seconds. By says who wants that, and why.
	Until int64  `json:"until,omitempty"`
	By    string `json:"by,omitempty"`
}

// Remember saves the choices for Options.Choices of every later process, also after a boot.
// It must be done before the actions that follow.
type Remember struct{ Choices []Choice }

func (Remember) rgmAction() {}

// choices is a table that is sorted by subject.
type choices []Choice

func (t choices) find(what, name string) (int, bool) {
	return slices.BinarySearchFunc(t, Choice{Name: name, What: what}, func(a, b Choice) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.What, b.What))
	})
}

// get returns the zero value if nobody has chosen.
func (t choices) get(what, name string) (c Choice) {
	if i, ok := t.find(what, name); ok {
		c = t[i]
	}
	return c
}

// merge takes over what is later. Of two choices in the same second, the one that holds
// something back wins.
func (t *choices) merge(others ...Choice) {
	for _, c := range others {
		i, ok := t.find(c.What, c.Name)
		if !ok {
			*t = slices.Insert(*t, i, c)
		} else if old := &(*t)[i]; c.At > old.At || c.At == old.At && c.On {
			*old = c
		}
	}
}

func (w *writer) choices(t choices) {
	w.Count(len(t))
	for _, c := range t {
		w.Text(c.Name)
		w.Text(c.What)
		w.Bool(c.On)
		w.I64(c.At)
		if c.What == choiceDisarmed {
			w.I64(c.Until)
			w.Text(c.By)
		}
	}
}

func (r *reader) choices() (t choices) {
	for range r.Count(maxChoices, 13) {
		c := Choice{Name: r.Text(), What: r.Text(), On: r.Bool(), At: r.I64()}
		if c.What == choiceDisarmed {
			c.Until, c.By = r.I64(), r.Text()
		}
		t.merge(c)
	}
	return t
}

// choose records a choice that is made now.
func (s *state) choose(what, name string, on bool) {
	s.chosen = true
	if s.version < choiceVersion {
		return
	}
	c := Choice{Name: name, What: what, On: on, At: max(s.now, s.choices.get(what, name).At+1)}
	if what == choiceDisarmed {
		c.Until, c.By = s.disarmed, s.disarmedBy
	}
	s.choices.merge(c)
}

// recordChoices fills the table from a state that older releases have worked on. What
// nodes have saved before that may have been taken back since.
func (s *state) recordChoices() {
	if !s.unrecorded || s.version < choiceVersion {
		return
	}
	s.unrecorded = false
	used := false
	for _, r := range s.ordered() {
		if r.Transition == 0 && r.Flags == 0 {
			continue // nothing has happened to it
		}
		used = true
		disabled := r.State == api.ServiceDisabled && s.pol(r).Autostart ||
			r.Task == taskStop && r.Then == thenDisabled
		s.choose(choiceDisabled, r.Name, disabled)
		s.choose(choiceFrozen, r.Name, r.Flags&api.FlagFrozen != 0)
	}
	for _, n := range s.nodes {
		if used || n.Standby {
			s.choose(choiceStandby, n.Name, n.Standby)
		}
	}
	if used || s.disarmed != 0 {
		s.choose(choiceDisarmed, "", s.disarmed != 0)
	}
}

// recall merges what a node has saved, and brings nodes and services in line with the
// result. The caller evaluates the services afterwards.
func (s *state) recall(saved choices) {
	if s.version < choiceVersion {
		return
	}
	before := slices.Clone(s.choices)
	s.choices.merge(saved...)
	s.chosen = true
	if len(s.choices) == 0 {
		return
	}
	// If its time is over, housekeeping arms the cluster.
	if c := s.choices.get(choiceDisarmed, ""); c.At != 0 && c.Until != s.disarmed {
		s.markDisarmed(c.Until, c.By)
	}
	for _, n := range s.nodes {
		if c := s.choices.get(choiceStandby, n.Name); c.At != 0 {
			s.markStandby(n, c.On)
		}
	}
	for _, r := range s.ordered() {
		if c := s.choices.get(choiceFrozen, r.Name); c.At != 0 && c.On != (r.Flags&api.FlagFrozen != 0) {
			s.set(r, func() { r.Flags ^= api.FlagFrozen })
			s.decide(Decision{Service: r.Name, From: r.State, Why: "a saved decision freezes or unfreezes it"})
		}
		if before.get(choiceDisabled, r.Name).On && !s.disabled(r) && s.pol(r).Autostart {
			s.undoDisable(r)
		}
		s.keepDisabled(r)
	}
}

func (s *state) disabled(r *record) bool { return s.choices.get(choiceDisabled, r.Name).On }

// undoDisable releases a service that an outdated choice has disabled.
func (s *state) undoDisable(r *record) {
	switch {
	case r.FailedOn != 0: // it may still be running there
	case r.State == api.ServiceDisabled:
		s.set(r, func() { r.State = api.ServiceStopped })
		s.decide(
			Decision{Service: r.Name, From: api.ServiceDisabled, To: api.ServiceStopped, Why: "it was enabled later"})
	case r.Task == taskStop && r.Then == thenDisabled:
		r.Then = thenEvaluate
	}
}

// keepDisabled disables a service that is meant to be, but is not. It reports whether it did.
func (s *state) keepDisabled(r *record) bool {
	const why = "it was disabled, and has not been enabled since"
	switch {
	case r.Task != noTask || !s.disabled(r):
		return false
	case r.State == api.ServiceStopped || r.State == api.ServiceRecovering:
		s.decide(Decision{Service: r.Name, From: r.State, To: api.ServiceDisabled, Why: why})
		s.log(s.lowest(), LevelNotice, r, "Service %s is disabled", r.Name)
		s.set(r, func() { r.State = api.ServiceDisabled })
		s.answer(r, api.ResultFail)
		r.endWalk()
	case r.State == api.ServiceStarted && !s.frozen(r) && !s.ownerLost(r):
		s.decide(Decision{Service: r.Name, From: api.ServiceStarted, To: api.ServiceStopping, Why: why})
		s.stop(r, thenDisabled, api.ServiceStopping)
	default:
		return false
	}
	return true
}

// forgetRemoved takes back the choices about services that have left the configuration.
func (s *state) forgetRemoved() {
	for _, c := range slices.Clone(s.choices) {
		if r := s.records[c.Name]; c.On && r != nil && r.Removed {
			s.choose(c.What, c.Name, false)
		}
	}
	s.choices = slices.DeleteFunc(s.choices, func(c Choice) bool {
		return !c.On && c.What != choiceStandby && s.records[c.Name] == nil && c.At < s.now-forgetAfter
	})
}

// remember saves the choices if they have changed. Once this node has joined, the state
// has all that it knows. With older releases that is nothing, which is better than what
// goes out of date.
func (c *Core) remember() {
	if !c.st.chosen {
		return
	}
	c.st.chosen = false
	all := slices.Clone(c.st.choices)
	if c.join.phase != phaseReady {
		all.merge(c.choices...)
	}
	if !slices.Equal(all, c.choices) {
		c.choices = all
		c.do(Remember{Choices: all})
	}
}
