package scheduler

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

const step3 = `see step 3 of "Add a placement rule" in docs/design.md`

func TestVerdicts_RowsAreComplete(t *testing.T) {
	t.Parallel()
	for v, row := range verdicts {
		refuses := row.refuses != nil || row.Results != Results{} || row.Obstacle != "" || row.Reason+row.Remedy != ""
		for column, missing := range map[string]bool{
			"Text":     row.Text == "",
			"applies":  row.refuses != nil && row.applies == nil,
			"Results":  refuses && row.Results.Strict == api.ResultOK,
			"Reason":   refuses && row.Reason == "",
			"Obstacle": refuses && row.Obstacle == "",
			"Remedy":   refuses && row.Remedy == "",
		} {
			if missing {
				t.Errorf("the row of verdict %d (%q) has no %s; %s", v, row.Text, column, step3)
			}
		}
		if text := (row.Reason + row.On + row.Remedy).Fill(Words{}); strings.ContainsAny(text, "{}") {
			t.Errorf("the row of verdict %d names a word that Words does not have: %s; %s", v, text, step3)
		}
	}
}

// A verdict without a rule in its row must occur in another file. If that file refuses nodes with it, so must the row.
func TestVerdicts_HaveRules(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("*.go")
	var table, rules string
	for _, file := range files {
		text, err := os.ReadFile(file)
		switch {
		case err != nil:
			t.Fatal(err)
		case file == "verdict.go":
			table = string(text)
		case !strings.HasSuffix(file, "_test.go"):
			rules += string(text)
		}
	}
	list := regexp.MustCompile(`(?s)\tFits Verdict = iota.*?\tverdictCount`).FindString(table)
	names := regexp.MustCompile(`(?m)^\t([A-Z]\w*)`).FindAllStringSubmatch(list, -1)
	if len(names) != len(verdicts) {
		t.Fatalf("found %d names for %d verdicts", len(names), len(verdicts))
	}
	for v, row := range verdicts {
		name := names[v][1]
		if row.refuses == nil && !regexp.MustCompile(`\b`+name+`\b`).MatchString(rules) {
			t.Errorf("no rule gives the verdict %s; %s", name, step3)
		}
		if strings.Contains(rules, "refuse("+name+")") && row.Results.Strict == api.ResultOK {
			t.Errorf("a rule refuses nodes with %s, but its row has no Results; %s", name, step3)
		}
	}
}

func TestVerdicts_OfALaterRelease(t *testing.T) {
	t.Parallel()
	if c := (Candidate{Verdict: verdictCount}); c.Verdict.String() != "?" || c.Eligible() {
		t.Errorf("it is %q, and eligible: %v", c.Verdict, c.Eligible())
	}
}
