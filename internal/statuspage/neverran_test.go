package statuspage

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestJudge_NeverRanIsNoProblem(t *testing.T) {
	t.Parallel()
	f := well()
	f.Status.Services[0].NeverRanOn = []string{"CNODE2"}
	p := Judge(f)
	if text := p.Text(View{}); !p.OK() || !strings.Contains(text, " has never run on CNODE2; ") {
		t.Errorf("level %v:\n%s", p.Level, text)
	}
}

func TestNeverRanLines(t *testing.T) {
	t.Parallel()
	p := Page{Services: []ServiceRow{
		{Name: "db", NeverRanOn: []string{"n2"}}, {Name: "dns"},
		{Name: "mail", NeverRanOn: []string{"n2", "n3"}}, {Name: "web", NeverRanOn: []string{"n2"}},
	}}
	want := []string{
		`Services db, web have never run on n2; try that with "haobox service move db n2".`,
		`Service mail has never run on n2 or n3; try that with "haobox service move mail n2".`,
	}
	if diff := cmp.Diff(want, p.NeverRanLines()); diff != "" {
		t.Error(diff)
	}
}
