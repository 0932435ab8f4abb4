//go:build linux

package daemon

import (
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

func TestDrillResults_FollowARename(t *testing.T) {
	t.Parallel()
	var b drillResults
	b.put(api.DrillResult{Service: "gone"})
	b.forget(func(string) bool { return true })
	b.put(api.DrillResult{Service: "old"})
	b.copyTo(resource.Renames{"service:old": "service:new", "service:gone": "service:back"})
	_, kept := b.find(api.DrillResult{Service: "new"})
	_, revived := b.find(api.DrillResult{Service: "back"})
	if !kept || revived {
		t.Errorf("got %+v, want a result for new, and none for back", b.Entries)
	}
}
