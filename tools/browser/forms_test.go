//go:build browser

package browser

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"

	"github.com/chromedp/chromedp"
)

// otherTab opens a tab of the same browser, with the same login.
func (u *user) otherTab() *user {
	tab, closeTab := chromedp.NewContext(u.tab)
	u.Cleanup(closeTab)
	check(u, chromedp.Do(tab, chromedp.EmulateViewport(width, height)))
	return &user{TB: u.TB, demo: u.demo, tab: tab}
}

// inShop opens a page of the demo's healthy cluster.
func (u *user) inShop(page string) {
	u.Helper()
	u.open(u.luci + "/cluster/SHOP/" + page)
}

// seeAtLabel waits for an error that belongs to the field with this label, also for a screen reader.
func (u *user) seeAtLabel(label, pattern string) {
	u.Helper()
	u.see(pattern)
	text, err := u.evaluate(`[...document.querySelectorAll("[aria-invalid]")].map((e) =>
		e.labels[0].innerText + ": " +
		document.getElementById(e.getAttribute("aria-describedby")).innerText).join("\n")`)
	check(u, err)
	if !regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(label) + `.*: .*` + pattern).MatchString(text) {
		u.Fatalf("want %q at %q, but the marked fields are:\n%s", pattern, label, text)
	}
}

// doubleClick presses a button again while the first request is on its way.
func (u *user) doubleClick(name string) {
	u.Helper()
	u.see(name)
	_, err := u.evaluate(fmt.Sprintf(`{
		const button = [...document.querySelectorAll("main button")].find((e) => e.innerText === %q);
		button.click();
		setTimeout(() => button.click(), 20);
		document.left = true;
	}; ""`, name))
	check(u, err)
}

// playInShop runs each part with two tabs. No part leaves a pending change.
func playInShop(t *testing.T, parts map[string]func(a, b *user)) {
	a := newUser(t, startDemo(t))
	a.open(a.luci)
	a.logIn("admin", a.password)
	a.awaitShop()
	b := a.otherTab()
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		if !t.Run(name, func(t *testing.T) { a.TB, b.TB = t, t; parts[name](a, b) }) {
			break
		}
	}
}

func (u *user) addAddress(address string) {
	u.Helper()
	u.inShop("resources")
	u.addResource("Add a Resource", "IP Address", "IP Address", address)
}

func (u *user) discardOne() {
	u.Helper()
	u.inShop("review")
	u.click("Discard All")
	u.see("no pending changes")
}

func TestInputIsNeverLost(t *testing.T) {
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer hook.Close()
	playInShop(t, map[string]func(a, b *user){
		"1 Discard All in a stale tab": func(a, b *user) {
			a.addAddress("172.17.16.201")
			a.click("Review and Apply")
			b.inShop("resources")
			b.apply()
			b.addAddress("172.17.16.202")
			a.click("Discard All")
			a.see("The list has changed.*Add IP Address 172.17.16.202")
			a.discardOne()
		},
		"2 a secret in two tabs": func(a, b *user) {
			a.inShop("edit/alert?type=url")
			a.fill("Name", "chat", "URL", "chat", "Events", "node-lots")
			a.click("Submit")
			a.seeAtLabel("URL", "must begin with http")
			a.seeAtLabel("Events", "No event matches")
			a.fill("URL", hook.URL+"/first", "Events", "promotion-forced")
			a.click("Submit")
			for i, u := range []*user{a, b} {
				u.inShop("alerts")
				u.click("Edit: chat")
				u.fill("URL", fmt.Sprint(hook.URL, "/", i))
			}
			b.click("Submit")
			a.click("Submit")
			a.seeAtLabel("URL", "Somebody else has changed it")
			a.examine("A stale form")
			a.click("Submit", "Review and Apply", "Discard All", "Discard All")
		},
		"2 a fence password in two tabs": func(a, b *user) {
			for i, u := range []*user{a, b} {
				u.inShop("fences")
				u.click("Edit: ZVMPOWER")
				u.fill("SMAPI Password", fmt.Sprint("CHANGED", i))
			}
			b.click("Submit")
			a.click("Submit")
			a.seeAtLabel("SMAPI Password", "Somebody else has changed it")
			a.discardOne()
		},
		"3 a restore beside another change": func(a, b *user) {
			a.inShop("versions/1")
			a.click("Restore This Version")
			b.shell("SHOP1", "haobox service set storefront --yes priority=7")
			a.inShop("review")
			a.see("Somebody else has changed the configuration.*would undo that")
			a.discardOne()
		},
		"4 values that would not count": func(a, _ *user) {
			a.inShop("edit/domain")
			a.fill("Name", "near", "SHOP2 > Priority", "1")
			a.click("Create")
			a.seeAtLabel("Priority", "tick Member")
			a.inShop("configure/qdisk")
			a.fill("Path to Program", "ping -c1 -w1 gateway")
			a.click("Review and Apply")
			a.seeAtLabel("Path to Program", "Use a Quorum Disk")
		},
		"5 a removed service": func(a, _ *user) {
			a.inShop("services")
			a.click("Remove: storefront")
			a.see("storefront Running on SHOP.{0,80}Will be removed when you apply")
			a.examine("Services with a removed row")
			a.click("storefront")
			a.see("Running on SHOP.*Will be removed when you apply")
			a.discardOne()
		},
		"6 errors at their fields": func(a, _ *user) {
			a.addAddress("172.17.16.300")
			a.seeAtLabel("IP Address", "Not an IP address")
			a.fill("IP Address", "172.17.16.203", "Netmask Bits (optional)", "99")
			a.click("Submit")
			a.seeAtLabel("Netmask Bits", "up to 32")
			a.inShop("services/storefront")
			a.click("Edit")
			a.do("unfoldAll")
			a.fill("Maximum Number of Restart Failures", "-5")
			a.click("Submit")
			a.seeAtLabel("Maximum Number of Restart Failures", "not negative")
			a.open(a.luci + "/create")
			a.fill("Cluster Name", "my cluster")
			a.click("Create Cluster")
			a.seeAtLabel("Cluster Name", "cannot be the name")
		},
	})
}

func TestSuccessIsReal(t *testing.T) {
	playInShop(t, map[string]func(a, b *user){
		"1 Check Now": func(a, _ *user) {
			a.inShop("fences")
			a.click("Edit: ZVMPOWER")
			a.fill("SMAPI Password", "MISTYPED")
			a.click("Submit", "Check Now")
			a.see(`^(?!.*devices work).*would not fence SHOP.*Not applied yet`)
			a.examine("Fence Devices after a check of pending changes")
			a.discardOne()
		},
		"2 Send a Test": func(a, _ *user) {
			a.inShop("edit/alert?type=program")
			a.fill("Name", "pager", "Full Path to Program", "/bin/true")
			a.click("Submit")
			a.apply()
			a.inShop("alerts")
			a.click("Edit: pager")
			a.fill("Full Path to Program", "/bin/false")
			a.click("Submit", "Send a Test: pager")
			a.see(`^(?!.*was delivered).*The test from SHOP1 has failed`)
			a.discardOne()
		},
		"3 Dry Run": func(a, _ *user) {
			a.inShop("add-service")
			a.do("unfoldAll")
			a.fill("Service Name", "extra", "Script", "/bin/true", "Command", "/opt/extra/check")
			a.click("Dry Run")
			a.seeAtLabel("Command", "/opt/extra/check is missing")
			a.click("Add and Start")
			a.seeAtLabel("Command", "/opt/extra/check is missing")
			if got := a.valueOf(`document.querySelector("[aria-invalid]").value`); got != "/opt/extra/check" {
				a.Errorf("after the refusal, the field has %q", got)
			}
		},
		"3 a warning in Review": func(a, _ *user) {
			a.inShop("edit/fence?type=fence_zvmip")
			a.fill("Name", "IDLE", "SMAPI Host", "172.17.16.254", "SMAPI User", "CMANAGER", "SMAPI Password", "OTHER")
			a.click("Submit", "Review and Apply")
			a.see(`^(?!.*(cluster\.conf:\d|/cluster/|IDLE is not used.*IDLE is not used)).*IDLE is not used`)
			a.discardOne()
		},
		"4 double clicks": func(a, _ *user) {
			a.inShop("edit/fence?type=fence_zvmip")
			a.fill("Name", "SPARE", "SMAPI Host", "172.17.16.254", "SMAPI User", "CMANAGER", "SMAPI Password", "OTHER")
			a.doubleClick("Submit")
			a.see(`^(?!.*already exists).*1 change not applied yet`)
			a.click("Review and Apply")
			a.doubleClick("Apply")
			a.see(`^(?!.*(has changed|still applying|same cluster.conf)).*Version \d+ is applied`)
		},
	})
}
