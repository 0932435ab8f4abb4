//go:build browser

// Package browser tests luci in Chromium, on the nodes of "haobox demo luci".
// The script "run" starts it.
package browser

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

var (
	haobox      = flag.String("haobox", "", "the binary to test")
	axeFile     = flag.String("axe", "", "axe.min.js")
	screenshots = flag.String("screenshots", "", "the folder for screenshots")
	patience    = flag.Duration("patience", 3*time.Minute, "the limit of each wait")
)

//go:embed user.js
var userScript string

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serve runs haobox until the test ends. It returns the output up to the line
// that contains ready.
func serve(t testing.TB, ready string, args ...string) (output string, pid int) {
	t.Helper()
	cmd := exec.Command(*haobox, args...)
	cmd.Env = append(os.Environ(), "SMAPID_INSTANT=1")
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		check(t, cmd.Wait())
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if output += lines.Text() + "\n"; strings.Contains(lines.Text(), ready) {
			go io.Copy(io.Discard, out)
			return output, cmd.Process.Pid
		}
	}
	t.Fatalf("haobox %s ended early:\n%s", args, output)
	return "", 0
}

// demo is what "haobox demo luci" has printed.
type demo struct{ luci, password, room, on string }

func startDemo(t testing.TB) demo {
	t.Helper()
	out, _ := serve(t, "Ctrl-C", "demo", "luci")
	m := regexp.MustCompile(`(?s)(https://\S+)/ .*?password (\w+).*(http://\S+).*on a node: (.*) SHOP1`).
		FindStringSubmatch(out)
	if m == nil || strings.Contains(out, "left out") {
		t.Fatalf("the test needs the whole demo:\n%s", out)
	}
	return demo{m[1], m[2], m[3], m[4]}
}

// user is a person with a browser.
type user struct {
	testing.TB
	demo
	tab context.Context
	// inspected has the identities of the pages seen so far. If it is nil, no page is
	// inspected.
	inspected map[string]bool
}

// These are the screens of a laptop and of a phone.
const (
	width, height           = 1280, 800
	phoneWidth, phoneHeight = 390, 844
)

func newUser(t testing.TB, d demo) *user {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.DisableGPU, chromedp.IgnoreCertErrors,
		chromedp.StartTimeout(*patience),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-back-forward-cache", true), chromedp.Flag("disable-software-rasterizer", true),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 172.17.16.10"))
	browser, quit := chromedp.NewExecAllocator(context.Background(), options...)
	tab, closeTab := chromedp.NewContext(browser)
	t.Cleanup(func() { closeTab(); quit() })
	check(t, chromedp.Do(tab, chromedp.EmulateViewport(width, height)))
	return &user{TB: t, demo: d, tab: tab}
}

// shell runs a script on a node.
func (u *user) shell(node, script string) string {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.tab, *patience)
	defer cancel()
	args := append(strings.Fields(u.on), node, "sh", "-ec", script)
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		u.Fatalf("%s: %s: %v\n%s", node, script, err, out)
	}
	return string(out)
}

func (u *user) evaluate(script string) (string, error) {
	ctx, cancel := context.WithTimeout(u.tab, *patience)
	defer cancel()
	return chromedp.Run(ctx, chromedp.Evaluate[string](script, chromedp.EvalAwaitPromise))
}

// do calls a function of user.js until it works.
func (u *user) do(function string, args ...string) string {
	u.Helper()
	list, _ := json.Marshal(append([]string{}, args...))
	for began := time.Now(); ; time.Sleep(min(20*time.Millisecond+time.Since(began)/4, time.Second/2)) {
		result, err := u.evaluate(fmt.Sprintf(`%s.%s(...%s) ?? ""`, userScript, function, list))
		if err == nil {
			return result
		}
		if time.Since(began) > *patience {
			text, _ := u.evaluate(`location + "\n" + document.body.innerText`)
			u.Errorf("%s %q: %v\n%s", function, args, err, text)
			u.screenshot("failure")
			u.FailNow()
		}
	}
}

func (u *user) open(address string) {
	u.Helper()
	ctx, cancel := context.WithTimeout(u.tab, *patience)
	defer cancel()
	check(u, chromedp.Do(ctx, chromedp.Navigate(address)))
	u.inspect()
}

// click follows links and presses buttons, one page after the other.
func (u *user) click(names ...string) {
	u.Helper()
	for _, name := range names {
		u.do("click", name)
		u.inspect()
	}
}

// fill takes labels and values in turn.
func (u *user) fill(pairs ...string) {
	u.Helper()
	for i := 0; i < len(pairs); i += 2 {
		u.do("fill", pairs[i], pairs[i+1])
	}
}

func (u *user) tick(labels ...string) {
	u.Helper()
	for _, label := range labels {
		u.do("tick", label)
	}
}

// see waits for a regular expression in the page's text, without a reload.
func (u *user) see(pattern string) {
	u.Helper()
	u.do("see", pattern)
}

// logIn uses only the keyboard.
func (u *user) logIn(name, password string) {
	u.Helper()
	u.do("focused", "Username")
	check(u, chromedp.Do(u.tab, chromedp.KeyEvent(name+"\t"+password+"\r")))
	u.see("Logout")
	u.inspect()
}

func (u *user) screenshot(name string) {
	u.Helper()
	picture, err := chromedp.Run(u.tab, chromedp.FullScreenshot(100))
	check(u, err)
	u.save(name, picture)
}

// viewport is a screenshot of what is in sight.
func (u *user) viewport(name string) {
	u.Helper()
	picture, err := chromedp.Run(u.tab, chromedp.CaptureScreenshot())
	check(u, err)
	u.save(name, picture)
}

func (u *user) save(name string, picture []byte) {
	u.Helper()
	check(u, os.MkdirAll(*screenshots, 0o755))
	name = strings.Join(regexp.MustCompile(`\w+`).FindAllString(name, 8), "-")
	check(u,
		os.WriteFile(filepath.Join(*screenshots, fmt.Sprintf("%02d-%s.png", len(u.inspected), name)), picture, 0o644))
}

func (u *user) colours(scheme string) {
	_, err := chromedp.Call(u.tab, emulation.SetEmulatedMedia,
		emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
			{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}}})
	check(u, err)
}

// inspect examines a page that has not been seen before.
func (u *user) inspect() {
	u.Helper()
	identity := regexp.MustCompile(`ZCLUSTER|CNODE\d|SHOP\d?|BILLING|ARCHIVE`).
		ReplaceAllString(u.do("identity"), "NAME")
	if u.inspected != nil && !u.inspected[identity] {
		u.inspected[identity] = true
		_, title, _ := strings.Cut(identity, " ")
		u.examine(title)
	}
}

// examine takes screenshots, and checks WCAG 2.2 AA: on a laptop in light and dark colours, on a phone, and at a zoom
// of 400 %.
func (u *user) examine(title string) {
	u.Helper()
	axe, err := os.ReadFile(*axeFile)
	check(u, err)
	_, err = u.evaluate(string(axe) + `;""`)
	check(u, err)
	u.screenshot(title)
	report := func(how, faults string) {
		if faults != "" {
			u.Errorf("page %q, %s: %s", title, how, faults)
		}
	}
	wcag := []string{"wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"}
	report("light", u.do("violations", wcag...))
	report("laptop", u.do("clipped"))
	u.colours("dark")
	report("dark", u.do("violations", "color-contrast", "link-in-text-block"))
	u.colours("light")
	check(u, chromedp.Do(u.tab, chromedp.EmulateViewport(phoneWidth, phoneHeight)))
	u.screenshot("phone " + title)
	report("phone", u.do("overflow"))
	report("phone", u.do("clipped"))
	report("phone", u.do("violations", wcag...))
	check(u, chromedp.Do(u.tab, chromedp.EmulateViewport(width/4, height/4)))
	report("zoomed", u.do("overflow"))
	check(u, chromedp.Do(u.tab, chromedp.EmulateViewport(width, height)))
}
