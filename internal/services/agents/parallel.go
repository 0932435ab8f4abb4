package agents

import (
	"context"
	"path"
	"strings"
)

// checkParallel is the action resource.CheckParallel.
func (a *Agent) checkParallel(_ context.Context, c *Call) error {
	if a.Parallel == nil || !a.Parallel(c) {
		return Quiet(Unimplemented)
	}
	return nil
}

// parallel reports whether the mount point in cluster.conf is all that a file system
// can share with another one.
func (m mounter) parallel(c *Call) bool {
	options := c.Param("options")
	switch {
	case c.Bool("nfslock"), c.Bool("nfsrestart"):
		return false // these act on the node's NFS server
	case c.Param("fstype") == "btrfs", strings.Contains(options, "subvol"):
		return false // subvolumes share a device
	case strings.Contains(options, "/"), strings.Contains(options, "bind"):
		return false // may name a file on another file system
	}
	mounts, err := Mounts(c)
	// A symbolic link may lead into another file system of the service.
	return err == nil && m.mountPoint(c, mounts) == path.Clean(c.Param("mountpoint"))
}

// parallel reports whether an address is independent of the others. With
// prefer_interface it may bring the network for the next one, with update_source the
// last one wins, and nfslock acts on the node's NFS server.
func (*ipAgent) parallel(c *Call) bool {
	return c.Param("prefer_interface") == "" && !c.Bool("update_source") && !c.Bool("nfslock")
}
