//go:build linux

package lifecycle

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestStartFacts_Problem(t *testing.T) {
	t.Parallel()
	refusal := new(stayout.Reason)
	for name, tc := range map[string]struct {
		facts startFacts
		kind  finding.Kind
		over  bool
	}{
		"it has started":          {startFacts{member: true, quorate: true}, "", true},
		"somebody has stopped it": {startFacts{}, "", true},
		"corosync is starting":    {startFacts{busy: true}, "", false},
		"fenced is starting":      {startFacts{member: true, quorate: true, busy: true}, "", false},
		"it stays out":            {startFacts{refusal: refusal, failed: true}, statuspage.KindStaysOut, false},
		"fenced finds a cloned guest": {
			startFacts{refusal: refusal, member: true, quorate: true}, statuspage.KindStaysOut, false,
		},
		"it waits for other nodes": {startFacts{member: true, busy: true}, statuspage.KindNoQuorum, false},
		"cluster.conf is missing":  {startFacts{lacksConfig: true}, statuspage.KindConfigNotInForce, false},
		"corosync has failed":      {startFacts{failed: true}, statuspage.KindEngineDown, false},
	} {
		if kind, over := tc.facts.problem(); kind != tc.kind || over != tc.over {
			t.Errorf("%s: %q, over: %v", name, kind, over)
		}
	}
}
