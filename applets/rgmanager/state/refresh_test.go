package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/cluster"
)

func TestRefresh_WhoIsAsked(t *testing.T) {
	// asked has, for each service that is being refreshed, the nodes whose answers are awaited.
	type asked = map[string]nodeIDs
	all := asked{"web": {1, 2, 3}}
	withInstances := asked{"web": {1, 2, 3}, "dns@lnx1": {1}, "dns@lnx2": {2}, "dns@lnx3": {3}}
	role, preview := story(dnsEverywhere, hasScoredRole), orders(Preview{})
	checkFields(t, func(w *world) asked {
		got := asked{}
		for _, r := range w.st.OrderedRecords() {
			if r.Refresh.Phase != record.NoRefresh {
				got[r.ShortName()] = r.PendingProbes
			}
		}
		return got
	}, []ruleOf[asked]{
		{"all nodes", story(another("app", 2, needsWeb), isRefreshed), all},
		{"that work", story(notJoined(2), isRefreshed), asked{"web": {1, 3}}},
		{"and stay", story(isRefreshed, nodeLeft(2)), asked{"web": {1, 3}}},
		{"a role with its instances", story(role, isRefreshed), withInstances},
		{"an instance with its role", story(role, about("dns@lnx2", isRefreshed)), withInstances},
		{"disabled", story(isDisabled, isRefreshed), nil},
		{"failed", story(isFailed, isRefreshed), nil},
		{"removed", story(inMaintenance, isRemoved, preview), nil},
		{"a sensor", story(isSensor, isRefreshed), nil},
		{"a busy one", story(isSensor, isBusy, isRefreshed), nil},
		{"a task comes first", story(isBusy, isRefreshed), asked{"web": {}}},
		{"and may disable it", story(asks("disable", 0), isRefreshed, ends(true)), nil},
		{"fencing comes first", story(isLost, isRefreshed), asked{"web": {}}},
		{"so does a new view", story(func(w *world) { w.view.Members = members(1, 3) }, isRefreshed),
			asked{"web": {}}},
		{"an undecided one waits", story(isUndecided, later(8)), asked{"web": {}}},
		{"until its time", story(isUndecided, later(9)), all},
		{"or a node comes", story(isUndecided, node2Comes), all},
		{"after maintenance", story(another("app", 2, isFrozen), inMaintenance, orders(EndMaintenance{})), all},
		{"a preview", story(inMaintenance, preview), all},
		{"only in maintenance", preview, nil},
		{"not during a task", story(inMaintenance, isBusy, preview), nil},
		{"not instead of a refresh", story(inMaintenance, isUndecided, preview), asked{"web": {}}},
	})
}

func TestRefresh_WhatIsForgotten(t *testing.T) {
	type kept struct {
		broken nodeIDs
		doubt  string
	}
	checkFields(t, func(w *world) kept {
		return kept{broken: w.web.BrokenNodes(), doubt: w.web.Refresh.Doubt}
	}, []ruleOf[kept]{
		{"failures and doubts", story(brokenOn(2), isUndecided, isRefreshed), kept{}},
		{"not why it was disabled", story(brokenOn(2), isDisabled, isRefreshed), kept{broken: nodeIDs{2}}},
	})
}

func TestRefresh_LacksPreview(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.refresher.lacksPreview(w.web) }, []rule{
		{"no maintenance", story(), "false"},
		{"maintenance mode", inMaintenance, "true"},
		{"disabled", story(inMaintenance, isDisabled), "false"},
		{"an answer is missing", story(inMaintenance, orders(Preview{}), finds(seesAll, seesNone)), "true"},
		{"all have answered", story(inMaintenance, orders(Preview{}), finds(seesAll, seesNone, seesNone)), "false"},
	})
}

func TestRefresh_WhichEndTogether(t *testing.T) {
	answered := func(w *world) { w.web.BeginRefresh(w.st.event(), nil) }
	waits := func(w *world) { w.web.PendingProbes = []cluster.NodeID{2} }
	due := func(w *world) { w.web.Refresh.Phase = record.RefreshDue }
	checkAnswers(t, func(w *world) any {
		another("app", 2, needsWeb, answered)(w)
		return namesOf(w.st.refresher.refreshGroup(w.st.Records["service:app"]))
	}, []rule{
		{"web is not refreshed", story(), "[app]"},
		{"it has its answers", answered, "[web app]"},
		{"so have others", story(answered, another("db", 3, needsWeb, answered), another("x", 3, answered)),
			"[web db app]"},
		{"it lacks one", story(answered, waits), "[]"},
		{"and its owner", story(answered, waits, isLost), "[app]"},
		{"it is probed for another reason", waits, "[app]"},
		{"it is about to ask", due, "[]"},
		{"after a task", story(due, isBusy), "[app]"},
	})
}
