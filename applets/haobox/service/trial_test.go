package service

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
)

func TestConclude(t *testing.T) {
	t.Parallel()
	none := verify.Footprint{}
	dns := verify.Footprint{Ports: []verify.Port{{Number: 53, UDP: true}}}
	zones := verify.Footprint{Ports: dns.Ports, Files: []verify.File{{Path: "/d/zone"}}}
	for _, c := range []struct {
		name, check string
		want, seen  verify.Footprint
		unseen      error
		outcome     Outcome
	}{
		{"only a process", "", none, none, nil, TrialUnproven},
		{"a check", "command", none, none, nil, TrialPassed},
		{"its port and its data", "", zones, zones, nil, TrialPassed},
		{"a check, but not its data", "command", zones, dns, nil, TrialUnproven},
		{"a check, but not its port", "command", dns, none, nil, TrialUnproven},
		{"a check, but no footprint", "command", none, none, errors.ErrUnsupported, TrialUnproven},
	} {
		s := &api.Service{Application: true, Health: api.ServiceHealth{Check: c.check}}
		if got := conclude(s, c.want, c.seen, c.unseen); got.Outcome != c.outcome {
			t.Errorf("%s: got %+v, want %s", c.name, got, c.outcome)
		}
	}
}

func TestNodesLeft(t *testing.T) {
	t.Parallel()
	all := []string{"n1", "n2", "n3"}
	for _, c := range []struct {
		name           string
		mismatch       verify.Mismatch
		suspects, want []string
	}{
		{"the cluster remembers the failure", verify.Mismatch{}, []string{"n2"}, all},
		{"it does not", verify.Mismatch{}, nil, []string{"n1", "n3"}},
		{"another store", verify.Mismatch{Store: "a", Other: "b"}, []string{"n2"}, []string{"n1", "n3"}},
		{"by host name", verify.Mismatch{Store: "n1", Other: "n2", ByHost: true}, nil, []string{"n1"}},
	} {
		failed := []attempt{{Trial: Trial{Node: "n2"}, mismatch: c.mismatch}}
		if got := nodesLeft(all, "n1", c.suspects, failed); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestPortWait(t *testing.T) {
	t.Parallel()
	const grace, waited = time.Minute, 30 * time.Second
	with := func(ports ...verify.Port) verify.Footprint { return verify.Footprint{Running: true, Ports: ports} }
	web, dns := verify.Port{Number: 80}, verify.Port{Number: 53, UDP: true}
	for _, c := range []struct {
		name    string
		wait    portWait
		seen    verify.Footprint
		learned []uint16
		want    time.Duration
	}{
		{"starting", portWait{patient: true}, with(), nil, grace},
		{"nobody needs its ports", portWait{}, with(), nil, bindLimit},
		{"no process", portWait{patient: true}, verify.Footprint{}, nil, bindLimit},
		{"a script with a process", portWait{patient: true}, with(), nil, bindLimit},
		{"a script without one", portWait{patient: true}, verify.Footprint{}, nil, 0},
		{"only UDP", portWait{patient: true}, with(dns), nil, bindLimit},
		{"only UDP behind a firewall", portWait{needsTCP: true}, with(dns), nil, grace},
		{"a late port", portWait{closedAt: waited}, with(web), nil, waited + learnLimit},
		{"a second port", portWait{}, with(web, verify.Port{Number: 443}), []uint16{80}, learnLimit},
		{"all are known", portWait{patient: true}, with(web, dns), []uint16{80}, 0},
	} {
		c.wait.grace, c.wait.server = grace, !strings.HasPrefix(c.name, "a script")
		if got := c.wait.limit(waited, c.seen, c.learned); got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
