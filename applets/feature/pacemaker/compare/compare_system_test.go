//go:build linux && system

package compare

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

func importGuide(t *testing.T, name string) (*cib.CIB, *convert.Result) {
	t.Helper()
	testskip.IfForeign(t, "crm_simulate")
	c := must(cib.Parse(name, must(os.ReadFile("../testdata/guides/"+name+".xml"))(t)))(t)
	return c, convert.Import(c, convert.Options{})
}

// TestCheck_Guides asks the real crm_simulate about the clusters of six guides.
func TestCheck_Guides(t *testing.T) {
	t.Parallel()
	for name, different := range map[string]string{
		"scratch": "", "paf": "", "apache": "", "nfs": "", "ensa2": "", "ensa1": "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, imported := importGuide(t, name)
			report := must(check(t.Context(), host.Env(), c, imported, question.lasts))(t)
			var got []string
			for _, a := range report.Answers {
				if a.Outcome == Different {
					got = append(got, strings.Fields(a.Question)[0])
				}
			}
			if strings.Join(got, " ") != different || len(report.Answers) != 1+2*len(c.Nodes)+len(imported.Members) {
				t.Errorf("want differences for %q, and a question for each resource:\n%s", different, report.Text())
			}
		})
	}
}

// TestCheck_LastingFaults asks all questions about one guide. Its differences are shown with the lines of the import.
func TestCheck_LastingFaults(t *testing.T) {
	t.Parallel()
	c, imported := importGuide(t, "paf")
	report := must(Check(t.Context(), host.Env(), c, imported))(t)
	if text := report.Text(); !report.Clean() || !strings.Contains(text, "does not last") ||
		!strings.Contains(text, "] resources: a node where a resource has failed is not banned") {
		t.Errorf("want a clean check, with a listed difference:\n%s", text)
	}
}

// TestCheck_FindsAFault spoils the result of an import. One point for our node must not hide that.
func TestCheck_FindsAFault(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ guide, old, new, want string }{
		{"ensa2", ` prefer="!service:`, ` prefer="service:`, "nothing happens"},
		{"apache", ` hardrecovery="1"`, ` recovery="fence"`, "stays up"},
		{"scratch", ` hardrecovery="1"`, ` recovery="relocate"`, "ClusterIP fails on"},
		{"apache", ` hardrecovery="1"`, ``, "and cannot stop"},
		{"apache", ` __independent_subtree="1"`, ``, "(restarted)"},
	} {
		t.Run(tc.guide, func(t *testing.T) {
			t.Parallel()
			c, imported := importGuide(t, tc.guide)
			imported.Conf = bytes.ReplaceAll(imported.Conf, []byte(tc.old), []byte(tc.new))
			skip := func(q question) bool { return q.lasts() && !strings.HasSuffix(q.text, tc.want) }
			report := must(check(t.Context(), host.Env(), c, imported, skip))(t)
			if report.Clean() || !strings.Contains(report.Text(), tc.want) {
				t.Errorf("want a row for %q:\n%s", tc.want, report.Text())
			}
		})
	}
}
