package quorumdisk

import (
	"strings"
	"testing"
	"time"
)

// evidenceOfVictim says what a fencer has concluded about node 3.
func evidenceOfVictim(c *Core) string {
	e := &c.victims[3].evidence
	var all []string
	for i, is := range []bool{e.aliveAt == c.now.Mono, e.rebooted, e.contested} {
		if is {
			all = append(all, []string{"alive", "rebooted", "contested"}[i])
		}
	}
	return strings.Join(all, ", ")
}

func contested(c *Core) { c.victims[3].evidence.contested = true }
func offDisk(c *Core)   { c.victims[3].evidence.onDisk = false }

func TestEvidence_FenceBlock(t *testing.T) {
	t.Parallel()
	torn := func(c *Core) { c.fenceDisk.blocks[2] = FenceBlock{} }
	checkRules(t, fencer, func(c *Core) string {
		react(c, FenceRead{Blocks: c.fenceDisk.blocks})
		return evidenceOfVictim(c)
	}, []rule[string]{
		{"unchanged", nil, ""},
		{"after a contest", contested, "contested"},
		{"renewed since", func(c *Core) { contested(c); c.fenceDisk.blocks[2].Sequence++ }, "alive"},
		{"torn", torn, "alive"},
		{"still torn", together(torn, offDisk), ""},
		{"whole again", offDisk, "alive"},
		{"the next boot", func(c *Core) { c.fenceDisk.blocks[2] = FenceBlock{Run: 34, FormerBoot: 30} },
			"alive, rebooted"},
		{"an unknown boot", func(c *Core) { torn(c); c.victims[3].evidence.boot = 0 }, "alive"},
		{"a late read", func(c *Core) { c.now.Mono += 4 * time.Second }, ""},
		{"a later one", func(c *Core) { c.now.Mono += 4*time.Second + 1 }, "alive, contested"},
		{"no own block yet", func(c *Core) { c.fenceDisk.writing, c.fenceDisk.blocks[1] = FenceBlock{}, FenceBlock{} },
			"alive, contested"},
	})
}

func TestEvidence_Heartbeats(t *testing.T) {
	t.Parallel()
	master := func(c *Core) { c.peers[3].block.State = StateMaster }
	rebooted := func(c *Core) { c.victims[3].evidence.rebooted = true }
	checkRules(t, fencer, func(c *Core) string { c.observeHeartbeats(); return evidenceOfVictim(c) }, []rule[string]{
		{"silence", nil, ""},
		{"a heartbeat", func(c *Core) { c.peers[3].lastHeartbeat++ }, "alive"},
		{"of the next daemon", func(c *Core) { offDisk(c); c.peers[3].lastHeartbeat++ }, ""},
		{"a lease", func(c *Core) { c.peers[3].leasedUntil = c.now.Mono + 1 }, "alive"},
		{"that has run out", func(c *Core) { c.peers[3].leasedUntil = c.now.Mono }, ""},
		{"a master in another ring", master, "contested"},
		{"an earlier one", contested, "contested"},
		{"a silent one", func(c *Core) { master(c); c.peers[3].misses = 1 }, ""},
		{"a master in this ring", together(master, victimIsMember), ""},
		{"that has rebooted", together(master, victimIsMember, rebooted), "rebooted, contested"},
		{"a reboot alone", rebooted, "rebooted"},
	})
}
