package main

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// wantError wants an error with that text in it, or none if the text is empty.
func wantError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: %v, want %q", name, err, want)
	}
}

func recorded(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const network = "10.77.0"

func labConf(t *testing.T) conf {
	t.Helper()
	c := exec.Command("../lab/lab", "conf", "2")
	c.Env = []string{"PATH=" + os.Getenv("PATH")}
	text, err := c.Output()
	if err != nil {
		t.Fatal(err)
	}
	return conf(text)
}

// A change that no longer fits the layout of "lab conf" would change nothing, and every round with it would be right.
func TestConf_Changes(t *testing.T) {
	t.Parallel()
	first := labConf(t).withChecks()
	if strings.Count(string(first), "<healthcheck") != 2 || strings.Count(string(first), "recovery=") != 1 {
		t.Errorf("both services must have a check, and one the default policy:\n%s", first)
	}
	changes := map[string]func(conf) conf{
		"add":    func(c conf) conf { return c.with(3, network) },
		"remove": func(c conf) conf { return c.without("s1") },
		"change": func(c conf) conf { return c.secondAddress("s2", network) },
		"totem":  func(c conf) conf { return c.set("token", 7000) },
		"fence":  conf.fenceValues,
	}
	for _, name := range badChanges {
		changes[name] = func(c conf) conf { return c.spoil(name, shape{count: 2}, network) }
	}
	services := map[string]string{"add": "s1 s2 s3", "same-version": "s1 s2 s3", "remove": "s2"}
	for name, change := range changes {
		c := change(first)
		if c == first || change(c) != c {
			t.Errorf("%s must change the file, and only once:\n%s", name, change(c))
		}
		if got, want := strings.Join(c.services(), " "),
			services[name]; got != want && (want != "" || got != "s1 s2") {
			t.Errorf("%s gives the services %s", name, got)
		}
	}
}

func TestJudge_Served(t *testing.T) {
	t.Parallel()
	c := labConf(t)
	const clients = "18:00:00.000 up s1 - n1 0.0\n18:00:00.000 up s2 - n1 0.0\n18:00:01.000 down s2 n1\n"
	const back = "18:00:02.000 up s2 n1 n2 1.4\n"
	const early = "18:00:00.000 ip 10.77.0.100: - -> n1\n18:00:00.000 ip 10.77.0.152: - -> n2\n" +
		"18:00:02.000 ip 10.77.0.101: n1 -> n2\n"
	const watch = early + "18:00:02.000 server s1: - -> n1\n18:00:02.000 server s2: n1 -> n2\n"
	const gone = "18:00:03.000 ip 10.77.0.152: n2 -> -\n"
	for _, x := range []struct {
		name           string
		conf           conf
		clients, watch string
		want           string
	}{
		{"well", c, clients + back, watch + gone, ""},
		{"silent", c, clients, watch + gone, "s2 does not answer"},
		{"the watcher lags", c, clients + back, early + gone, "servers"},
		{"an address is left", c, clients + back, watch, "addresses"},
		{"a new address", c.secondAddress("s2", network), clients + back, watch, ""},
		{"it is missing", c.secondAddress("s2", network), clients + back, watch + gone, "addresses"},
	} {
		wantError(t, x.name, served(x.conf, readClients(x.clients), readParts(x.watch)), x.want)
	}
}

func TestJudge_Settled(t *testing.T) {
	t.Parallel()
	const text = `{"config_version":2,"services":[{"name":"service:s1","state_name":"started","heir":"n2"}]}`
	for _, c := range [][3]string{{"", "", ""}, {":2", ":1", "configuration 1"}, {"started", "failed", "failed"},
		{"n2", "", "no heir"}} {
		var s status
		if err := json.Unmarshal([]byte(strings.Replace(text, c[0], c[1], 1)), &s); err != nil {
			t.Fatal(err)
		}
		wantError(t, c[0], s.settled(`<cluster config_version="2"/>`, true), c[2])
	}
}

func TestJudge_Tools(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"", "", ""},
		{"2 Online, rgmanager", "2 Online", "rgmanager on all"},
		{"started ", "started    [Z]", "s1 as started"},
		{"n2                             started", "n1                             started", "clients see"},
		{"member count  2", "member count  1", "fence domain"},
		{"victim count  0", "victim count  1", "fence domain"},
		{"none", "fencing", "fence domain"},
	} {
		text := strings.Replace(recorded(t, "tools.txt"), c[0], c[1], 1)
		wantError(t, c[1], toolsAgree(text, 2, map[string]string{"s1": "n1", "s2": "n2"}), c[2])
	}
}

func TestJudge_Blameless(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"18:00:00.000 VIOLATION n1 was well and lost its power\n18:00:01.000 server s1: n1 -> n2\n",
			"18:00:00.000 N1 logoff\n", ""},
		{"18:00:00.000 VIOLATION n2 was well and reset itself\n", "", "n2 was well"},
		{"18:00:00.000 VIOLATION server s1 is active on n1 and n2\n", "", "is active"},
		{"", "18:00:00.000 N2 logoff\n", "n2 lost its power"},
		{"18:00:01.000 server s2: n2 -> -\n", "", "s2 had nothing to do"},
	} {
		wantError(t, c[0]+c[1], blameless(c[0], c[1], map[string]bool{"n1": true}, []string{"s2"}), c[2])
	}
}

func TestOracle_Page(t *testing.T) {
	t.Parallel()
	text := recorded(t, "page.json")
	p, err := readPage(text, true)
	if err != nil || p.good() != nil || !slices.Equal(p.in("started"), []string{"s1"}) {
		t.Fatalf("%+v, %v", p, err)
	}
	if got := p.victim(1, "") + p.victim(2, "") + p.victim(3, "") + p.victim(1, "n1"); got != "n1n2n1n2" {
		t.Errorf("the victims are %s", got)
	}
	p.exitsZero = true
	if !p.conceals("s1") || p.conceals("s2") {
		t.Error("a good page conceals that s1 is silent; s2 is disabled")
	}
	spoil := strings.NewReplacer(`["n1", "n2"]`, "[]", "good", "bad", `"problems": []`, `"problems": [{"text": "x"}]`)
	p, err = readPage(spoil.Replace(text), true)
	if wantError(t, "a bad page", p.good(), "is bad: x"); err != nil || p.victim(1, "") != "" || p.conceals("s1") {
		t.Errorf("%+v, %v", p, err)
	}
	without := strings.Replace(text, "promises", "other", 1)
	if _, err := readPage(without, true); !errors.Is(err, errNoOracle) {
		t.Errorf("without promises: %v", err)
	}
	_, err = readPage(without, false)
	wantError(t, "without the oracle", err, "")
	_, err = readPage("usage", false)
	wantError(t, "no JSON", err, "usage")
}

// Each letter of a story is a second in which s1 does not answer, and the page is good, busy (with the exit status 0)
// or red. At a "|" the client is served for a moment. The check allows 7 s to find the fault, and 7 s for a start.
func TestOracle_Silence(t *testing.T) {
	t.Parallel()
	n := strings.Repeat
	for _, c := range []struct{ name, steps, story, want string }{
		{"found in time", "app-hang s1 +0", n("g", 8) + n("r", 60) + "bbbbg", ""},
		{"never found", "app-hang s1 +0", n("g", 10), "is good, and s1 has not answered for more than 7s"},
		{"forgotten", "backend-down s1 +0", n("r", 30) + "gg", "is good"},
		{"starts forever", "app-hang s1 +0", n("b", 16), "exited 0 for more than 14s"},
		{"red only now and then", "backend-down s1 +0", n("bbbbbbr", 3), "exited 0"},
		{"two outages", "app-hang s1 +0", n("g", 8) + "|" + n("g", 8), ""},
		{"the fault of another service", "app-hang s2 +0", "ggg", "is good"},
		{"a peer needs longer", "block-port s1 +0", n("g", 19), ""},
		{"no peer tries", "block-port s1 +0", n("g", 21), "more than 18s"},
		{"a peer that comes late", "block-port s1 +0 reset n2 +0", n("r", 40) + n("g", 19), ""},
		{"a lost node", "hang n1 +0", n("g", 13), "more than 10s"},
	} {
		round, q, log := mustParse(t, c.steps), silence{}, ""
		allow := func(service string) allowance { return round.allowanceOf(service, ringTime(4000), 0) }
		p, err := readPage(recorded(t, "page.json"), true)
		for second, letter := range c.story {
			if letter == '|' {
				log += "18:00:00.000 up s1 n1 n1 8.0\n18:00:00.500 down s1 n1\n"
				continue
			}
			now := time.Unix(int64(second), 0)
			p.Level, p.exitsZero = map[rune]string{'g': "good", 'b': "busy", 'r': "bad"}[letter], letter != 'r'
			q.update(now, []string{"s1", "s2"}, log)
			err = errors.Join(err, q.checkPage(now, p, allow))
		}
		wantError(t, c.name, err, c.want)
	}
}

func TestJudge_NeedlessStarts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ steps, starts, want string }{
		{"app-hang s1 +0", "s1", ""},
		{"app-hang s3 +0", "s3", "harmless"},
		{"app-dies s3 n1 +0", "s3 s3", ""},
		{"overload s1 +0 pause n2 +0", "s2", "harmless"},
		{"overload s1 +0 logoff n1 +0", "s1", ""},
		{"block-port s1 +0", "s1", "harmless"},
		{"warm-up s1 +0", "s1", ""},
		{"warm-up s1 +0", "s1 s1", "harmless"},
		{"backend-down s1 +0", "s1", "harmless"},
		{"db-stall s1 +0", "s1", "harmless"},
		{"backend-down s2 +0", "s2 s2 s2 s2", ""},
		{"backend-down s2 +0", "s2 s2 s2 s2 s2", "5 times"},
	} {
		wantError(t, c.steps, mustParse(t, c.steps).needlessStarts(strings.Fields(c.starts)), c.want)
	}
}

// An answer that was on its way proves nothing about the data that a server has now.
func TestJudge_AcknowledgedSince(t *testing.T) {
	t.Parallel()
	const history = "ll 6 90\nok 6 95 5 1\ncall 7 99\ncall 8 101\nok 7 102 6 1\n"
	wantError(t, "an earlier write", acknowledgedSince(history, anyWriter, time.UnixMicro(100)), "no write")
	wantError(t, "a later one", acknowledgedSince(history+"ok 8 103 7 1\n", atAddress, time.UnixMicro(100)), "")
	wantError(t, "of another writer",
		acknowledgedSince(history+"ok 8 103 7 1\n", allHosts, time.UnixMicro(100)), "no write")
}

func TestJudge_Newest(t *testing.T) {
	t.Parallel()
	r := replication{Data: []struct{ Node, Holds string }{{"n1", "data up to 1/0 on timeline 9"},
		{"n2", "data up to 0/A0 on timeline 10"}, {"n3", "data up to 0/9F on timeline 10"}}}
	if got := r.newest(""); got != "n2" {
		t.Errorf("the newest data are on %q", got)
	}
	r.Data[2].Holds = ""
	if got := r.newest("n3"); got != "n2" {
		t.Errorf("without the damaged node, the newest is %q", got)
	}
	if got := r.newest(""); got != "" {
		t.Errorf("%s is chosen although a copy has not answered", got)
	}
}
