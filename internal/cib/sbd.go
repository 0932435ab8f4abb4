package cib

import "slices"

// WatchdogOnlySteps says how a cluster gets from sbd without a disk to fencing that works without Pacemaker.
const WatchdogOnlySteps = `add a fence device with "pcs stonith create", and set stonith-watchdog-timeout to 0; ` +
	`then, node by node: standby, "systemctl disable sbd" or give sbd a disk, restart the cluster there, unstandby ` +
	`(/usr/share/doc/haobox/guides/pacemaker.md)`

// IsSBD reports whether a primitive is a fence device that writes poison pills to the disks of sbd.
func (r *Resource) IsSBD() bool {
	return r.IsFenceDevice() && slices.Contains([]string{"fence_sbd", "external/sbd"}, r.Type)
}

// WatchdogOnly reports whether the nodes run sbd, although no active fence device uses a disk of it. Pacemaker sets
// have-watchdog by itself when sbd is running.
func (c *CIB) WatchdogOnly() bool {
	return c.Properties.Bool("have-watchdog", false) && !slices.ContainsFunc(c.Primitives(), func(r *Resource) bool {
		return r.IsSBD() && ParseRole(r.Meta.Get("target-role")) != Stopped
	})
}
