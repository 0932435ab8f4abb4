package executor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// inventoryOf returns one of web with 300 files, of which one has a given hash.
func inventoryOf(hash string) api.Inventory {
	items := map[string]api.InventoryItem{"/etc/web.conf": {Value: hash}}
	for i := range 299 {
		items[fmt.Sprint("/etc/web/sites-available/", i)] = api.InventoryItem{
			Value: "12345678", Access: "12345678", Revision: "12345678",
		}
	}
	return inventorydiff.WithItems(api.Inventory{
		Service: "service:web", Scope: "12345678", Uses: []string{"group:web", "unit:web.service", "user:web"},
	}, items)
}

func reportOf(all ...api.Inventory) ReadinessChecked {
	return ReadinessChecked{Inventories: api.Inventories{Digest: inventorydiff.Fingerprint(all), Services: all}}
}

func TestInventories_ReachTheStatus(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(1, reportOf(inventoryOf("a")))
	r.send(2, reportOf(inventoryOf("b")))
	r.send(3, reportOf(inventoryOf("a")))
	c := r.proc(1).Core
	want := fmt.Sprintf("/etc/web.conf differs between %s, %s and %s",
		c.st.NodeName(1), c.st.NodeName(3), c.st.NodeName(2))
	if got := c.Report().Services[0].Differences; !slices.Equal(got, []string{want}) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, _ := c.ReportOn("service:web"); !slices.Equal(got.Differences, []string{want}) {
		t.Errorf("for one service: got %q, want %q", got.Differences, want)
	}
	c.st.Node(2).Member = false
	if got := c.Report().Services[0].Differences; got != nil {
		t.Errorf("a node that is gone still counts: %q", got)
	}
}

func TestInventories_AThousandServicesThatDiffer(t *testing.T) {
	t.Parallel()
	var all [2][]api.Inventory
	for i, x := range []api.Inventory{inventoryOf("a"), inventoryOf("b")} {
		for n := range 1000 {
			x.Service = fmt.Sprintf("service:web%03d", n)
			all[i] = append(all[i], x)
		}
	}
	reports := inventorydiff.Reports{"n1": inventorydiff.Report(all[0], nil)}
	reports["n2"] = inventorydiff.Report(all[1], reports)
	if got := reports.Of("service:web000").Remarks(nil); got != nil {
		t.Errorf("before both have listed their items: %q", got)
	}
	reports["n1"] = inventorydiff.Report(all[0], reports)
	if size := len(state.Readiness{Inventories: reports["n1"]}.Encode(state.Stamp{Version: 9})); size > 300<<10 {
		t.Errorf("a report has %d bytes", size)
	}
	for service, want := range map[string]string{"service:web050": "/etc/web.conf", "service:web999": "too many"} {
		if got := reports.Of(service).Remarks(nil); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%s: got %q, want %q", service, got, want)
		}
	}
}
