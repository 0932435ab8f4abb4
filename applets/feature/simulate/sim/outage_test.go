package sim

import (
	"testing"

	"github.com/haobox/haobox/applets/fenced/fencing"
)

// outageStory returns a story of two to five nodes. Every third round of these has a quorum disk.
func outageStory(kind Outages, seed uint64) Story {
	return Story{
		Seed: seed, Outages: kind, Nodes: []int{2, 3, 2, 3, 4, 5}[seed%6], Disk: seed/6%3 == 0, Steps: 3,
		Race: fencing.RaceServices, Services: kind == CleanOutages || seed/18%2 == 0, Off: seed%5 == 0,
	}
}

// TestOutages_Clean: when the whole network comes back, nobody is fenced, and a pair has kept its services.
func TestOutages_Clean(t *testing.T) {
	t.Parallel()
	storiesWith(t, 2000, 18, func(seed uint64) Story { return outageStory(CleanOutages, seed) },
		"clean outages", "rejoins", "rejoins without rgmanager", "masters")
}

// TestOutages_Rough: no node rejoins after an order, after a takeover or with DLM, and no order hits another boot.
func TestOutages_Rough(t *testing.T) {
	t.Parallel()
	storiesWith(t, 20_000, 110, func(seed uint64) Story { return outageStory(RoughOutages, seed) },
		"outages with z/VM", "outages without z/VM", "rejoins", "orders", "fenced", "overrides", "masters",
		"splits at a permit", "reboots in an outage")
}

// TestOutages_RefusedOrders: one node of a split pair survives, and knows that the other is off, whenever z/VM and the
// link recover.
func TestOutages_RefusedOrders(t *testing.T) {
	t.Parallel()
	storiesWith(t, 20_000, 100, func(seed uint64) Story {
		return Story{Seed: seed, Split: true, Refusals: true, Nodes: 2, Off: true, Race: fencing.RaceServices}
	}, "races", "merges after refused orders")
}
