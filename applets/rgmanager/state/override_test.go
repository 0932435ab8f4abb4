package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

func brings(all ...Setting) step { return joins(2, JoinMsg{Settings: all}) }

func TestOverride_Requests(t *testing.T) {
	beginMaintenance := orders(BeginMaintenance{Until: 2000, RequestedBy: "alice"})
	checkAnswers(t, func(w *world) any { w.st.out.Replies = nil; return w }, []rule{
		{"a lock", story(isStopped, orders(Lock{}), node2Comes), "web stopped | Groups Locked"},
		{"its end", story(isStopped, orders(Lock{}), orders(Unlock{})), "web starting on 3"},
		{"the end of a standby", story(isStopped, onStandby(3), orders(EndStandby{3})),
			"web starting on 3 | node lnx3 is no longer on standby: best"},
		{"maintenance mode is off already", story(isStopped, orders(EndMaintenance{})), "web stopped"},
		{"a sensor needs no probe after maintenance mode",
			story(isStopped, isSensor, beginMaintenance, orders(EndMaintenance{})),
			"web starting on 3 | maintenance mode ended"},
		{"a thaw is followed by probes", story(isFrozen, asks("unfreeze", 0)), webRuns + ", asks [1 2 3]"},
		{"only if it was frozen", asks("unfreeze", 0), webRuns},
		{"a second freeze is not", story(isFrozen, asks("freeze", 0)), webRuns + ", frozen"},
		{"a saved standby", brings(chosen("lnx1", SettingStandby, true, 1)), webRuns + "; move service:web"},
		{"a saved freeze", brings(chosen("service:web", SettingFrozen, true, 1)),
			webRuns + ", frozen | its saved freeze setting"},
		{"saved maintenance mode",
			story(isStopped, brings(Setting{What: SettingMaintenance, On: true, MadeAt: 1, Until: 2000})),
			"web stopped"},
	})
}

func TestOverride_TemporaryStandby(t *testing.T) {
	checkRules(t, []rule{
		{"it moves the services", orders(Standby{Node: 1, Temporary: true}),
			webRuns + "; = Success; move service:web"},
		{"it needs a running rgmanager", story(nodeLeft(2), orders(Standby{Node: 2, Temporary: true})),
			webRuns + "; = Target node dead / nonexistent"},
	})
}

func TestOverride_WhichStandbyLasts(t *testing.T) {
	temporary, lasting := orders(Standby{Node: 2, Temporary: true}), orders(Standby{Node: 2})
	saved := func(on bool) step { return brings(chosen("lnx2", SettingStandby, on, 5000)) }
	replaced := func(w *world) {
		see(w.planner, 8, cluster.Died, members(1)[0], cluster.Member{Node: 2, Instance: 9}, members(3)[0])
	}
	checkAnswers(t, func(w *world) any { return w.st.Node(2).Standby }, []rule{
		{"a temporary one ends with rgmanager", story(temporary, nodeLeft(2)), "false"},
		{"also if a new one takes its place at once", story(temporary, replaced), "false"},
		{"it does not shorten one that is active", story(lasting, temporary, nodeLeft(2)), "true"},
		{"a person makes it last", story(temporary, lasting, nodeLeft(2)), "true"},
		{"so does a saved standby", story(temporary, saved(true), nodeLeft(2)), "true"},
		{"the saved end of a standby leaves it alone", story(temporary, saved(false)), "true"},
		{"but ends a lasting one", story(lasting, saved(false)), "false"},
	})
}

func TestOverride_Finishing(t *testing.T) {
	move, beginMaintenance := asks("relocate", 2), orders(BeginMaintenance{Until: 2000})
	checkAnswers(t, func(w *world) any { return w.web.Finishing }, []rule{
		{"a move may finish", story(move, beginMaintenance), "true"},
		{"until it has", story(move, beginMaintenance, ends(true, true)), "false"},
		{"or maintenance mode ends", story(move, beginMaintenance, orders(EndMaintenance{})), "false"},
		{"a longer maintenance releases nothing", story(move, inMaintenance, beginMaintenance), "false"},
	})
}

func TestOverride_JoinWithoutNews(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		w.st.history = nil
		w.st.TakeEffects()
		w.st.overrides.mergeSettings(Settings{chosen("service:other", SettingFrozen, true, 1)})
		return fmt.Sprint(w.said(), "saved: ", w.st.out.SettingsChanged)
	}, []rule{
		{"what is known is not said again", story(asks("freeze", 0), orders(BeginMaintenance{Until: 2000})),
			"saved: true"},
		{"no setting takes nothing back", story(isFrozen, inMaintenance, onStandby(1), isDisabled), "saved: true"},
		{"a service stays disabled", story(asks("disable", 0), ends(true)), "saved: true"},
	})
}

func TestOverride_SavedDisable(t *testing.T) {
	old := chosen("service:web", SettingDisabled, true, 1)
	enabled := story(hasSettings(old), brings(chosen("service:web", SettingDisabled, false, 2)))
	const why = " | it was disabled, and has not been enabled since"
	checkRules(t, []rule{
		{"it stops a service", brings(old), "web stopping on 1" + why},
		{"before that could move", story(isGuest, onStandby(1), brings(old)), "web stopping on 1"},
		{"not a busy one", story(isBusy, brings(old)), webRuns + ", busy"},
		{"until it is done", story(isBusy, brings(old), ends(true)), "web stopping on 1"},
		{"nor a lost one", story(isLost, brings(old)), webRuns},
		{"it ends a recovery", story(checkFails, brings(old), ends(true)), "web disabled" + why},
		{"it is outdated", story(isDisabled, enabled), "web starting on 3 | it was enabled later"},
		{"but autostart is off", story(isDisabled, func(w *world) { w.pol().Autostart = false }, enabled),
			"web disabled"},
		{"but the stop has failed", story(isFailed, isDisabled, enabled), "web disabled, may run on 1"},
		{"but a person stops it", story(asks("stop", 0), enabled, ends(true)), "web stopped, by hand; = Success"},
		{"requests wait for its stop", story(isBusy, brings(old), asks("freeze", 0), ends(true)),
			"web stopping on 1"},
	})
}

func TestOverride_WhatIsSaved(t *testing.T) {
	on := func(name string, what SettingKind) step { return hasSettings(chosen(name, what, true, 1)) }
	off := func(name string, what SettingKind, age int64) step {
		return story(hasSettings(chosen(name, what, false, 1000-age)), reconfigured)
	}
	renamed := func(w *world) {
		p := *w.st.Policy
		p.Version, p.Nodes = 2, append(slices.Clone(p.Nodes), policyNode{ID: 4, Name: "lnx4"})
		p.Nodes[1].Name = "new"
		w.from(3, ConfigMsg{&p}.Encode)
	}
	forgotten := story(isRemoved, func(w *world) { w.st.out.SettingsChanged = true; w.st.overrides.forgetRemoved() })
	const web = "service:web"
	enabled := Settings{{Name: web, What: SettingDisabled, On: false, MadeAt: 1000}}
	checkFields(t, func(w *world) (saved Settings) {
		if !w.st.out.SettingsChanged {
			return nil
		}
		if len(w.st.Settings) == 0 {
			t.Error("an empty list of settings is saved")
		}
		for _, c := range w.st.Settings {
			saved = append(saved, Setting{Name: c.Name, What: c.What, On: c.On, MadeAt: c.MadeAt, By: c.By})
		}
		return saved
	}, []ruleOf[Settings]{
		{"maintenance mode and a standby", story(orders(BeginMaintenance{"alice", 2000}), orders(Standby{Node: 2})),
			Settings{
				{What: SettingMaintenance, On: true, MadeAt: 1000, By: "alice"},
				{Name: "lnx2", What: SettingStandby, On: true, MadeAt: 1000},
			}},
		{"two decisions in a second", story(asks("freeze", 0), asks("unfreeze", 0)),
			Settings{{Name: web, What: SettingFrozen, On: false, MadeAt: 1001}}},
		{"a recovery policy disables", story(recovers(recoverDisable), checkFails, ends(true)),
			Settings{{Name: web, What: SettingDisabled, On: true, MadeAt: 1000}}},
		{"an enable", story(isDisabled, asks("enable", 0)), enabled},
		{"of what runs", asks("enable", 0), enabled},
		{"of what displaces another", story(crowdedOut, asks("enable", 0)), enabled},
		{"of what no node may run", story(isDisabled, onStandby(1, 2, 3), asks("enable", 0)), nil},

		{"a renamed node keeps its standby", story(on("lnx2", SettingStandby), on("lnx3", SettingStandby), renamed),
			Settings{
				{Name: "lnx2", What: SettingStandby, On: false, MadeAt: 1000},
				{Name: "lnx3", What: SettingStandby, On: true, MadeAt: 1},
				{Name: "new", What: SettingStandby, On: true, MadeAt: 1000},
			}},
		{"whatever the new name had", story(on("lnx2", SettingStandby),
			hasSettings(chosen("new", SettingStandby, false, 5000)), renamed),
			Settings{
				{Name: "lnx2", What: SettingStandby, On: false, MadeAt: 1000},
				{Name: "new", What: SettingStandby, On: true, MadeAt: 5001},
			}},
		{"its attributes", story(on("lnx2/a", SettingAttribute), on("/b", SettingAttribute), renamed),
			Settings{
				{Name: "/b", What: SettingAttribute, On: true, MadeAt: 1},
				{Name: "lnx2/a", What: SettingAttribute, On: false, MadeAt: 1000},
				{Name: "new/a", What: SettingAttribute, On: true, MadeAt: 1000},
			}},
		{"its disabled instances", story(on("a@lnx2", SettingDisabled), on("b", SettingDisabled), renamed),
			Settings{
				{Name: "a@lnx2", What: SettingDisabled, On: false, MadeAt: 1000},
				{Name: "a@new", What: SettingDisabled, On: true, MadeAt: 1000},
				{Name: "b", What: SettingDisabled, On: true, MadeAt: 1},
			}},
		{"its frozen instances", story(on("a@lnx2", SettingFrozen), renamed),
			Settings{
				{Name: "a@lnx2", What: SettingFrozen, On: false, MadeAt: 1000},
				{Name: "a@new", What: SettingFrozen, On: true, MadeAt: 1000},
			}},
		{"not what was taken back", story(hasSettings(chosen("lnx2", SettingStandby, false, 1)), renamed),
			Settings{{Name: "lnx2", What: SettingStandby, On: false, MadeAt: 1}}},
		{"nor what only has such a name",
			story(on("a@lnx2", SettingStandby), on("lnx2", SettingFrozen), on("lnx2/a", SettingFrozen), renamed),
			Settings{
				{Name: "a@lnx2", What: SettingStandby, On: true, MadeAt: 1},
				{Name: "lnx2", What: SettingFrozen, On: true, MadeAt: 1},
				{Name: "lnx2/a", What: SettingFrozen, On: true, MadeAt: 1},
			}},

		{"a service keeps its settings", story(on(web, SettingFrozen), reconfigured),
			Settings{{Name: web, What: SettingFrozen, On: true, MadeAt: 1}}},
		{"unless it is removed", story(on(web, SettingFrozen), forgotten),
			Settings{{Name: web, What: SettingFrozen, On: false, MadeAt: 1000}}},
		{"they are taken back once", story(off(web, SettingFrozen, 9), forgotten),
			Settings{{Name: web, What: SettingFrozen, On: false, MadeAt: 991}}},
		{"those of its data stay", story(on(web, SettingPair), on(web, SettingPosition), forgotten),
			Settings{
				{Name: web, What: SettingPair, On: true, MadeAt: 1},
				{Name: web, What: SettingPosition, On: true, MadeAt: 1},
			}},
	})
}

func TestOverride_OldSettingsAreForgotten(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		w.now = forgetAfter + 2
		reconfigured(w)
		return len(w.st.Settings)
	}, []rule{
		{"one that was taken back", hasSettings(chosen("service:gone", SettingFrozen, false, 1)), "0"},
		{"not too early", hasSettings(chosen("service:gone", SettingFrozen, false, 2)), "1"},
		{"not one that is on", hasSettings(chosen("service:gone", SettingFrozen, true, 1)), "1"},
		{"nor that of a node", hasSettings(chosen("lnx2", SettingStandby, false, 1)), "1"},
		{"or of a service that exists", hasSettings(chosen("service:web", SettingFrozen, false, 1)), "1"},
	})
}

func TestOverride_ServiceIsBack(t *testing.T) {
	checkRules(t,
		[]rule{{"it gets its saved settings", story(hasSettings(chosen("service:db", SettingFrozen, true, 1)),
			func(w *world) { w.configure(2, *w.pol(), ServicePolicy{Name: "service:db"}) }),
			webRuns + "; db stopped, frozen, not known"}})
}
