//go:build linux

package daemon

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A node that may still run a service must not leave cluster.conf, also if fenced has no victim.
func TestOwners(t *testing.T) {
	t.Parallel()
	services := []api.Service{{State: api.ServiceStarted, Owner: 1}, {State: api.ServiceRecovering, Owner: 2},
		{State: api.ServiceStopped, LastOwner: 3}}
	got := owners(services)
	if !slices.Equal(got, []cluster.NodeID{1, 2}) {
		t.Errorf("got %v, want nodes 1 and 2", got)
	}
}

func TestActiveServices(t *testing.T) {
	t.Parallel()
	started := api.Service{State: api.ServiceStarted, Owner: 1}
	for hold, tc := range map[string]struct {
		cluster api.Status
		service api.Service
	}{
		"":                 {api.Status{}, started},
		"maintenance mode": {api.Status{MaintenanceUntil: time.Unix(1, 0)}, started},
		"locked":           {api.Status{Locked: true}, started},
		"frozen":           {api.Status{}, api.Service{Owner: 1, Flags: api.FlagFrozen}},
		"failed to stop":   {api.Status{}, api.Service{State: api.ServiceDisabled, StopFailedOn: 1}},
		"state is unknown": {api.Status{}, api.Service{Owner: 1, Wait: api.Wait{For: api.WaitForOwner}}},
	} {
		tc.cluster.Services = []api.Service{tc.service, {State: api.ServiceDisabled}}
		got := activeServices(&tc.cluster, nil)
		if len(got) != 1 || !strings.Contains(got[0].Hold, hold) || hold == "" && got[0].Hold != "" {
			t.Errorf("got %+v, want one service with the hold %q", got, hold)
		}
	}
}

func TestActiveServices_KeepTheirNames(t *testing.T) {
	t.Parallel()
	for why, st := range map[string]api.Status{
		"":                 {Services: []api.Service{{Owner: 1, Flags: api.FlagFrozen}}},
		"older release":    {OlderMember: true, Services: []api.Service{{Owner: 1}}},
		"update all nodes": {OlderMember: true, Services: []api.Service{{State: api.ServiceDisabled}}},
		"failed to stop":   {Services: []api.Service{{State: api.ServiceDisabled, StopFailedOn: 1}}},
		"state is unknown": {Services: []api.Service{{Owner: 1, Wait: api.Wait{For: api.WaitForOwner}}}},
	} {
		got := activeServices(&st, nil)
		if len(got) != 1 || !strings.Contains(got[0].KeepsName, why) || why == "" && got[0].KeepsName != "" {
			t.Errorf("got %+v, want one service that keeps its name for %q", got, why)
		}
	}
}
