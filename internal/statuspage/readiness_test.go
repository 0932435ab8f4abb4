package statuspage

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/severity"
)

func TestJudge_NotReady(t *testing.T) {
	t.Parallel()
	const missing = "u.service is missing on CNODE2"
	for standby, want := range map[bool]api.Level{false: api.LevelBad, true: api.LevelBusy} {
		f := well()
		n := &f.Status.Nodes[1]
		n.Standby, n.Lacks = standby, []api.Shortfall{{Service: "service:web", Resource: "systemd:u", Text: missing}}
		f.Rivals = []api.Finding{{Verdict: severity.Problem, Text: missing, Node: n.Name}}
		p := Judge(f)
		x := p.Problems[0]
		named := strings.HasPrefix(x.Text, "CNODE2 cannot start web: systemd:u: "+missing)
		if p.Level != want || x.Kind != KindNotReady || !named || len(p.Nodes[1].Lacks) != 1 {
			t.Errorf("standby %v: level %v, problems %+v", standby, p.Level, p.Problems)
		}
	}
}
