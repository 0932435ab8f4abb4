//go:build linux && system

package config

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/testskip"
)

func TestTenThousandServices(t *testing.T) {
	t.Parallel()
	testskip.IfShort(t, "two files of 2.5 MiB, a minute under the emulator")
	doc := mustParse(t, services(10000))
	if r := Validate(doc, Options{}); len(r.Issues) > 0 {
		t.Errorf("%d issues, the first: %v", len(r.Issues), r.Issues[0])
	}
	set := resource.Load(resource.Builtin(), doc.Root)
	if len(set.Tree) != 10000 || len(set.Resources) != 40001 {
		t.Errorf("%d services, %d resources", len(set.Tree), len(set.Resources))
	}
	// A file of nothing but faults is cut, but says how many there are.
	bad := strings.ReplaceAll(services(10000), "<ip address=", "<ip colour=")
	r := Validate(mustParse(t, bad), Options{})
	if len(r.Issues) != MaxIssues+1 || !strings.Contains(r.Issues[MaxIssues].Text, "more issues are not shown") ||
		r.Valid() {
		t.Errorf("%d issues, the last: %v", len(r.Issues), r.Issues[len(r.Issues)-1])
	}
}
