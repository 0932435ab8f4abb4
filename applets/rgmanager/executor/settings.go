package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// This file keeps the settings, which every node saves on its own disk so that they survive a restart of the whole
// cluster. Besides the decisions of administrators, they include three things for each replicated database:
//
//   - The pair names the primary and its synchronous standby. The pair with the highest counter is the newest.
//   - A receipt records that this node has saved a pair while its primary was present. It is not shared at a join.
//   - The position says where the log of the primary ended when it was last seen.

// settingsStore holds the settings that outlive a reboot: what administrators have decided, and the pairs.
//
// A save takes time and may fail, so the store tells what it has asked to be saved from what is known to be on the
// disk. A decision that must survive a crash waits for onDisk. A pair that this node has made is in settings before
// the others hear of it, and a state that does not have it yet never removes it from there.
type settingsStore struct {
	*node

	// settings are those of the last SaveSettings, the action that asks the daemon to write them. The daemon may still
	// be reading them, so they are replaced and never changed in place.
	settings state.Settings
	// onDisk are those of the last SettingsSaved, the event with which the daemon confirms a write. saves counts these
	// events.
	onDisk state.Settings
	saves  int
	// savedOffset is the difference between the time of day and the cluster time (Clock.Offset) at the last
	// SaveSettings.
	savedOffset int64
}

// adopting reports whether an adoption is open, as far as this node knows: the cluster is taking over running services
// from another cluster manager. An adoption is recorded as maintenance mode that lasts until api.AdoptionEnd.
func (ss *settingsStore) adopting() bool {
	var newest state.Settings
	newest.Merge(ss.settings.Get(state.SettingMaintenance, ""), ss.st.Settings.Get(state.SettingMaintenance, ""))
	return newest.Get(state.SettingMaintenance, "").Until == api.AdoptionEnd
}

// save saves the settings of the state if they have changed. Until this node has joined, the state may lack some that
// were saved here, so these are kept. Afterwards the state has all of them, and one that it lacks was removed on
// purpose.
func (ss *settingsStore) save() {
	all := slices.Clone(ss.st.Settings)
	if ss.join.phase != phaseReady {
		all.Merge(ss.settings...)
	}
	for _, x := range ss.settings {
		if x.What == state.SettingPair || isReceipt(x) { // This node may have these before the state does.
			all.Merge(x)
		}
	}
	for _, r := range ss.st.Pairs.Roles() {
		if x, due := ss.receipt(r); due {
			all.Merge(x)
		}
	}
	if !slices.Equal(all, ss.settings) {
		// If only a position has moved on, nothing needs to wait for the disk.
		background := slices.EqualFunc(all, ss.settings, sameButForPosition)
		ss.settings = all
		ss.write(background)
	}
}

// receipt returns this node's receipt for the pair of the database that the service r promotes, and whether that
// receipt should be saved. A receipt is due only while the pair's primary is present. If the pair is only known from
// another node's disk, this node may have saved a later pair and lost it, and the receipt would wrongly deny that.
func (ss *settingsStore) receipt(r *state.Record) (x state.Setting, due bool) {
	pair, self := ss.st.Pairs.PairOf(r), ss.st.NodeName(ss.self.Node)
	x = state.Setting{What: state.SettingReceipt, Name: resource.InstanceName(pair.Service, self), On: true,
		MadeAt: pair.Counter, Revision: pair.Revision}
	// No receipt is needed if the pair has no standby that could count as synchronous, or from the primary itself.
	if pair.Claimant() == "" || pair.Primary == self {
		return x, false
	}
	return x, ss.Ready() && ss.st.Pairs.FirstHand(r)
}

func isReceipt(x state.Setting) bool { return x.What == state.SettingReceipt }

// shared returns the settings that this node brings along when it joins.
func (ss *settingsStore) shared() state.Settings {
	return slices.DeleteFunc(slices.Clone(ss.settings), isReceipt)
}

// noteSaved records which settings have reached the disk.
func (ss *settingsStore) noteSaved(ev SettingsSaved) {
	ss.onDisk = ev.Settings
	ss.saves++
}

// These are the arguments of write.
const (
	inBackground = true  // The actions that follow do not wait for the disk.
	inForeground = false // They do, for a limited time.
)

// write saves the settings. If they have not changed, that shows whether the disk can be written.
func (ss *settingsStore) write(background bool) {
	ss.savedOffset = ss.clockOffset()
	ss.do(SaveSettings{Settings: ss.settings, Clock: ss.clock.Save(), Background: background})
}

// saveClock writes the settings again when the difference between the time of day and the cluster time has changed.
// The file records that difference, without which its times would be misread after a boot.
func (ss *settingsStore) saveClock() {
	if ss.savedOffset != ss.clockOffset() && !ss.exited {
		ss.write(inBackground)
	}
}

// pair returns the newest pair that this node knows of for a database, which is named by its clone. It may be in this
// node's own settings, or in the replicated state.
func (ss *settingsStore) pair(clone string) state.Pair {
	own, agreed := ss.settings.Pair(clone), ss.st.Settings.Pair(clone)
	if own == agreed {
		return own
	}
	all := state.Settings{own.Setting()}
	all.Merge(agreed.Setting())
	return all.Pair(clone)
}

// nextPair returns the next pair, with this node as its primary.
func (ss *settingsStore) nextPair(l *localService, syncStandby string) state.Pair {
	return ss.pair(l.clone).Next(ss.clusterNow(), ss.st.NodeName(ss.self.Node), syncStandby)
}

// savePair asks for a new pair to be saved, and returns it. pairOnDisk tells when that is done.
func (ss *settingsStore) savePair(next state.Pair) state.Pair {
	ss.settings = slices.Clone(ss.settings)
	ss.settings.Merge(next.Setting())
	ss.write(inForeground)
	return next
}

// pairOnDisk reports whether this node would know the newest pair after a boot.
func (ss *settingsStore) pairOnDisk(clone string) bool {
	return ss.onDisk.Pair(clone) == ss.pair(clone)
}

// pairUnsent reports whether this node knows a newer pair than the replicated state does, for the database that the
// service r promotes.
func (ss *settingsStore) pairUnsent(r *state.Record) bool {
	clone := ss.st.PolicyOf(r).Synchronous()
	return clone != "" && ss.pair(clone) != ss.st.Pairs.PairOf(r)
}

// sameButForPosition reports whether two settings are equal, or are both known positions.
func sameButForPosition(a, b state.Setting) bool {
	knownPosition := func(x state.Setting) bool { return x.What == state.SettingPosition && x.On }
	if knownPosition(a) && knownPosition(b) {
		return true
	}
	return a == b
}
