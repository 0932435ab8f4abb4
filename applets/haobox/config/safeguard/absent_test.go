//go:build linux

package safeguard

import (
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// A node that is off may get another guest. One that is still to be fenced may not.
func TestCompareAbsent(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n2" nodeid="2"><fence><method name="m"><device name="d" port="N5"/></method></fence>
		</clusternode></clusternodes><fencedevices><fencedevice name="d" agent="fence_zvmip"/></fencedevices>
		</cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	last := fencing.Identities{{Node: "n2", Machine: config.Machine{Hypervisor: config.ZVM, Guest: "N2"}}}
	for _, victim := range []bool{false, true} {
		problems, warnings := compareAbsent(config.Decode(doc), []api.DomainNode{{Name: "n2", Victim: victim}}, last)
		if (problems != nil) != victim || (warnings != nil) == victim {
			t.Errorf("victim: %v, problems %q, warnings %q", victim, problems, warnings)
		}
	}
}
