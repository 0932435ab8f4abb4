//go:build linux

package rgmanagerhost

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
)

func TestInspection_ValidFor(t *testing.T) {
	t.Parallel()
	resources, now := &resource.Set{}, time.Now()
	for name, c := range map[string]struct {
		last inspection
		want bool
	}{
		"none yet":                {inspection{}, false},
		"the periodic one":        {inspection{resources: resources, ended: now.Add(-inspectEvery)}, true},
		"the next one is overdue": {inspection{resources: resources, ended: now.Add(-2 * inspectEvery)}, false},
		"another configuration":   {inspection{resources: &resource.Set{}, ended: now}, false},
	} {
		if got := c.last.validFor(resources, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
