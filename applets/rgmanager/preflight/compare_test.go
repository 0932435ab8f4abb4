package preflight

import (
	"context"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

func TestChange_WhichChangesAreCompared(t *testing.T) {
	t.Parallel()
	const unit = `<systemd name="u" unit="u"/></service>`
	for services, want := range map[string]bool{
		`<service name="a" recovery="relocate">` + unit:                             false,
		`<service name="b">` + unit:                                                 true,
		`<service name="a"><systemd name="u" unit="v"/></service>`:                  true,
		`<service name="a"><fs name="f" device="/dev/a" mountpoint="/srv"/>` + unit: true,
	} {
		c := Change{Old: confWith(t, `<service name="a">`+unit), New: confWith(t, services), Rules: resource.Builtin()}
		compared := false
		ask := func(_ context.Context, q Question) (map[string]api.NodeAnswer, error) {
			_, isComparison := q.(Comparison)
			compared = compared || isComparison
			return nil, nil
		}
		c.Run(t.Context(), api.PreflightRequest{}, ask)
		if compared != want {
			t.Errorf("%s: compared is %t", services, compared)
		}
	}
}

func TestChange_Reference(t *testing.T) {
	t.Parallel()
	idle, running := api.Inventory{DataOwners: []api.InventoryItem{{}}}, api.Inventory{Running: true}
	for i, c := range []struct {
		n1, n2 api.Inventory
		want   string
	}{{idle, idle, "n2"}, {running, running, "n2"}, {running, idle, "n1"}, {idle, api.Inventory{}, "n1"}} {
		if got := (Change{Local: "n2"}).reference(inventorydiff.Nodes{"n1": c.n1, "n2": c.n2}); got.Node != c.want {
			t.Errorf("row %d: got %s, want %s", i, got.Node, c.want)
		}
	}
}
