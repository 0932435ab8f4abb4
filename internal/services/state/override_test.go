package state

import (
	"fmt"
	"slices"
	"strings"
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
	const web, enabled = "service:web", "[service:web disabled false 1000]"
	checkAnswers(t, func(w *world) any {
		if !w.st.out.SettingsChanged {
			return "nothing"
		}
		var all []string
		for _, c := range w.st.Settings {
			all = append(all, strings.TrimSpace(fmt.Sprintln(c.Name, c.What, c.On, c.MadeAt, c.By)))
		}
		return all
	}, []rule{
		{"maintenance mode and a standby", story(orders(BeginMaintenance{"alice", 2000}), orders(Standby{Node: 2})),
			"[disarmed true 1000 alice lnx2 standby true 1000]"},
		{"two decisions in a second", story(asks("freeze", 0), asks("unfreeze", 0)),
			"[service:web frozen false 1001]"},
		{"a recovery policy disables", story(recovers(recoverDisable), checkFails, ends(true)),
			"[service:web disabled true 1000]"},
		{"an enable", story(isDisabled, asks("enable", 0)), enabled},
		{"of what runs", asks("enable", 0), enabled},
		{"of what displaces another", story(crowdedOut, asks("enable", 0)), enabled},
		{"of what no node may run", story(isDisabled, onStandby(1, 2, 3), asks("enable", 0)), "nothing"},

		{"a renamed node keeps its standby", story(on("lnx2", SettingStandby), on("lnx3", SettingStandby), renamed),
			"[lnx2 standby false 1000 lnx3 standby true 1 new standby true 1000]"},
		{"whatever the new name had", story(on("lnx2", SettingStandby),
			hasSettings(chosen("new", SettingStandby, false, 5000)), renamed),
			"[lnx2 standby false 1000 new standby true 5001]"},
		{"its attributes", story(on("lnx2/a", SettingAttribute), on("/b", SettingAttribute), renamed),
			"[/b attribute true 1 lnx2/a attribute false 1000 new/a attribute true 1000]"},
		{"its disabled instances", story(on("a@lnx2", SettingDisabled), on("b", SettingDisabled), renamed),
			"[a@lnx2 disabled false 1000 a@new disabled true 1000 b disabled true 1]"},
		{"its frozen instances", story(on("a@lnx2", SettingFrozen), renamed),
			"[a@lnx2 frozen false 1000 a@new frozen true 1000]"},
		{"not what was taken back", story(hasSettings(chosen("lnx2", SettingStandby, false, 1)), renamed),
			"[lnx2 standby false 1]"},
		{"nor what only has such a name",
			story(on("a@lnx2", SettingStandby), on("lnx2", SettingFrozen), on("lnx2/a", SettingFrozen), renamed),
			"[a@lnx2 standby true 1 lnx2 frozen true 1 lnx2/a frozen true 1]"},

		{"a service keeps its settings", story(on(web, SettingFrozen), reconfigured), "[service:web frozen true 1]"},
		{"unless it is removed", story(on(web, SettingFrozen), forgotten), "[service:web frozen false 1000]"},
		{"they are taken back once", story(off(web, SettingFrozen, 9), forgotten), "[service:web frozen false 991]"},
		{"those of its data stay", story(on(web, SettingPair), on(web, SettingPosition), forgotten),
			"[service:web pair true 1 service:web position true 1]"},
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
