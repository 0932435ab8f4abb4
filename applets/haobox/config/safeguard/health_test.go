//go:build linux

package safeguard

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/phrase"
)

// inHealth returns the service "flat" as a word describes it.
func inHealth(word string) api.Service {
	s := api.Service{Name: "service:flat", State: api.ServiceStarted}
	switch word {
	case "passing":
		s.Health = api.ServiceHealth{State: api.HealthPassing, Peer: api.HealthPassing, Ports: []uint16{80}}
	case "closed":
		s.Health = api.ServiceHealth{State: api.HealthPassing, Peer: api.HealthFailing}
	case "pending", "failing":
		s.Health.State = api.HealthState(word)
	case "starting", "recovering":
		s.State, s.Wait.For = api.ServiceStarting, api.WaitForHealth
		s.Health = api.ServiceHealth{State: api.HealthPending, Recovering: word == "recovering"}
		s.Failures.Count = uint32(phrase.Bit(s.Health.Recovering))
	case "died":
		s.Failures.Count = 1
	case "blocked":
		s.State, s.Wait.For = api.ServiceStopped, api.WaitForDomain
	}
	return s
}

func TestExpectation(t *testing.T) {
	t.Parallel()
	const (
		same    = `<script name="s" file="/s"/>`
		script  = `<script name="s" file="/s2"/>`
		unit    = `<systemd name="u" unit="u"/>`
		address = same + `<ip address="192.0.2.1"/>`
		check   = same + `<healthcheck url="tcp://:1"/>`
	)
	// after has the health at looks that are minHealthyTime apart. All but the last one must wait.
	for name, c := range map[string]struct{ before, to, after, want string }{
		"a unit holds":                {"unknown", unit, "unknown unknown", "runs"},
		"a unit dies late":            {"unknown", unit, "unknown died", "down"},
		"the hold begins at the pass": {"passing", unit, "pending pending passing passing", "runs"},
		"a server passes once":        {"passing", script, "passing failing", "down"},
		"a script without a port":     {"unknown", script, "unknown", "runs"},
		"an address starts nothing":   {"passing", address, "pending passing", "runs"},
		"no longer reached":           {"passing", address, "closed", "down"},
		"never reached":               {"closed", address, "closed", "runs"},
		"a wrong check":               {"passing", check, "pending failing", "down"},
		"a check of an internal port": {"passing", check, "closed", "runs"},
		"a check of its only port":    {"passing", address + `<healthcheck url="tcp://:80"/>`, "closed", "down"},
		"failing before":              {"failing", same, "failing", "runs"},
		"recovering before":           {"recovering", same, "recovering", "runs"},
		"an attempt to repair":        {"failing", unit, "failing", "runs"},
		"a bystander recovers":        {"passing", same, "failing recovering passing", "runs"},
		"a bystander does not":        {"passing", same, "failing failing", "down"},
		"one grace period only":       {"passing", same, strings.Repeat("recovering ", 5), "down"},
		"a new service":               {"", check, "starting passing", "runs"},
		"a new one fails on one node": {"", check, "starting recovering", "down"},
		"a new one behind a firewall": {"", check, "closed", "runs"},
		"a new one without a node":    {"", check, "blocked", "runs"},
	} {
		next, before := edited(t, same, c.to), inHealth(c.before)
		expected := []configapply.Expectation{effects(edited(t), next)[before.Name].expectation(&before)}
		if c.before == "" {
			expected = addedWithChecks(edited(t, `"flat"`, `"other"`), next)
		}
		w, now, got := newWatch(configapply.Verification{Services: expected}), time.Unix(1, 0), ""
		for word := range strings.FieldsSeq(c.after) {
			now = now.Add(minHealthyTime)
			switch l := w.assess(now, &api.Status{Services: []api.Service{inHealth(word)}}); {
			case l.waits != "":
				got += "waits "
			case l.verdict.Down != "":
				got += "down"
			default:
				got += "runs"
			}
		}
		if want := strings.Repeat("waits ", len(strings.Fields(c.after))-1) + c.want; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
