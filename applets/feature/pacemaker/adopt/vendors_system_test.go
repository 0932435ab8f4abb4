//go:build linux && system

package adopt

import (
	"flag"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/compare"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

var allVendors = flag.Bool("all", false, "check all clusters of testdata/vendors, and not only one")

// TestVendors_Check asks the real crm_simulate: each cluster that can be adopted has a clean check.
func TestVendors_Check(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "crm_simulate")
	for _, v := range vendors(t) {
		if refusedVendors[v.name] != "" || !*allVendors && v.name != "haproxy-clone-with-vip" {
			continue
		}
		t.Run(v.name, func(t *testing.T) {
			report, err := compare.Check(t.Context(), host.Env(), v.cib, v.imported)
			if err != nil {
				t.Fatal(err)
			}
			if !report.Clean() {
				t.Error(report.Text())
			}
		})
	}
}
