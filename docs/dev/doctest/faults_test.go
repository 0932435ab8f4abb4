package doctest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/goldentest"
)

const faultsPage = "docs/dev/faults.md"

// TestFaults_Cases compares the tables of docs/dev/faults.md with the cases of both labs. go test ./docs/... -run
// TestFaults
// -update rewrites them, with the results that make lab-all has left in bin/lab.
func TestFaults_Cases(t *testing.T) {
	atTop(t)
	const head = "| case | what happens | what is right |"
	faultsTable(t, head+" result |").expect(t, "tools/lab/cases", func(name string, old []string) []string {
		if r := caseResult(name); r != "" && goldentest.Updating() {
			return []string{r}
		}
		if len(old) != 4 || old[3] == "" {
			t.Errorf("%s has no result of %s", faultsPage, name)
			return []string{""}
		}
		return old[3:]
	})
	faultsTable(t, head).expect(t, "tools/vmlab/cases", func(string, []string) []string { return nil })
}

// TestFaults_Agents: the table of agents has each one that we ship, and names only cases that exist.
func TestFaults_Agents(t *testing.T) {
	atTop(t)
	var want, got []string
	for _, e := range applets.All() {
		if name, ok := strings.CutSuffix(e.Name, ".sh"); ok {
			want = append(want, name)
		}
	}
	for _, row := range faultsTable(t, "| agent | start | check | move | power loss | hang |").rows {
		got = append(got, row[0])
		if len(row) != 6 {
			t.Errorf("the row of %s in %s has %d cells, want 6", row[0], faultsPage, len(row))
		}
		for _, cell := range row[1:] {
			for name := range strings.SplitSeq(cell, ", ") {
				if files, _ := filepath.Glob("tools/*lab/cases/" + name); name != "none" && len(files) != 1 {
					t.Errorf("%s names the case %q for %s; the labs have %d of that name",
						faultsPage, name, row[0], len(files))
				}
			}
		}
	}
	slices.Sort(want)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the agents in %s (-want +got):\n%s", faultsPage, diff)
	}
}

// A table is one of docs/dev/faults.md, with the text around its rows.
type table struct {
	before, after string
	rows          [][]string
}

// faultsTable reads the table with this line of headings.
func faultsTable(t *testing.T, head string) table {
	t.Helper()
	text, err := os.ReadFile(faultsPage)
	if err != nil {
		t.Fatal(err)
	}
	head += "\n" + strings.Repeat("|---", strings.Count(head, "|")-1) + "|\n"
	before, rest, ok := strings.Cut(string(text), head)
	if !ok {
		t.Fatalf("%s has no table that starts with %q", faultsPage, head)
	}
	body, after, _ := strings.Cut(rest, "\n\n")
	found := table{before: before + head, after: "\n" + after}
	for line := range strings.SplitSeq(body, "\n") {
		found.rows = append(found.rows, strings.Split(strings.TrimSuffix(strings.TrimPrefix(line, "| "), " |"), " | "))
	}
	return found
}

// expect wants a row for each case in the folder: its name, its story, and the cells that more makes of its old row.
func (tb table) expect(t *testing.T, folder string, more func(name string, old []string) []string) {
	t.Helper()
	files, err := filepath.Glob(folder + "/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("no cases in %s: %v", folder, err)
	}
	old := map[string][]string{}
	for _, row := range tb.rows {
		old[row[0]] = row
	}
	var want [][]string
	text := tb.before
	for _, file := range files {
		name := filepath.Base(file)
		happens, right := caseStory(t, file)
		row := append([]string{name, happens, right}, more(name, old[name])...)
		want = append(want, row)
		text += "| " + strings.Join(row, " | ") + " |\n"
	}
	if goldentest.Updating() {
		if err := os.WriteFile(faultsPage, []byte(text+tb.after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(want, tb.rows); diff != "" {
		t.Errorf("the table of %s in %s (-want +got):\n%s", folder, faultsPage, diff)
	}
}

// caseStory reads the comment at the top of a case: what happens, then a line
// that begins with "Right:".
func caseStory(t *testing.T, file string) (happens, right string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var story []string
	for line := range strings.Lines(string(text)) {
		if comment, ok := strings.CutPrefix(line, "# "); ok {
			story = append(story, strings.TrimSpace(comment))
		} else if !strings.HasPrefix(line, "#!") {
			break
		}
	}
	happens, right, ok := strings.Cut(strings.Join(story, " "), " Right: ")
	if !ok {
		t.Errorf("the comment at the top of %s does not say what is right", file)
	}
	return strings.ReplaceAll(happens, "|", `\|`), strings.ReplaceAll(right, "|", `\|`)
}

// caseResult counts the last runs of a case.
func caseResult(name string) string {
	files, _ := filepath.Glob("bin/lab/" + name + ".[0-9]*.result")
	right := 0
	for _, file := range files {
		if text, err := os.ReadFile(file); err == nil && strings.TrimSpace(string(text)) == "right" {
			right++
		}
	}
	if len(files) == 0 {
		return ""
	}
	return fmt.Sprintf("right in %d of %d", right, len(files))
}
