package statuspage

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestJudge_NotReady(t *testing.T) {
	t.Parallel()
	const missing = "u.service is missing on CNODE2"
	for standby, want := range map[bool]finding.Level{false: finding.Bad, true: finding.Warning} {
		f := well()
		n := &f.Status.Nodes[1]
		n.Standby, n.Lacks = standby, []api.Shortfall{{Service: "service:web", Resource: "systemd:u", Text: missing}}
		f.Rivals = []finding.Finding{{Level: finding.Bad, Text: missing, Object: n.Name}}
		p := Judge(f)
		x := p.Problems[0]
		named := strings.HasPrefix(x.Text, "CNODE2 cannot start web: systemd:u: "+missing)
		if p.Level != want || x.Kind != KindNotReady || !named || len(p.Nodes[1].Lacks) != 1 {
			t.Errorf("standby %v: level %v, problems %+v", standby, p.Level, p.Problems)
		}
	}
}
