package fencing

import (
	"errors"
	"log/slog"
	"time"
)

// DisarmDecision is the last "haobox disarm" or "haobox arm". It outlives the daemons: as an
// action, the daemon saves it on disk; as an event before Join, it is what was saved.
// Of those that the nodes bring along, the newest one counts.
type DisarmDecision struct {
	// Until is when fencing begins again. It is zero if the decision was to arm.
	Until time.Time `json:"until,omitzero"`
	// By says who has decided, and why.
	By string `json:"by"`
	// At is when it was decided. It is later than At of the decision before, whatever the clocks say, and zero only
	// if nothing was ever decided.
	At time.Time `json:"at"`
}

// SavedDecision is the content of api.DisarmFile. It counts in its own cluster only.
type SavedDecision struct {
	Cluster string `json:"cluster"`
	DisarmDecision
}

func (DisarmDecision) event()  {}
func (DisarmDecision) action() {}

// shareDecision saves a decision that is newer than this node's, and tells the others of
// one that is newer than theirs. That goes out before the join, so that this node never
// acts without it.
func (c *Core) shareDecision() {
	switch agreed := c.state.disarm; {
	case agreed.At.After(c.savedDecision.At):
		c.savedDecision = agreed
		c.actions = append(c.actions, agreed)
	case c.savedDecision.At.After(agreed.At) && !c.sent.savedDisarm:
		c.sent.savedDisarm = true
		if c.now.Before(c.savedDecision.Until) {
			c.log(slog.LevelWarn, "still disarmed until %s: nobody is fenced (%s)",
				c.savedDecision.Until.Format(time.RFC3339), c.savedDecision.By)
		}
		c.send(command{
			kind: kindSavedDisarm, disarmUntil: c.savedDecision.Until, disarmedBy: c.savedDecision.By,
			decidedAt: c.savedDecision.At,
		})
	}
}

// disarmed reports whether an administrator has suspended fencing.
func (c *Core) disarmed() bool { return c.now.Before(c.state.disarm.Until) }

// CheckDisarm returns why the event Disarm would be ignored now, or nil.
func (c *Core) CheckDisarm() error {
	if !c.ready() || c.localMember() == nil {
		return errors.New("this node is not in the fence domain: see fence_tool ls")
	}
	return nil
}
