package config

import (
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
)

// AgentQdisk is the fence agent that relies on the victim's own watchdog.
const AgentQdisk = "fence_qdisk"

// firstWatchdog is the device that AgentQdisk uses unless quorumd names another.
const firstWatchdog = "/dev/watchdog"

// QdiskFenceWait returns how long AgentQdisk waits for a victim whose watchdog has that timeout, such as
// Quorumd.WatchdogTimeout. The victim may feed it for a third of the timeout. Linux feeds it once more when qdiskd
// ends, which may be a whole timeout later. The reset comes one timeout after that. A sixth is left as a margin.
func QdiskFenceWait(watchdog time.Duration) time.Duration { return watchdog * 5 / 2 }

// QdiskFenceLimit returns when AgentQdisk gives up. Its wait begins again with each new membership. Our choice.
func QdiskFenceLimit(watchdog time.Duration) time.Duration { return 2 * QdiskFenceWait(watchdog) }

// isQdisk reports whether a device of a method runs AgentQdisk.
func (c *Config) isQdisk(d Device) bool {
	fd := c.FenceDevice(d.Name)
	return fd != nil && path.Base(fd.Agent) == AgentQdisk
}

// usesQdisk reports whether a method of any node runs AgentQdisk.
func (c *Config) usesQdisk() bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		return slices.ContainsFunc(n.Methods, func(m Method) bool { return slices.ContainsFunc(m.Devices, c.isQdisk) })
	})
}

// fenceQdisk checks the devices that run AgentQdisk.
func (v *validator) fenceQdisk(c *Config) {
	for _, n := range c.Nodes {
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				if c.isQdisk(d) {
					v.qdiskDevice(c, d)
				}
			}
		}
	}
}

func (v *validator) qdiskDevice(c *Config, d Device) {
	if c.Quorumd == nil {
		v.err(d.Elem, "", "fence_qdisk needs a quorum disk: add <quorumd>, or remove this device")
		return
	}
	args := slices.Concat(d.Args, c.FenceDevice(d.Name).Args)
	for _, name := range []string{"nodename", "plug", "port"} {
		if lastArg(args, name) != "" {
			v.err(d.Elem, name, "fence_qdisk gets the node's name from fenced, and %s could name another: remove it",
				name)
		}
	}
	if lastArg(args, "verify") == "1" {
		v.err(d.Elem, "verify", `fence_qdisk never has the status "off", so the method would always fail: `+
			"remove verify")
	}
	limit := time.Duration(resource.Atoi(lastArg(args, "agent_limit"))) * time.Second
	if needed := QdiskFenceLimit(c.Quorumd.WatchdogTimeout); limit > 0 && limit < needed {
		v.err(d.Elem, "agent_limit", "fence_qdisk would be ended after %v, but may need %v: remove agent_limit",
			limit, needed)
	}
}
