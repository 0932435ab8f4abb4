//go:build linux && system

package compare

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/pacemaker/cib"
	"github.com/haobox/haobox/internal/admin/pacemaker/convert"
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
		"scratch": "", "paf": "", "apache": "", "nfs": "", "ensa2": "",
		// Only ASCS itself has a threshold of 1 there, but a service has one recovery policy.
		"ensa1": "rh2_vip_ascs20 rh2_fs_ascs20",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, imported := importGuide(t, name)
			report := must(Check(t.Context(), host.Env(), c, imported))(t)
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

// TestCheck_FindsAFault spoils the result of an import. One point for our node must not hide that.
func TestCheck_FindsAFault(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ guide, old, new, want string }{
		{"ensa2", ` prefer="!service:`, ` prefer="service:`, "nothing happens"},
		{"apache", ` hardrecovery="1"`, ` recovery="fence"`, "stays up"},
		{"scratch", ` hardrecovery="1"`, ` recovery="relocate"`, "ClusterIP fails on"},
	} {
		t.Run(tc.guide, func(t *testing.T) {
			t.Parallel()
			c, imported := importGuide(t, tc.guide)
			imported.Conf = bytes.ReplaceAll(imported.Conf, []byte(tc.old), []byte(tc.new))
			report := must(Check(t.Context(), host.Env(), c, imported))(t)
			if report.Clean() || !strings.Contains(report.Text(), tc.want) {
				t.Errorf("want a row for %q:\n%s", tc.want, report.Text())
			}
		})
	}
}
