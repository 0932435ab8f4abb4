package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// What a person decided outlives the daemons. The state has a table of settings, each node
// saves that table, and a node that joins brings its own along. For each subject the later
// choice wins, so nodes may come back in any order. docs/adr/0058 has the reasons.

const (
	// maxSettings bounds what is decoded: each service has two, and some have been removed.
	maxSettings = 16 * maxServices
	// forgetAfter is how long the settings about a removed service are kept, in seconds, for
	// nodes that have missed its removal. Ours: 90 days.
	forgetAfter = 90 * 24 * 3600
)

// SettingKind says what a Setting is about.
type SettingKind string

// The kinds of settings.
const (
	SettingDisabled SettingKind = "disabled"
	SettingFrozen   SettingKind = "frozen"
	SettingStandby  SettingKind = "standby"
	SettingDisarmed SettingKind = "disarmed"
	// These came with RolesVersion, and are no decisions of people; see attribute.go, pair.go and data.go.
	SettingAttribute SettingKind = "attribute"
	SettingPair      SettingKind = "pair"
	SettingPosition  SettingKind = "position"
)

// hasValue reports whether settings of the kind have Setting.Value.
func (k SettingKind) hasValue() bool {
	return k == SettingAttribute || k == SettingPair || k == SettingPosition
}

// Setting is the last decision about whether a service is disabled or frozen, a node is on standby,
// or the cluster is disarmed. One that was taken back stays, so that it wins against older copies.
type Setting struct {
	// Name is that of the service, "type:name", or of the node. It is "" for the cluster.
	Name string `json:"name"`
	// What is the kind of the setting. Together with Name it is unique in Settings.
	What SettingKind `json:"what"`
	// On is false if the decision was taken back.
	On bool `json:"on"`
	// MadeAt is when the decision was made, in Unix seconds, but at least one more than that of the setting before.
	// So clocks matter only between parts of a cluster that did not know of each other.
	MadeAt int64 `json:"at"`
	// Until is State.DisarmedUntil as of the decision. It is 0 unless What is SettingDisarmed and On is set.
	Until int64 `json:"until,omitempty"`
	// By is State.DisarmedBy as of the decision, and "" whenever Until is 0.
	By string `json:"by,omitempty"`
	// Value is that of an attribute, a pair or a position.
	Value string `json:"value,omitempty"`
	// Abandoned has the timelines of Pair.Abandoned. It is "" unless What is SettingPair.
	Abandoned string `json:"abandoned,omitempty"`
}

// Settings is a table of settings, sorted by name and kind. Only Merge adds to it.
type Settings []Setting

// SavedSettings is the content of api.SettingsFile.
type SavedSettings struct {
	// Cluster keeps a node from taking the settings along to another cluster.
	Cluster  string    `json:"cluster"`
	Settings []Setting `json:"choices"`
}

func (t Settings) find(what SettingKind, name string) (int, bool) {
	return slices.BinarySearchFunc(t, Setting{Name: name, What: what}, func(a, b Setting) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.What, b.What))
	})
}

// Get returns a setting, or the zero value if nobody has made that decision.
func (t Settings) Get(what SettingKind, name string) (c Setting) {
	if i, ok := t.find(what, name); ok {
		c = t[i]
	}
	return c
}

// supersedes reports whether c wins against another setting about the same subject. Of two from the same second, the
// one that is on wins, and then the one that lasts longer.
func (c Setting) supersedes(old Setting) bool {
	if c.MadeAt == old.MadeAt && c.On != old.On {
		return c.On
	}
	return cmp.Or(cmp.Compare(c.MadeAt, old.MadeAt), cmp.Compare(c.Until, old.Until), cmp.Compare(c.By, old.By),
		cmp.Compare(c.Value, old.Value), cmp.Compare(c.Abandoned, old.Abandoned)) > 0
}

// Merge adds settings, and replaces those that are older. The result does not depend on their order.
func (t *Settings) Merge(others ...Setting) {
	for _, c := range others {
		i, ok := t.find(c.What, c.Name)
		if !ok {
			*t = slices.Insert(*t, i, c)
		} else if c.supersedes((*t)[i]) {
			(*t)[i] = c
		}
	}
}

func (w *writer) settings(t Settings) {
	w.Count(len(t))
	for _, c := range t {
		w.Text(c.Name)
		w.Text(string(c.What))
		w.Bool(c.On)
		w.I64(c.MadeAt)
		if c.What == SettingDisarmed {
			w.I64(c.Until)
			w.Text(c.By)
		}
		if c.What.hasValue() && w.Version >= RolesVersion {
			w.Text(c.Value)
		}
		if c.What == SettingPair && w.Version >= RolesVersion {
			w.Text(c.Abandoned)
		}
	}
}

func (r *reader) settings() (t Settings) {
	for range r.Count(maxSettings, 13) {
		c := Setting{Name: r.Text(), What: SettingKind(r.Text()), On: r.Bool(), MadeAt: r.I64()}
		if c.What == SettingDisarmed {
			c.Until, c.By = r.I64(), r.Text()
		}
		if c.What.hasValue() && r.Version >= RolesVersion {
			c.Value = r.Text()
		}
		if c.What == SettingPair && r.Version >= RolesVersion {
			c.Abandoned = r.Text()
		}
		t.Merge(c)
	}
	return t
}

// recordSetting records a decision that a person makes now.
func (s *State) recordSetting(what SettingKind, name string, on bool) {
	s.out.SettingsChanged = true
	c := Setting{Name: name, What: what, On: on, MadeAt: max(s.now, s.Settings.Get(what, name).MadeAt+1)}
	if what == SettingDisarmed {
		c.Until, c.By = s.DisarmedUntil, s.DisarmedBy
	}
	s.Settings.Merge(c)
}

// mergeSettings merges what a node has saved, and brings nodes and services in line with the
// result. The caller evaluates the services afterwards.
func (s *State) mergeSettings(saved Settings) {
	before := slices.Clone(s.Settings)
	s.Settings.Merge(saved...)
	s.out.SettingsChanged = true
	if len(s.Settings) == 0 {
		return
	}
	// If its time is over, housekeeping arms the cluster.
	if c := s.Settings.Get(SettingDisarmed, ""); c.MadeAt != 0 && c.Until != s.DisarmedUntil {
		s.markDisarmed(c.Until, c.By)
	}
	for _, n := range s.Nodes {
		if c := s.Settings.Get(SettingStandby, n.Name); c.MadeAt != 0 {
			s.markStandby(n, c.On)
		}
	}
	for _, r := range s.OrderedRecords() {
		if c := s.Settings.Get(SettingFrozen, r.Name); c.MadeAt != 0 && c.On != (r.Flags&api.FlagFrozen != 0) {
			s.setFrozen(r, c.On)
			s.addDecision(Decision{Service: r.Name, From: r.State, Why: "a saved decision freezes or unfreezes it"})
		}
		if before.Get(SettingDisabled, r.Name).On && !s.disabled(r) && s.PolicyOf(r).Autostart {
			s.undoDisable(r)
		}
		s.keepDisabled(r)
	}
}

func (s *State) disabled(r *Record) bool { return s.Settings.Get(SettingDisabled, r.Name).On }

// undoDisable releases a service that an outdated setting has disabled.
func (s *State) undoDisable(r *Record) {
	if r.StopFailedOn != 0 {
		return // it may still be running there
	}
	switch {
	case r.State == api.ServiceDisabled:
		s.update(r, func() { r.State = api.ServiceStopped })
		s.addDecision(
			Decision{Service: r.Name, From: api.ServiceDisabled, To: api.ServiceStopped, Why: "it was enabled later"})
	case r.Task == TaskStop && r.AfterStop == AfterStopDisable:
		r.AfterStop = AfterStopEvaluate
	}
}

// keepDisabled disables a service that is meant to be, but is not. It reports whether it did.
func (s *State) keepDisabled(r *Record) bool {
	const why = "it was disabled, and has not been enabled since"
	switch {
	case r.Task != NoTask || !s.disabled(r):
		return false
	case r.State == api.ServiceStopped || r.State == api.ServiceRecovering:
		s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceDisabled, Why: why})
		s.log(s.LowestMember(), platform.LevelNotice, r, "Service %s is disabled", r.Name)
		s.update(r, func() { r.State = api.ServiceDisabled })
		s.replyToRequester(r, api.ResultFail)
		r.resetAttempt()
	case r.State == api.ServiceStarted && !s.Unmanaged(r) && !s.OwnerLost(r):
		s.addDecision(Decision{Service: r.Name, From: api.ServiceStarted, To: api.ServiceStopping, Why: why})
		s.stop(r, AfterStopDisable, api.ServiceStopping)
	default:
		return false
	}
	return true
}

// renameSettings moves what is recorded under the name of a node to its new name. The node is not a member.
func (s *State) renameSettings(was, now string) {
	for _, c := range slices.Clone(s.Settings) {
		moved := c
		attribute, ofNode := strings.CutPrefix(c.Name, attributeKey(was, ""))
		family, ofCopy := strings.CutSuffix(c.Name, resource.CopyName("", was))
		switch {
		case !c.On:
			continue
		case c.What == SettingPair:
			s.renameInPair(s.Settings.Pair(c.Name), was, now)
			continue
		case c.What == SettingStandby && c.Name == was:
			moved.Name = now
		case c.What == SettingAttribute && ofNode:
			moved.Name = attributeKey(now, attribute)
		case (c.What == SettingDisabled || c.What == SettingFrozen) && ofCopy:
			moved.Name = resource.CopyName(family, now)
		default:
			continue
		}
		moved.MadeAt = max(s.now, s.Settings.Get(c.What, moved.Name).MadeAt+1)
		s.Settings.Merge(moved)
		s.recordSetting(c.What, c.Name, false)
	}
}

// renameInPair gives a node of a pair its new name, so that nobody waits for the old one. The owner of a role makes
// its own next pair.
func (s *State) renameInPair(p Pair, was, now string) {
	names := []string{p.Primary, p.SyncStandby}
	i := slices.Index(names, was)
	if i >= 0 && !slices.ContainsFunc(s.Promoters(p.Service), func(r *Record) bool { return r.Owner != 0 }) {
		names[i] = now
		s.Settings.Merge(p.Next(s.now, names[0], names[1]).Setting())
	}
}

// forgetRemoved takes back the settings about services that have left the configuration.
func (s *State) forgetRemoved() {
	for _, c := range slices.Clone(s.Settings) {
		ofData := (c.What == SettingPair || c.What == SettingPosition) && s.Version >= RolesVersion // see forgetData
		if r := s.Records[c.Name]; c.On && r != nil && r.Removed && !ofData {
			s.recordSetting(c.What, c.Name, false)
		}
	}
	s.Settings = slices.DeleteFunc(s.Settings, func(c Setting) bool {
		return !c.On && c.What != SettingStandby && s.Records[c.Name] == nil && c.MadeAt < s.now-forgetAfter
	})
}
