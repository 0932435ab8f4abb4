package fencing

import (
	"errors"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// watchClockEvery is how soon a jump of the clock is noticed in maintenance mode. Our choice: a reboot takes longer.
const watchClockEvery = 5 * time.Second

// disarmer makes maintenance mode outlive the daemons. It keeps the decision on this node's disk equal to the one in
// the state: whichever is newer replaces the other.
type disarmer struct {
	*link

	// savedDecision is the one on this node's disk.
	savedDecision MaintenanceDecision
}

// MaintenanceDecision is the last "haobox cluster maintenance on" or "haobox cluster maintenance off". It outlives the
// daemons: as an action, the daemon saves it on disk; as an event before Join, it is what was saved.
// Of those that the nodes bring along, the newest one counts.
type MaintenanceDecision struct {
	// Until is the cluster time at which fencing begins again. It is zero if the decision was to arm.
	Until time.Time `json:"until,omitzero" cbor:"1,keyasint,omitzero"`
	// By says who has decided, and why.
	By string `json:"by" cbor:"2,keyasint,omitempty"`
	// At is when it was decided. It is later than At of the decision before, whatever the clocks say, and zero only
	// if nothing was ever decided.
	At time.Time `json:"at" cbor:"3,keyasint,omitzero"`
	// Clock relates this node's saved times to its time of day. It is zero in the state.
	Clock cluster.SavedClock `json:"clock,omitzero" cbor:"-"`
}

// SavedDecision is the content of api.MaintenanceFile. It counts in its own cluster only.
type SavedDecision struct {
	Cluster string `json:"cluster"`
	MaintenanceDecision
}

func (MaintenanceDecision) event()  {}
func (MaintenanceDecision) action() {}

// load takes what an earlier daemon has saved.
func (ds *disarmer) load(saved MaintenanceDecision) {
	ds.savedDecision = saved
	if !ds.group.usable {
		ds.clock.Resume(saved.Clock)
	}
}

// save saves a decision, and the clock with it.
func (ds *disarmer) save(x MaintenanceDecision) {
	x.Clock = ds.clock.Save()
	ds.savedDecision = x
	ds.do(x)
}

// watchClock keeps the saved times meaningful when the time of day was set, or the cluster time has been replaced. It
// also asks for a step at the end of maintenance mode, so that the status shows it.
func (ds *disarmer) watchClock() {
	if ds.disarmed() {
		ds.wakeAt(ds.now.Add(min(ds.state.Maintenance.Until.Sub(ds.clock.Now()), watchClockEvery)))
	}
	if ds.group.usable && ds.clock.Offset() != ds.savedDecision.Clock.Offset {
		ds.revision++ // The status has times of day.
		ds.save(ds.savedDecision)
	}
}

// shareDecision saves a decision that is newer than this node's, and tells the others of
// one that is newer than theirs. That goes out before the join, so that this node never
// acts without it.
func (ds *disarmer) shareDecision() {
	switch agreed := ds.state.Maintenance; {
	case agreed.At.After(ds.savedDecision.At):
		ds.save(agreed)
	case ds.savedDecision.At.After(agreed.At) && !ds.sent.savedDisarm:
		ds.sent.savedDisarm = true
		if ds.clock.Now().Before(ds.savedDecision.Until) {
			ds.log(slog.LevelWarn, "still in maintenance mode until %s: fencing is suspended (%s)",
				ds.shownEnd(ds.savedDecision.Until).Format(time.RFC3339), ds.savedDecision.By)
		}
		ds.send(command{
			Kind: kindSavedDisarm, MaintenanceUntil: ds.savedDecision.Until, MaintenanceBy: ds.savedDecision.By,
			DecidedAt: ds.savedDecision.At,
		})
	}
}

// sendDisarm sends an administrator's new decision to the group, unless CheckMaintenance refuses it.
func (ds *disarmer) sendDisarm(ev SetMaintenance) {
	if ds.CheckMaintenance() == nil {
		until := api.ShiftEnd(ev.Until, -ds.clock.Offset())
		ds.send(command{Kind: kindDisarm, MaintenanceUntil: until, MaintenanceBy: ev.By})
	}
}

// disarmed reports whether an administrator has suspended fencing.
func (lk *link) disarmed() bool { return lk.clock.Now().Before(lk.state.Maintenance.Until) }

// CheckMaintenance returns why the event Disarm would be ignored now, or nil.
func (lk *link) CheckMaintenance() error {
	if !lk.ready() || lk.localMember() == nil {
		return errors.New("this node is not in the fence domain; " + cluster.StatusAdvice)
	}
	return nil
}
