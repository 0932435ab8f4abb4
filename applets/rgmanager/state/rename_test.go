package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

func TestRename_KeepsTheRecord(t *testing.T) {
	const web, shop = "service:web", "service:shop"
	renamed := story(func(w *world) { w.pol().Fingerprint = 7 },
		changes(func(p *Policy) { p.Services[0].Name = shop }))
	summary := func(w *world) any {
		return fmt.Sprint(w.web.Name, " ", w.web.State, " on ", w.web.Owner, ", frozen ", w.web.Frozen(),
			", successor ", w.web.Successor, ", claimed ", w.web.Task == record.TaskStart)
	}
	const stays = shop + " started on 1, frozen false, successor 0, claimed false"
	saved := func(name string, what SettingKind) JoinMsg {
		return JoinMsg{Settings: Settings{{Name: name, What: what, On: true, MadeAt: 1}}}
	}
	checkAnswers(t, summary, []rule{
		{"the record stays", renamed, stays},
		{"its owner joins with the old name", story(renamed, joins(1, JoinMsg{Running: []string{web}})), stays},
		{"or could not stop it", story(renamed, joins(1, JoinMsg{Failed: []string{web}})),
			shop + " failed on 0, frozen false, successor 0, claimed false"},
		{"it appoints a successor under the old name",
			story(renamed, sends(1, SuccessorMsg{{Op: OpAppoint, Service: web, Successor: 2}})),
			shop + " started on 1, frozen false, successor 2, claimed false"},
		{"a node that was down has saved a freeze that has ended since",
			story(hasSettings(Setting{Name: web, What: SettingFrozen, MadeAt: 2}), renamed,
				joins(2, saved(shop, SettingFrozen))), stays},
		{"a removed service of the new name may be running", story(func(w *world) {
			left := record.New(shop)
			left.Removed, left.State, left.StopFailedOn = true, api.ServiceFailed, 2
			w.st.Records[shop], w.st.order = left, nil
		}, renamed), web + " stopping on 1, frozen false, successor 0, claimed false"},
	})
}

// What the nodes save must stop and freeze the service under its new name after a restart of the whole cluster.
func TestRename_MovesTheSettings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.pol().Fingerprint = 7
	story(asks("disable", 0), ends(true), changes(func(p *Policy) { p.Services[0].Name = "service:shop" }))(w)
	on := slices.DeleteFunc(slices.Clone(w.st.Settings), func(x Setting) bool { return !x.On })
	if len(on) != 1 || on[0].Name != "service:shop" || on[0].What != SettingDisabled {
		t.Errorf("got %+v, want only that shop is disabled", on)
	}
}
