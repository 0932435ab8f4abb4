//go:build linux

package daemon

import (
	"slices"
	"testing"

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
