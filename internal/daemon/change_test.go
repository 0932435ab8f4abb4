//go:build linux

package daemon

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/executor"
)

// A node that may still run a service must not leave cluster.conf, also if fenced has no victim.
func TestAbsentOwners(t *testing.T) {
	t.Parallel()
	services := []api.Service{{State: executor.Started, Owner: 1}, {State: executor.Recover, Owner: 2},
		{State: executor.Stopped, LastOwner: 3}}
	if got := absentOwners(services, []int{1}); !slices.Equal(got, []int{2}) {
		t.Errorf("got %v, want node 2", got)
	}
}
