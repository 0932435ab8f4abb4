package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// plantedHeader matches the two lines of a patch that the script prove reads.
var plantedHeader = regexp.MustCompile(`(?m)^Round: (.+)\nStop: (.+)$`)

// TestPlanted keeps the patches usable between two runs of prove. A round proves something about the nemesis only if
// its planner draws such rounds too.
func TestPlanted(t *testing.T) {
	t.Parallel()
	patches, _ := filepath.Glob("planted/*.patch")
	if len(patches) < 10 {
		t.Fatalf("there are %d planted faults, want at least 10", len(patches))
	}
	for _, patch := range patches {
		t.Run(filepath.Base(patch), func(t *testing.T) {
			t.Parallel()
			check := exec.Command("git", "-C", "../..", "apply", "--check", "tools/nemesis/"+patch)
			if out, err := check.CombinedOutput(); err != nil {
				t.Errorf("the patch no longer applies; bring it up to date, and run make nemesis-planted:\n%s", out)
			}
			text, _ := os.ReadFile(patch)
			header := plantedHeader.FindStringSubmatch(string(text))
			if header == nil {
				t.Fatal(`the patch lacks the lines "Round:" and "Stop:"`)
			}
			if _, err := regexp.CompilePOSIX(header[2]); err != nil {
				t.Errorf("its reason is no pattern: %v", err)
			}
			round := mustParse(t, header[1])
			if !isDrawn(t, round) {
				t.Errorf("the planner draws no round like %q", round)
			}
		})
	}
}

// isDrawn reports whether the planner ever draws a round like this one. The longest pauses are rare, so it tries many.
func isDrawn(t *testing.T, round plan) bool {
	t.Helper()
	p, err := newPlanner(round.shape, options{oracle: true})
	if err != nil {
		t.Fatal(err)
	}
	for number := range 100_000 {
		if round.isCoveredBy(p.plan(1, number)) {
			return true
		}
	}
	return false
}

// isCoveredBy reports whether another round ends with the same actions, and leaves them at least as much time.
func (p plan) isCoveredBy(other plan) bool {
	if len(other.steps) < len(p.steps) {
		return false
	}
	end := other.steps[len(other.steps)-len(p.steps):]
	sameAction := func(a, b step) bool { return a.action == b.action }
	return slices.EqualFunc(p.steps, end, sameAction) && end[len(end)-1].pause >= p.steps[len(p.steps)-1].pause
}
