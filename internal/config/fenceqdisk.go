package config

import (
	"path"
	"slices"
	"time"
)

// firstWatchdog is the device that AgentQdisk uses unless quorumd names another.
const firstWatchdog = "/dev/watchdog"

// QdiskFenceWait returns how long AgentQdisk waits for a victim whose watchdog has that timeout, such as
// Quorumd.WatchdogTimeout. The victim may feed it for a third of the timeout. Linux feeds it once more when qdiskd
// ends, which may be a whole timeout later. The reset comes one timeout after that. A sixth is left as a margin.
func QdiskFenceWait(watchdog time.Duration) time.Duration { return watchdog * 5 / 2 }

// QdiskFenceLimit returns when AgentQdisk gives up. Its wait begins again with each new membership. Our choice.
func QdiskFenceLimit(watchdog time.Duration) time.Duration { return 2 * QdiskFenceWait(watchdog) }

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
		v.err(d.Elem, "verify", `fence_qdisk never has the status "off", so the method would always fail: `+
			"remove verify")
	}
	limit := options.AgentLimit()
	if needed := QdiskFenceLimit(c.Quorumd.WatchdogTimeout); limit > 0 && limit < needed {
		v.err(d.Elem, "agent_limit", "fence_qdisk would be ended after %v, but may need %v: remove agent_limit",
			limit, needed)
	}
}
