package postgres

import (
	"testing"

	"github.com/haobox/haobox/conf/resource"
)

func TestClientView(t *testing.T) {
	t.Parallel()
	both := []string{"192.0.2.1", "2001:db8::1"}
	for _, c := range []struct {
		name string
		view clientView
		// kinds and stalled are the result for a primary, and unfit that for a standby.
		kinds          string
		stalled, unfit bool
	}{
		{"all is well", clientView{addresses: both, disks: []freeSpace{{bytes: standbyRoom}}}, "", false, false},
		{"no address is served", clientView{addresses: both, unserved: both}, problemAddress, true, true},
		{"one address is served", clientView{addresses: both, unserved: both[1:]}, problemAddress, false, true},
		{"a disk is nearly full", clientView{disks: []freeSpace{{bytes: fullBelow}}}, "", false, true},
		{"no table can grow", clientView{disks: []freeSpace{{}}}, problemDiskFull, true, true},
		{"the WAL cannot grow", clientView{disks: []freeSpace{{onlyWAL: true}}}, problemDiskFull, false, true},
		{"commits wait for a standby", clientView{waitsFor: `"n2"`}, problemCommitsWait, false, false},
		{"all connections are in use", clientView{usedUp: true}, problemNoSlots, false, false},
	} {
		var primary, standby resource.Health
		c.view.reportAsPrimary(&primary)
		c.view.reportAsStandby(&standby)
		kinds := ""
		for _, p := range primary.Problems {
			kinds += p.Kind
		}
		if kinds != c.kinds || (primary.Stalled != "") != c.stalled || (standby.Unfit != "") != c.unfit {
			t.Errorf("%s: as a primary %+v, as a standby %+v", c.name, primary, standby)
		}
	}
}
