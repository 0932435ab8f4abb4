package agents

import "testing"

func TestGuarded_HasAllCommits(t *testing.T) {
	t.Parallel()
	first, second := Guarded{Node: "n1", WasPrimary: true}, Guarded{Node: "n2"}
	for primary, want := range map[string][2]bool{"": {true, false}, "n1": {true, false}, "n2": {false, true}} {
		if got := [2]bool{first.HasAllCommits(primary), second.HasAllCommits(primary)}; got != want {
			t.Errorf("with the primary %q: %v, want %v", primary, got, want)
		}
	}
}
