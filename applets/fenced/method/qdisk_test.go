package method

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
)

// fence_qdisk gets the time that its watchdog needs. It is not asked about a node that corosync still counts:
// its "on" would overrule z/VM's "off".
func TestQdisk(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("c", []byte(`<cluster name="c" config_version="1">
		<quorumd label="q" watchdog_timeout="120"/><clusternodes><clusternode name="a" nodeid="1">
		<fence><method name="disk"><device name="QD"/></method></fence></clusternode></clusternodes>
		<fencedevices><fencedevice name="QD" agent="fence_qdisk"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range []Mode{ModeFence, ModeStatus} {
		for _, early := range []bool{false, true} {
			_, actions, err := New(time.Time{}, mode, config.Decode(doc), "a", Options{Early: early})
			if err != nil {
				t.Fatal(err)
			}
			if s, runs := actions[0].(Start); runs == early || runs && s.Limit != 10*time.Minute {
				t.Errorf("%v, early %v: %+v", mode, early, actions[0])
			}
		}
	}
}
