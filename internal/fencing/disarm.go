package fencing

import (
	"errors"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// disarmer makes maintenance mode outlive the daemons. It keeps the decision on this node's disk equal to the one in
// the state: whichever is newer replaces the other.
type disarmer struct {
	*link

	// savedDecision is the one on this node's disk.
	savedDecision DisarmDecision
}

// DisarmDecision is the last "haobox cluster maintenance on" or "haobox cluster maintenance off". It outlives the
// daemons: as an action, the daemon saves it on disk; as an event before Join, it is what was saved.
// Of those that the nodes bring along, the newest one counts.
type DisarmDecision struct {
	// Until is when fencing begins again. It is zero if the decision was to arm.
	Until time.Time `json:"until,omitzero" cbor:"1,keyasint,omitzero"`
	// By says who has decided, and why.
	By string `json:"by" cbor:"2,keyasint,omitempty"`
	// At is when it was decided. It is later than At of the decision before, whatever the clocks say, and zero only
	// if nothing was ever decided.
	At time.Time `json:"at" cbor:"3,keyasint,omitzero"`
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
func (ds *disarmer) shareDecision() {
	switch agreed := ds.state.Disarm; {
	case agreed.At.After(ds.savedDecision.At):
		ds.savedDecision = agreed
		ds.do(agreed)
	case ds.savedDecision.At.After(agreed.At) && !ds.sent.savedDisarm:
		ds.sent.savedDisarm = true
		if ds.now.Before(ds.savedDecision.Until) {
			ds.log(slog.LevelWarn, "still in maintenance mode until %s: fencing is suspended (%s)",
				ds.savedDecision.Until.Format(time.RFC3339), ds.savedDecision.By)
		}
		ds.send(command{
			Kind: kindSavedDisarm, DisarmUntil: ds.savedDecision.Until, DisarmedBy: ds.savedDecision.By,
			DecidedAt: ds.savedDecision.At,
		})
	}
}

// sendDisarm sends an administrator's new decision to the group, unless CheckDisarm refuses it.
func (ds *disarmer) sendDisarm(ev Disarm) {
	if ds.CheckDisarm() == nil {
		ds.send(command{Kind: kindDisarm, DisarmUntil: ev.Until, DisarmedBy: ev.By})
	}
}

// disarmed reports whether an administrator has suspended fencing.
func (lk *link) disarmed() bool { return lk.now.Before(lk.state.Disarm.Until) }

// CheckDisarm returns why the event Disarm would be ignored now, or nil.
func (lk *link) CheckDisarm() error {
	if !lk.ready() || lk.localMember() == nil {
		return errors.New("this node is not in the fence domain; " + cluster.StatusAdvice)
	}
	return nil
}
