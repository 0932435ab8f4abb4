//go:build linux && system

package compare

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/pacemaker/cib"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

// TestRoundTrip_Pacemaker asks the real crm_simulate about an export, and our scheduler about the file behind it.
// They may differ only if a copy fails: Pacemaker can restart all in place then, and the export says so.
func TestRoundTrip_Pacemaker(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "crm_simulate")
	for _, file := range []string{"services.conf", "guides/paf.xml", "guides/ensa1.xml"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			x := travel(t, file)
			report := must(Check(t.Context(), host.Env(), x.exported, x.before))(t)
			for _, a := range report.Answers {
				id, _, _ := strings.Cut(a.Question, " fails on ")
				if r := x.exported.Resource(id); a.Outcome == Different && (r == nil || r.Top().Kind != cib.Clone) {
					t.Fatalf("the answers differ if %s:\n%s", a.Question, report.Text())
				}
			}
			if len(report.Answers) < 1+2*len(x.exported.Nodes)+len(x.before.Members) {
				t.Errorf("not all resources run under Pacemaker:\n%s", report.Text())
			}
		})
	}
}
