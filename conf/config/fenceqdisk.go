// This file has the times and the checks of fence_qdisk. That agent switches nothing off. It relies on the victim's
// own watchdog, which qdiskd stops feeding, and waits until the watchdog must have reset the victim.

package config

import (
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// firstWatchdog is the device that AgentQdisk uses unless quorumd names another.
const firstWatchdog = "/dev/watchdog"

// QdiskFenceWait returns how long AgentQdisk waits after the last sign of life of a victim whose watchdog has that
// timeout. The wait is the sum of these parts of the timeout:
//
//   - 1/3, during which the victim may still feed its watchdog;
//   - 1, until the watchdog resets the victim;
//   - 1/6 as a margin;
//   - 1 more, unless the watchdog device is kept open when qdiskd ends. Linux feeds the watchdog once more when the
//     device is closed, which may be up to a whole timeout later.
func QdiskFenceWait(watchdog time.Duration, keptOpen bool) time.Duration {
	if keptOpen {
		return watchdog * 3 / 2
	}
	return watchdog * 5 / 2
}

// QdiskFenceLimit returns after how long AgentQdisk gives up. Our choice: twice the longest wait, because the wait may
// have to begin again.
func QdiskFenceLimit(watchdog time.Duration) time.Duration {
	const keptOpen = false // That gives the longer wait.
	return 2 * QdiskFenceWait(watchdog, keptOpen)
}

// QuorumNeedsAll reports whether nodes with these votes reach a quorum only if none is missing. Nodes without a vote
// do not count.
func QuorumNeedsAll(votes []int, quorum int) bool {
	total := 0
	for _, v := range votes {
		total += v
	}
	return !slices.ContainsFunc(votes, func(v int) bool { return v > 0 && total-v >= quorum })
}

// QdiskFencedAfter estimates the time from the loss of a node under systemd until AgentQdisk can prove that it is off.
// That includes the time to notice the loss. The cluster must have a quorum disk.
func (c *Config) QdiskFencedAfter() time.Duration {
	const keptOpen = true // That is so under systemd.
	// corosync has formed a ring without the node when its two timeouts have passed.
	noticed, wait := c.Totem.Token+c.Totem.Consensus, QdiskFenceWait(c.Quorumd.WatchdogTimeout, keptOpen)
	votes := make([]int, len(c.Nodes))
	for i, n := range c.Nodes {
		votes[i] = n.Votes
	}
	// If the victim cannot have a quorum of nodes without the others, the wait begins at its last sign of life.
	// Otherwise it may have fed its watchdog unnoticed, so the wait begins only with the new ring.
	if QuorumNeedsAll(votes, c.Quorum(c.NodeVotes()+c.DeviceVotes())) {
		return max(noticed, wait)
	}
	return noticed + wait
}

// IsQdisk reports whether the device runs AgentQdisk.
func (d FenceDevice) IsQdisk() bool { return path.Base(d.Agent) == AgentQdisk }

// RunsQdisk reports whether a device of a method runs AgentQdisk.
func (c *Config) RunsQdisk(m Method) bool {
	return slices.ContainsFunc(m.Devices, func(d Device) bool { return c.Agent(d) == AgentQdisk })
}

// usesQdisk reports whether a method of any node runs AgentQdisk.
func (c *Config) usesQdisk() bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool { return len(c.devicesWith(n, AgentQdisk)) > 0 })
}

// fenceQdisk checks the devices that run AgentQdisk.
func (v *validator) fenceQdisk(c *Config) {
	for _, n := range c.Nodes {
		for _, d := range c.devicesWith(n, AgentQdisk) {
			v.qdiskDevice(c, d)
		}
	}
}

// qdiskDevice reports the settings with which one use of AgentQdisk cannot work.
func (v *validator) qdiskDevice(c *Config, d Device) {
	if c.Quorumd == nil {
		v.err(d.Elem, "", "fence_qdisk needs a quorum disk: add <quorumd>, or remove this device")
		return
	}
	options := c.FenceOptions(d)
	for _, name := range []string{"nodename", "plug", "port"} {
		if slices.ContainsFunc(options, func(a Arg) bool { return a.Name == name && a.Value != "" }) {
			v.err(d.Elem, name, "fence_qdisk gets the node's name from fenced, and %s could name another: remove it",
				name)
		}
	}
	if options.Verify() {
		v.err(d.Elem, "verify", `fence_qdisk never reports "off", so the method would always fail: remove verify`)
	}
	limit := options.AgentLimit()
	if needed := QdiskFenceLimit(c.Quorumd.WatchdogTimeout); limit > 0 && limit < needed {
		v.err(d.Elem, "agent_limit", "fence_qdisk would be killed after %v, but may need %v: remove agent_limit",
			phrase.Duration(limit), phrase.Duration(needed))
	}
}
