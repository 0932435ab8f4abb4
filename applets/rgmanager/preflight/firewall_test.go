package preflight

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/internal/api"
)

func TestWatch_Blocked(t *testing.T) {
	t.Parallel()
	var w Watch
	for _, step := range []struct {
		name        string
		owner, here api.PortAccess
		want        int
	}{
		{"nothing is known of the owner", api.PortUnknown, api.PortClosed, 0},
		{"closed on purpose", api.PortClosed, api.PortClosed, 0},
		{"limited on purpose", api.PortLimited, api.PortLimited, 0},
		{"better here", api.PortClosed, api.PortOpen, 0},
		{"unknown is not closed", api.PortOpen, api.PortUnknown, 0},
		{"fewer sources", api.PortOpen, api.PortLimited, 1},
		{"closed only here", api.PortOpen, api.PortClosed, 1},
		{"the owner has failed", api.PortUnknown, api.PortClosed, 1},
	} {
		found := w.Blocked([]executor.ServicePort{{Service: "a", Port: 80, OnOwner: step.owner}},
			api.Firewall{Running: true, Ports: []api.FirewallPort{{Service: "a", Port: 80, Access: step.here}}})
		if len(found) != step.want {
			t.Errorf("%s: %v", step.name, found)
		}
	}
}
