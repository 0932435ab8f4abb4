//go:build linux && system

package compare

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

// moved reports whether anything differs but restarts, which an export does not keep.
func moved(r *Report) bool {
	return slices.ContainsFunc(r.Answers, func(a Answer) bool {
		return slices.ContainsFunc(a.Differences, func(d Difference) bool { return d.effect != convert.Restarts })
	})
}

// TestRoundTrip_Pacemaker asks the real crm_simulate about an export, and our scheduler about the file behind it.
func TestRoundTrip_Pacemaker(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "crm_simulate")
	for _, file := range []string{"services.conf", "guides/paf.xml", "guides/ensa1.xml"} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			x := travel(t, file)
			report := must(check(t.Context(), host.Env(), x.exported, x.before, question.lasts))(t)
			if moved(report) {
				t.Errorf("the answers differ:\n%s", report.Text())
			}
			if len(report.Answers) < 1+2*len(x.exported.Nodes)+len(x.before.Members) {
				t.Errorf("not all resources run under Pacemaker:\n%s", report.Text())
			}
		})
	}
}
