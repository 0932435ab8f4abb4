package executor

import (
	"iter"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// This file answers what a simulator asks after each step. Most steps concern one service or none, so the answers
// must not cost a look at all.

// changedRecords says which records messages may have changed. The zero value stands for none.
type changedRecords struct {
	sole *state.Record
	all  bool
}

// noteAffected adds the records that a message may have changed.
func (c *changedRecords) noteAffected(effects state.Effects) {
	for _, r := range effects.Resigned {
		c.add(r)
	}
	if !effects.NoneAffected {
		c.add(effects.SoleAffected)
	}
}

// add notes that r may have changed. nil stands for any record.
func (c *changedRecords) add(r *state.Record) {
	second := c.sole != nil && c.sole != r
	c.sole, c.all = r, c.all || r == nil || second
}

// CheckChangedRecords is CheckRecords for those that messages may have changed since its last call.
func (c *Core) CheckChangedRecords() error {
	changed := c.changed
	c.changed = changedRecords{}
	switch {
	case changed.all:
		return c.CheckRecords()
	case changed.sole != nil:
		return changed.sole.Check()
	}
	return nil
}

// ServiceStates returns the name and the state of each service of Status.
func (c *Core) ServiceStates() iter.Seq2[string, api.ServiceState] {
	return func(yield func(string, api.ServiceState) bool) {
		for _, r := range c.st.OrderedRecords() {
			if !yield(r.Name, r.State) {
				return
			}
		}
	}
}
