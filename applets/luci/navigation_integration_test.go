//go:build linux && (integration || system)

package luci

import (
	"net/http"
	"testing"

	"golang.org/x/net/html"

	"github.com/haobox/haobox/internal/util/access"
)

// addressesOf040 has what the tabs, sub-tabs and buttons of release 0.4.0 linked to. Never remove a row: people have
// bookmarks and scripts. An address without a tab is not in a cluster.
var addressesOf040 = []struct{ address, tab, title string }{
	{"/", "", "All Clusters"},
	{"/cluster/", "", "All Clusters"},
	{"/cluster/c/", "Status", "Overview"},
	{"/cluster/c/doctor", "Status", "Doctor"},
	{"/cluster/c/drills", "Status", "Drills"},
	{"/cluster/c/drill", "Status", "Run a Drill"},
	{"/cluster/c/report", "Status", "Support Report"},
	{"/cluster/c/disarm", "Status", "Maintenance Mode"},
	{"/cluster/c/services", "Services", "Services"},
	{"/cluster/c/services/web", "Services", "web"},
	{"/cluster/c/add-service", "Services", "Add a Service"},
	{"/cluster/c/failovers", "Services", "Failover Domains"},
	{"/cluster/c/edit/domain", "Services", "Add a Failover Domain"},
	{"/cluster/c/resources", "Services", "Shared Resources"},
	{"/cluster/c/edit/resource", "Services", "Add a Shared Resource"},
	{"/cluster/c/nodes", "Nodes", "Nodes"},
	{"/cluster/c/nodes/n1", "Nodes", "n1"},
	{"/cluster/c/add-nodes", "Nodes", "Add Nodes"},
	{"/cluster/c/fences", "Fencing", "Fence Devices"},
	{"/cluster/c/fences/zvm", "Fencing", "zvm (IBM z/VM over TCP/IP)"},
	{"/cluster/c/edit/fence", "Fencing", "Add a Fence Device"},
	{"/cluster/c/secret", "Fencing", "Set a Secret"},
	{"/cluster/c/configure/fence", "Fencing", "Fencing Settings"},
	{"/cluster/c/timeline", "Logs", "Timeline"},
	{"/cluster/c/logs", "Logs", "Node Logs"},
	{"/cluster/c/configure/general", "Config", "General Settings"},
	{"/cluster/c/configure/network", "Config", "Network"},
	{"/cluster/c/configure/ring", "Config", "Second Heartbeat Link"},
	{"/cluster/c/configure/qdisk", "Config", "Quorum Disk"},
	{"/cluster/c/configure/logging", "Config", "Logging"},
	{"/cluster/c/quorum-device", "Config", "Quorum Device"},
	{"/cluster/c/alerts", "Config", "Alerts"},
	{"/cluster/c/edit/alert", "Config", "Add an Alert"},
	{"/cluster/c/versions", "Config", "History"},
	{"/cluster/c/versions/1", "Config", "Version 1"},
	{"/cluster/c/upload", "Config", "Upload a Configuration"},
	{"/cluster/c/trust", "Config", "Trust"},
}

// tabLinks returns the links of the page's row of tabs.
func (b *browser) tabLinks() (all []*html.Node) {
	for _, row := range withClass(b.doc, "tabs") {
		all = append(all, tags(row, "a")...)
	}
	return all
}

func TestNavigation_OldAddresses(t *testing.T) {
	c := newConsole(t)
	c.manageStopped(sample("c", "n1"), "n1")
	b := c.as(root)
	for _, want := range addressesOf040 {
		tab, title := "", textOf(tags(b.open(want.address).doc, "h1")[0])
		for _, link := range b.tabLinks() {
			if flag(link, "aria-current") {
				tab += textOf(link)
			}
		}
		if b.status != http.StatusOK || tab != want.tab || title != want.title {
			t.Errorf("got status %d, tab %q and title %q, want %+v", b.status, tab, title, want)
		}
		if n := len(b.tabLinks()); n > 6 {
			t.Errorf("%s has %d tabs", want.address, n)
		}
	}

	viewer := c.as("viewer", access.View).open("/cluster/c/")
	for _, link := range viewer.tabLinks() {
		if viewer.open(attr(link, "href")); viewer.status != http.StatusOK {
			t.Errorf("the tab %s gives a viewer the status %d", textOf(link), viewer.status)
		}
	}
}
