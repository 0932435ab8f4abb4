package executor_test

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
)

// application is a web server on one node. It listens on port 80.
type application struct {
	mode      string
	warmUp    time.Duration
	startedAt time.Time
}

func (x *application) start(now time.Time) {
	if x != nil {
		x.startedAt, x.mode = now, strings.Replace(x.mode, "hangs", "serves", 1)
	}
}

// doHealth has the lines about health checks. The path of a check is the name of its application.
//
//	app NAME MODE [DURATION] on NODE...   the duration is how long it needs after a start
//	serving                               what status says
//
// The modes are serves, hangs (until its next start), deadlocks, errs, closes, expired (its certificate), unknown (the
// node cannot ask), unreachable (as that node sees it from outside), and stalls (only the front page of web answers).
func (p *play) doHealth(w []string) bool {
	switch w[0] {
	case "app":
		warmUp, _ := time.ParseDuration(w[3])
		for _, n := range w[slices.Index(w, "on")+1:] {
			p.apps[w[1]+" "+n] = &application{mode: w[2], warmUp: warmUp}
		}
	case "serving":
		for _, s := range p.any().Core().Report().Services {
			h := s.Health
			verdict, why := h.Verdict()
			left := s.RetryAt.Sub(p.now()).Round(time.Second)
			words := []string{string(cmp.Or(verdict, "unknown")), why, h.Page, s.Wait.Text,
				map[bool]string{true: "recovering"}[h.Recovering], map[bool]string{true: "everywhere"}[h.Everywhere],
				map[bool]string{true: "only reported"}[h.ReportOnly],
				map[bool]string{true: "backing off for " + left.String()}[h.BackingOff],
				map[bool]string{true: "keeps failing"}[s.Failures.Repeating]}
			fmt.Fprintf(&p.out, "    %s %s on %s %v: %s\n", s.Name, s.StateName, p.name(s.Owner), h.Ports,
				strings.Join(slices.DeleteFunc(words, func(s string) bool { return s == "" }), "; "))
		}
	default:
		return false
	}
	return true
}

// modeOf returns what an application does on this node now.
func (a *actor) modeOf(name string) string {
	x := a.p.apps[name+" "+a.name]
	if x == nil || a.Now().Before(x.startedAt.Add(x.warmUp)) {
		return "closes"
	}
	return x.mode
}

func (a *actor) Check(h resource.HealthCheck, done func(healthcheck.Result)) {
	res, took := healthcheck.Result{Outcome: healthcheck.Passed}, time.Millisecond
	page := h.URL[strings.LastIndex(h.URL, "/")+1:]
	mode := a.modeOf(cmp.Or(page, "web"))
	if mode == "stalls" && page != "" {
		mode = "deadlocks"
	}
	if mode == "lacks-its-database" && page != "" {
		mode = "throws"
	}
	switch mode {
	case "throws":
		res = healthcheck.Result{Outcome: healthcheck.Rejected, Text: "status 500", Status: 500}
	case "hangs", "deadlocks":
		res, took = healthcheck.Result{Outcome: healthcheck.Silent, Text: "no answer"}, h.Timeout
	case "closes":
		res = healthcheck.Result{Outcome: healthcheck.Silent, Text: "connection refused"}
	case "errs":
		res = healthcheck.Result{Outcome: healthcheck.Rejected, Text: "status 503", Status: 503,
			Output: a.Now().String()}
	case "expired":
		res = healthcheck.Result{Outcome: healthcheck.Invalid, Text: "the certificate has expired"}
	case "unknown":
		res = healthcheck.Result{Outcome: healthcheck.Unknown, Text: "too many open files"}
	}
	a.After(took, func() { done(res) })
}

func (a *actor) Reach(_ netip.AddrPort, _ time.Duration, done func(healthcheck.Result)) {
	res := healthcheck.Result{Outcome: healthcheck.Passed}
	if a.modeOf("web") == "unreachable" {
		res = healthcheck.Result{Outcome: healthcheck.Silent, Text: "no route to host"}
	}
	a.After(time.Millisecond, func() { done(res) })
}

func (a *actor) Scan(services map[string][]*resource.Node, done func(map[string][]healthcheck.Listener, error)) {
	found := map[string][]healthcheck.Listener{}
	for name, trees := range services {
		if mode := a.modeOf(trees[0].Resource.Name()); mode != "closes" {
			found[name] = []healthcheck.Listener{{At: netip.MustParseAddrPort("[::]:80"), Waiting: mode == "hangs"}}
		}
	}
	a.After(time.Millisecond, func() { done(found, nil) })
}
