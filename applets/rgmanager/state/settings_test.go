package state

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func chosen(name string, what SettingKind, on bool, at int64) Setting {
	return Setting{Name: name, What: what, On: on, MadeAt: at}
}

func TestSettings_Merge(t *testing.T) {
	t.Parallel()
	a := Settings{chosen("a", SettingDisabled, true, 5), chosen("a", SettingFrozen, false, 5),
		chosen("b", SettingDisabled, false, 7)}
	b := Settings{chosen("a", SettingDisabled, false, 6), chosen("a", SettingFrozen, true, 5),
		chosen("n", SettingStandby, true, 1)}
	want := Settings{b[0], b[1], a[2], b[2]}
	for _, order := range [][]Setting{slices.Concat(a, b), slices.Concat(b, a)} {
		var got Settings
		got.Merge(order...)
		if !cmp.Equal(got, want) {
			t.Errorf("%v give %v", order, got)
		}
	}
}

// TestSettings_MergeTie has two parts of a cluster that began maintenance mode in the same second.
func TestSettings_MergeTie(t *testing.T) {
	t.Parallel()
	maintenance := func(until int64, by string) Setting {
		return Setting{What: SettingMaintenance, On: true, MadeAt: 5, Until: until, By: by}
	}
	want := maintenance(90, "bob")
	for _, loser := range []Setting{maintenance(60, "carol"), maintenance(90, "alice")} {
		for _, order := range [][]Setting{{want, loser}, {loser, want}} {
			var got Settings
			got.Merge(order...)
			if !cmp.Equal(got, Settings{want}) {
				t.Errorf("%v give %v", order, got)
			}
		}
	}
}

func TestSettings_Rules(t *testing.T) {
	brings := func(w *world, c ...Setting) {
		w.pol().Autostart = true
		w.from(2,
			JoinMsg{Serial: w.st.Node(2).JoinSerial + 1, ConfigVersion: w.st.Policy.Version,
				ConfigSum: w.st.Policy.Sum, Settings: c}.Encode)
	}
	disabled := func(on bool, at int64) Setting { return chosen("service:web", SettingDisabled, on, at) }
	checkRules(t, []rule{
		{"it is enabled again while it stops", func(w *world) {
			brings(w, disabled(true, 1))
			brings(w, disabled(false, 2))
			w.done(true)
		}, "web starting on 3"},
		{"a relocation ends", func(w *world) { w.ask("relocate", 3); brings(w, disabled(true, 1)); w.done(true) },
			"web disabled; = Failure"},
		{"a frozen one runs on", func(w *world) {
			brings(w, disabled(true, 1), chosen("service:web", SettingFrozen, true, 1))
		},
			"web started on 1, frozen"},
		{"its stop fails, and the node is fenced", func(w *world) {
			w.ask("disable", 0)
			w.done(false)
			w.playNodeLoss(w.st.Node(1))
		},
			"web disabled, not known"},
		{"it was removed, and is back", func(w *world) {
			w.ask("disable", 0)
			w.done(true)
			w.configure(2)
			w.configure(3, ServicePolicy{Name: "service:web", Autostart: true})
		}, "web stopped, not known; = Success"},
	})
}
