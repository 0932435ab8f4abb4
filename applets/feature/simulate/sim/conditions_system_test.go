//go:build system

package sim

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// edit replaces a piece of a file of package fencing. In with, $ stands for "the condition is in force".
type edit struct{ file, text, with string }

// rejoinConditions are the conditions under which a node may rejoin without being fenced, each with the edits that
// remove it.
var rejoinConditions = []struct {
	name string
	// violation matches the invariants that must fail then.
	violation string
	edits     []edit
}{
	{"1 still a victim", "rejoin after a takeover", []edit{
		{"rejoin.go", `rj.giveUp("the others may have taken over from it")`,
			`if $ { rj.giveUp("the others may have taken over from it") }; rj.group.rejoining = false`}}},
	{"2 no permit", "rejoin after an order", []edit{
		{"rejoin.go", "if x.FenceIssued ||", "if x.FenceIssued && $ ||"},
		{"permit.go", "fc.noteOrder(v.daemon())", "if $ { fc.noteOrder(v.daemon()) }"}}},
	{"3 no early order", "rejoin after an order", []edit{
		{"early.go", "m := ef.state.member(s.node); m != nil", "m := ef.state.member(s.node); m != nil && $"}}},
	{"4 no lost master", "rejoin after an order", []edit{{"rejoin.go", "!x.MasterLost", "!(x.MasterLost && $)"}}},
	{"5 no order of its side", "rejoin after an order", []edit{
		{"rejoin.go", "range rj.ordered {", "range rj.ordered { if !$ { break }"}}},
	{"6 no takeover by its side", "rejoin after a takeover", []edit{
		{"rejoin.go", "r.OffRing > known.OffRing", "r.OffRing > known.OffRing && $"}}},
	{"7 no DLM", "rejoin with DLM", []edit{{"rejoin.go", "if ev.InUse {", "if ev.InUse && $ {"}}},
	{"a stale daemon bars others", "rejoin after", []edit{{"rejoin.go", "s.bar(daemon)", "if $ { s.bar(daemon) }"}}},
}

// TestOutages_EachConditionIsNeeded removes one condition of the rejoin at a time, and expects a story of
// TestOutages_Rough to break an invariant. So the stories reach each condition, and the invariants notice its absence.
func TestOutages_EachConditionIsNeeded(t *testing.T) {
	const batch, most = 50, 5000
	binary := buildWithSwitches(t)
	play := func(removed string, first int) (out []byte, failed bool) {
		cmd := exec.CommandContext(t.Context(), binary, "-test.run=^TestOutages_Rough$",
			fmt.Sprint("-first=", first), fmt.Sprint("-seeds=", batch))
		cmd.Env = append(os.Environ(), "REMOVED_CONDITION="+removed)
		out, err := cmd.CombinedOutput()
		return out, err != nil
	}
	for _, c := range rejoinConditions {
		t.Run(c.name, func(t *testing.T) {
			violation := regexp.MustCompile(`seed \d+ .*\n(.*\n)*?.*` + c.violation + ".*")
			for first := 0; first < most; first += batch {
				out, _ := play(c.name, first)
				found := violation.Find(out)
				if found == nil {
					continue
				}
				t.Logf("%s", found)
				if out, failed := play("", first); failed {
					t.Errorf("the stories also fail with the condition:\n%s", out)
				}
				return
			}
			t.Errorf("%d stories keep the invariants without this condition", most)
		})
	}
}

// buildWithSwitches builds the tests of this package with a fenced that leaves out the condition which the variable
// REMOVED_CONDITION names.
func buildWithSwitches(t *testing.T) (binary string) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	source, err := filepath.Abs("../../../fenced/fencing")
	must(err)
	texts := map[string]string{
		"removed.go": "package fencing\nimport \"os\"\nvar removed = os.Getenv(\"REMOVED_CONDITION\")\n",
	}
	for _, c := range rejoinConditions {
		for _, e := range c.edits {
			if texts[e.file] == "" {
				text, err := os.ReadFile(filepath.Join(source, e.file))
				must(err)
				texts[e.file] = string(text)
			}
			if n := strings.Count(texts[e.file], e.text); n != 1 {
				t.Fatalf("%s has %q %d times; adapt the condition %q", e.file, e.text, n, c.name)
			}
			with := strings.ReplaceAll(e.with, "$", fmt.Sprintf("(removed != %q)", c.name))
			texts[e.file] = strings.Replace(texts[e.file], e.text, with, 1)
		}
	}
	tmp, replace := t.TempDir(), map[string]string{}
	for name, text := range texts {
		replace[filepath.Join(source, name)] = filepath.Join(tmp, name)
		must(os.WriteFile(filepath.Join(tmp, name), []byte(text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(err)
	must(os.WriteFile(filepath.Join(tmp, "overlay.json"), overlay, 0o600))
	binary = filepath.Join(tmp, "sim.test")
	out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-o", binary,
		"-overlay", filepath.Join(tmp, "overlay.json")).CombinedOutput()
	if err != nil {
		t.Fatalf("build the tests with switches: %v\n%s", err, out)
	}
	return binary
}
