package statuspage

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestJudge_ServiceWithAnError(t *testing.T) {
	t.Parallel()
	f := well()
	f.Status.LeftOut = []api.LeftOutService{{Name: "service:ledger", Error: "line 7: no such resource"}}
	p := Judge(f)
	text := p.Text(View{})
	if p.Level != finding.Bad || strings.Contains(text, "Can lose") ||
		!strings.Contains(text, "ledger cannot run, because of an error in cluster.conf: line 7: no such resource") {
		t.Errorf("level %v:\n%s", p.Level, text)
	}
	if len(p.Services) != len(f.Status.Services)+1 {
		t.Errorf("it has no row:\n%s", text)
	}
	// Only this node finds the error.
	f.Status.LeftOut[0].Name = f.Status.Services[0].Name
	if p := Judge(f); p.Level != finding.Bad || len(p.Services) != len(f.Status.Services) {
		t.Errorf("level %v:\n%s", p.Level, p.Text(View{}))
	}
}

func TestJudge_ServiceWithoutHardRecovery(t *testing.T) {
	t.Parallel()
	f := well()
	g := &f.Status.Services[0]
	g.NeedsPersonAfterFailedStop = true
	want := shortName(g.Name) + " would not fail over if its disk hung or its stop failed; "
	if p := Judge(f); !p.OK() || !strings.Contains(p.Text(View{}), want) {
		t.Errorf("level %v:\n%s", p.Level, p.Text(View{}))
	}
	g.State = api.ServiceDisabled
	if caution := Judge(f).StopCaution; caution != "" {
		t.Errorf("for a disabled service: %s", caution)
	}
}

func TestJudge_AdviceQuotesNames(t *testing.T) {
	t.Parallel()
	f := well()
	f.Status.Services[0].Name, f.Status.Services[0].Flags = "service:R&D web", api.FlagFrozen
	if text := Judge(f).Text(View{}); !strings.Contains(text, `"haobox service thaw 'R&D web'"`) {
		t.Errorf("the command cannot be pasted:\n%s", text)
	}
}
