//go:build linux

// This file collects the metrics for Prometheus: all names, and the types and labels in the daemons' golden pages.

package compattest

import (
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/metricstest"
)

// metricPackages are the packages that write metrics.
var metricPackages = []string{
	"applets/rgmanager/rgmanagerhost", "applets/fenced/fencedhost",
	"applets/qdiskd/qdiskdhost",
}

var metricDeclaration = regexp.MustCompile(`\.(?:Family|Histogram)\(\s*"(\w+)"`)

func collectMetrics(t *testing.T, f *facts) {
	for _, folder := range metricPackages {
		for _, file := range glob(t, folder+"/*.go") {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for _, m := range metricDeclaration.FindAllStringSubmatch(read(t, file), -1) {
				f.add(m[1], "exists")
			}
		}
		families, _ := metricstest.Parse(read(t, folder+"/testdata/metrics.golden")) // Its own test reports faults.
		for name, family := range families {
			f.add(name, "is a %s", family.Kind)
			for label := range family.Labels {
				f.add(name, "has the label %s", label)
			}
		}
	}
}
