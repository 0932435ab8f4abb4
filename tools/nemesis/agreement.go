// This file checks that all parts of haobox give the same verdict about a cluster: "haobox status", "haobox doctor",
// the health badge in luci, the alerts, and what the clients see. The "pager" is a script that the cluster runs for
// each alert, and that appends the alert to a file. A round is one series of faults on the lab's cluster, and the
// operator plays the administrator who follows haobox's advice.

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

const (
	// consoleNode runs luci.
	consoleNode = "n1"
	// alertTime is how long an alert may take: rgmanager waits statuspage.AlertDelay, and at rest looks only that
	// often.
	alertTime = 3 * statuspage.AlertDelay
	// rgmanagerRun prints what tells one run of rgmanager from the next.
	rgmanagerRun = "systemctl show --value -p InvocationID haobox-rgmanager"
	// pager is the program that gets the alerts.
	pager = "#!/bin/sh\necho \"$(hostname) $(" + rgmanagerRun + ") $(cat)\" >>/lab/alerts\n"
)

var (
	adminPassword = regexp.MustCompile(`with the password (\S+)`)
	healthBadge   = regexp.MustCompile(`id="health"[^>]*><span class="badge (\w+)"`)
)

// withPager returns the cluster.conf with the pager as its alert program. In the replacement, $0 is the matched text.
func (c conf) withPager() conf {
	return c.replace(`</cluster>`, `<logging><alert name="page" program="/lab/page"/></logging>`+"\n$0")
}

// installPager puts the program there that withPager names. Call it before the nodes boot: they send alerts while they
// start, and status stays red after one that was not delivered.
func (l *lab) installPager() error {
	shared := filepath.Join(l.dir, "shared")
	if err := os.MkdirAll(shared, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(shared, "page"), []byte(pager), 0o755)
}

// startConsole starts luci, and keeps the password of its administrator.
func (c *cluster) startConsole() error {
	out, err := c.lab.exec(consoleNode, labLimit, "haobox cluster luci enable 2>&1")
	m := adminPassword.FindStringSubmatch(out)
	if err != nil || m == nil {
		return fmt.Errorf("luci cannot be enabled: %s", out)
	}
	c.consolePassword = m[1]
	return nil
}

// badge returns the level that luci shows for the cluster.
func (c *cluster) badge() (string, error) {
	cookies, url := filepath.Join(c.lab.dir, "cookies"), "https://"+c.lab.address(consoleNode)+":8084"
	browse := func(args ...string) (string, error) {
		curl := []string{c.lab.script, "client", "curl", "-ksSL", "-b", cookies, "-c", cookies}
		return c.lab.run(c.lab.ctx, toolLimit, nil, append(curl, args...)...)
	}
	text, err := browse(url + "/cluster/lab/")
	if err == nil && !healthBadge.MatchString(text) { // There may be no session: log in, and fetch the page again.
		text, err = browse("--data-urlencode", "username=admin", "--data-urlencode", "password="+c.consolePassword,
			url+"/login", "--next", "-ksSL", "-b", cookies, url+"/cluster/lab/")
	}
	if m := healthBadge.FindStringSubmatch(text); m != nil {
		return m[1], nil
	}
	return "", errors.Join(errors.New("luci shows no badge"), err)
}

// An alert is a problem of which the pager has heard the beginning, and not the end.
type alert struct {
	finding.Finding
	// sender is the node that has sent it, and run is the output of rgmanagerRun there.
	sender, run string
}

// openAlerts reads what the pager has written.
func openAlerts(log string) (open []alert) {
	for line := range strings.Lines(log) {
		var e struct {
			Kind    api.EventKind
			Problem finding.Finding
		}
		fields := strings.SplitN(line, " ", 3) // The pager writes the sender, its run, and the event as JSON.
		readable := len(fields) == 3 && json.Unmarshal([]byte(fields[2]), &e) == nil
		if !readable || e.Problem.Kind == "" {
			continue
		}
		open = slices.DeleteFunc(open, func(a alert) bool { return sameProblem(a.Finding, e.Problem) })
		if e.Kind == api.EventProblemBegan {
			open = append(open, alert{Finding: e.Problem, sender: fields[0], run: fields[1]})
		}
	}
	return open
}

func sameProblem(a, b finding.Finding) bool { return a.Kind == b.Kind && a.Object == b.Object }

// verdicts are what each part says at one time.
type verdicts struct {
	page                     statuspage.Page
	statusFails, doctorFails bool
	// badge is "" if luci's node is away.
	badge  string
	alerts []alert
	// served says, for each service that has a test client, whether that client gets answers.
	served map[string]bool
}

// disagreement names two parts that say different things, or returns nil.
func (v verdicts) disagreement() error {
	bad := v.page.Level == finding.Bad
	switch {
	case v.statusFails != bad:
		return fmt.Errorf("status fails: %v, but its level is bad: %v", v.statusFails, bad)
	case v.doctorFails != v.statusFails:
		return fmt.Errorf("status fails: %v, but doctor fails: %v", v.statusFails, v.doctorFails)
	case !v.badgeAgrees():
		return fmt.Errorf("status fails: %v, but luci's badge is %s", v.statusFails, v.badge)
	}
	for _, a := range v.alerts {
		if !slices.ContainsFunc(v.page.Problems, func(x finding.Finding) bool { return sameProblem(x, a.Finding) }) {
			return fmt.Errorf("an alert is open that status does not list: %s", a.Text)
		}
	}
	for _, x := range v.page.Problems {
		due := x.Level == finding.Bad && !statuspage.HasOwnAlert(x.Kind) && v.page.Quorate
		if due && !slices.ContainsFunc(v.alerts, func(a alert) bool { return sameProblem(x, a.Finding) }) {
			return fmt.Errorf("no alert is open for this problem: %s", x.Text)
		}
	}
	for _, row := range v.page.Services {
		if served, asked := v.served[row.Name]; asked && served != row.Serves() {
			return fmt.Errorf("%s serves its clients: %v, but status says: %v", row.Name, served, row.Serves())
		}
	}
	return nil
}

// badgeAgrees reports whether luci's badge, if there is one, fits the level of the page.
func (v verdicts) badgeAgrees() bool {
	switch v.badge {
	case "":
		return true
	case "good":
		return v.page.Level == finding.Good
	case "bad":
		return v.page.Level == finding.Bad
	}
	return v.page.Level != finding.Bad
}

// collectVerdicts asks all parts, through a member.
func (r *round) collectVerdicts(node string) (v verdicts, err error) {
	text, failure := r.lab.ask(node, toolLimit, "haobox status --json")
	if err := json.Unmarshal([]byte(text), &v.page); err != nil {
		return v, fmt.Errorf("haobox status does not answer: %w", errors.Join(failure, err))
	}
	v.statusFails = failure != nil
	_, failure = r.lab.exec(node, labLimit, "haobox doctor >/tmp/doctor || { grep -v ^ok /tmp/doctor; false; }")
	v.doctorFails, v.served = failure != nil, map[string]bool{}
	if r.lab.is(consoleNode, "on") {
		if v.badge, err = r.badge(); err != nil {
			return v, err
		}
	}
	// A node forgets its open alerts when its rgmanager ends, and perhaps no other node knows of them. Then nobody
	// reports their end.
	v.alerts = slices.DeleteFunc(openAlerts(r.lab.read("shared/alerts")), func(a alert) bool {
		run, _ := r.lab.ask(a.sender, toolLimit, rgmanagerRun)
		same := func(x finding.Finding) bool { return sameProblem(x, a.Finding) }
		listed := slices.ContainsFunc(v.page.Problems, same)
		return !listed && strings.TrimSpace(run) != a.run
	})
	owners := r.served()
	for _, s := range r.shape.services() {
		v.served[s] = owners[s] != ""
	}
	return v, nil
}

// agree waits until all parts say the same. The faults may last, but the cluster must have come to rest.
func (r *round) agree(when string) error {
	// There is nothing to compare without luci, which some runs do not start, or without a node that has quorum.
	// r.member("") returns any such node.
	if r.consolePassword == "" || r.member("") == "" {
		return nil
	}
	err := r.until(alertTime*r.lab.slack, func() error { // slack is the factor for a slow computer.
		v, err := r.collectVerdicts(r.member(""))
		if err == nil {
			err = v.disagreement()
		}
		if err != nil {
			r.sleep(again)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s, %w", when, err)
	}
	return nil
}

// proveSuspects runs after all faults have ended. If a service has failed on the node that would take it over, status
// reports that it has no redundancy, and advises a move. proveSuspects types that command.
func (o *operator) proveSuspects() {
	node := o.member("")
	if node == "" || o.quiet() != nil { // quiet returns an error unless all services are running and answering.
		return
	}
	p, _ := o.page(node) // Without a page there is no advice.
	if p.Level != "bad" {
		return
	}
	for _, x := range p.Problems {
		for _, t := range readTips(node, x.Remedy) {
			if x.Kind == string(statuspage.KindNoRedundancy) && strings.Contains(t.command, " move ") {
				o.follow(t)
			}
		}
	}
}
