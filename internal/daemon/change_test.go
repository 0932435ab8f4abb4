//go:build linux

package daemon

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// A node that may still run a service must not leave cluster.conf, also if fenced has no victim.
func TestAbsentOwners(t *testing.T) {
	t.Parallel()
	services := []api.Service{{State: api.ServiceStarted, Owner: 1}, {State: api.ServiceRecovering, Owner: 2},
		{State: api.ServiceStopped, LastOwner: 3}}
	if got := absentOwners(services, []int{1}); !slices.Equal(got, []int{2}) {
		t.Errorf("got %v, want node 2", got)
	}
}
