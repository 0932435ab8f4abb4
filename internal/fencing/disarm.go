package fencing

import (
	"errors"
	"log/slog"
	"time"
)

// Decision is the last "haobox disarm" or "haobox arm". It outlives the daemons: as an
// action, the shell saves it on disk; as an event before Join, it is what was saved.
// Of those that the nodes bring along, the newest one counts.
type Decision struct {
	// Until is when fencing begins again, zero for armed. By says who wants that, and why.
	Until time.Time `json:"until,omitzero"`
	By    string    `json:"by"`
	// At is when it was decided, and later than the decision before whatever the clocks say.
	At time.Time `json:"at"`
}

func (Decision) event()  {}
func (Decision) action() {}

// shareDecision saves a decision that is newer than this node's, and tells the others of
// one that is newer than theirs. That goes out before the join, so that this node never
// acts without it.
func (c *Core) shareDecision() {
	switch agreed := c.st.decision; {
	case agreed.At.After(c.decision.At):
		c.decision = agreed
		c.out = append(c.out, agreed)
	case c.decision.At.After(agreed.At) && !c.sent.recall:
		c.sent.recall = true
		if c.now.Before(c.decision.Until) {
			c.log(slog.LevelWarn, "still disarmed until %s: nobody is fenced (%s)",
				c.decision.Until.Format(time.RFC3339), c.decision.By)
		}
		c.send(command{kind: kindRecall, until: c.decision.Until, by: c.decision.By, at: c.decision.At})
	}
}

// disarmed reports whether an administrator has suspended fencing.
func (c *Core) disarmed() bool { return c.now.Before(c.st.decision.Until) }

// MayDisarm says why the event Disarm would come to nothing now; nil if it would
// not.
func (c *Core) MayDisarm() error {
	if !c.ready() || c.mine() == nil {
		return errors.New("this node is not in the fence domain: see fence_tool ls")
	}
	return nil
}
