//go:build linux

package rgmanagerhost

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// TestRetryFilter: an instance sends one alert when it fails and one when it is back. Other services send all.
func TestRetryFilter(t *testing.T) {
	t.Parallel()
	var f retryFilter
	all := []api.Service{{Name: "gw@n1", InstanceOf: "gw", Reason: "no answer"}, {Name: "web", Reason: "no disk"}}
	for i, to := range []api.ServiceState{api.ServiceStopped, api.ServiceStopped, api.ServiceStarted,
		api.ServiceStopped} {
		for _, g := range all {
			got := f.note(api.Event{Service: g.Name, Transition: api.Transition{To: to}}, all)
			if got != (i == 1 && g.InstanceOf != "") {
				t.Errorf("step %d of %s: repeated is %t", i, g.Name, got)
			}
		}
	}
}
