package adopt

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
)

// refusedVendors has the clusters of testdata/vendors that cannot be adopted, with a part of the advice that they get.
var refusedVendors = map[string]string{
	"db2-hadr-db2cm": "pcs stonith create", "mq-rdqm": "pcs stonith create", "paf-qdevice-watchdog": "sbd",
}

// vendor is one of those clusters.
type vendor struct {
	name     string
	cib      *cib.CIB
	imported *convert.Result
}

func vendors(t *testing.T) (all []vendor) {
	t.Helper()
	files, _ := filepath.Glob("../testdata/vendors/*.xml") // The pattern is right.
	for _, file := range files {
		base := strings.TrimSuffix(file, ".xml")
		text, textErr := os.ReadFile(file)
		corosync, corosyncErr := os.ReadFile(base + ".corosync.conf")
		c, err := cib.Parse(file, text)
		if err = cmp.Or(textErr, corosyncErr, err); err != nil {
			t.Fatal(err)
		}
		all = append(all, vendor{filepath.Base(base), c, convert.Import(c, convert.Options{Corosync: corosync})})
	}
	return all
}

// TestVendors states the figure of docs/reference/benchmarks.md: 18 of 21 clusters from vendors' guides can be
// adopted.
func TestVendors(t *testing.T) {
	t.Parallel()
	all := vendors(t)
	if len(all) != 21 {
		t.Errorf("there are %d clusters", len(all))
	}
	for _, v := range all {
		_, refusals, _ := strings.Cut(v.imported.Text(), "Refused (")
		if !v.imported.Refused() {
			refusals = ""
		}
		if err := refusal(v.cib); err != nil {
			refusals += err.Error()
		}
		if want := refusedVendors[v.name]; (refusals == "") != (want == "") || !strings.Contains(refusals, want) {
			t.Errorf("%s: want the refusal %q, got: %s", v.name, want, refusals)
		}
	}
}
