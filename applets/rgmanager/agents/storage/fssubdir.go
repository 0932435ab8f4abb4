// This file mounts one directory of a split disk (see fslayout.go). The "siblings" of a resource are the other
// directories of its disk. They belong to the same service, so the last one to stop proves that the device is free.

package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

func validateSubdir(c *agents.Call) error {
	subdir := c.Param(resource.AttrSubdir)
	switch {
	case subdir == "":
		return nil
	case !resource.IsSubdir(subdir):
		return c.Misconfigured("parameter subdir of %s is %q; it must be a file name that does not begin with a dot",
			c.Instance(), subdir)
	case c.Param("fstype") == "tmpfs", strings.Contains(c.Param("options"), "quota"):
		return c.Misconfigured("%s cannot share its disk with other directories, because it is a tmpfs or has quotas",
			c.Instance())
	}
	return nil
}

// mountOn mounts what the resource stands for: the whole file system, or a directory of it.
func (m mounter) mountOn(ctx context.Context, c *agents.Call, device, point string) error {
	if c.Param(resource.AttrSubdir) != "" {
		return m.mountSubdir(ctx, c, device, point)
	}
	if err := m.runMount(ctx, c, device, point, c.Param("options")); err != nil || m.kind != "fs" {
		return err
	}
	disk := DiskRoot(c.Env.FS.Path(point))
	split, err := disk.IsSplit()
	if split && disk.Interrupted() {
		split, err = false, disk.Recover()
	}
	if split {
		err = c.ExecChecked(ctx, umountLimit, "umount", point)
	}
	if err != nil { // This status prevents another try, which would accept the mount as it is.
		return agents.Fail(agents.BadArguments, "%s: find its files on %s: %w", c.Instance(), device, err)
	}
	if split {
		return m.mountSubdir(ctx, c, device, point)
	}
	return nil
}

// privateMountPoint returns a new folder that only root can reach, whatever the mode of a mount on it is.
func privateMountPoint(c *agents.Call) (point string, remove func(), err error) {
	outer, err := os.MkdirTemp(c.Env.FS.Path("/run"), "haobox-mount-")
	if err != nil {
		return "", nil, err
	}
	point = outer + "/disk"
	remove = func() { _, _ = os.Remove(point), os.Remove(outer) } // Empty folders in /run do no harm.
	if err := os.Mkdir(point, 0o700); err != nil {
		remove()
		return "", nil, err
	}
	return point, remove, nil
}

// mountSubdir mounts the whole disk out of sight, only for as long as it takes to bind the directory to point.
func (m mounter) mountSubdir(ctx context.Context, c *agents.Call, device, point string) error {
	root, remove, err := privateMountPoint(c)
	if err != nil {
		return err
	}
	defer remove()
	if err := m.runMount(ctx, c, device, root, c.Param("options")); err != nil {
		return err
	}
	dir, err := findSubdir(c, DiskRoot(root), point)
	if err != nil {
		err = agents.Fail(agents.BadArguments, "%s: cannot use %s for %s: %w", c.Instance(), device, point, err)
	} else {
		c.Infof("mounting its directory %s on %s", path.Base(dir), point)
		err = c.ExecChecked(ctx, agents.ActionLimit, "mount", "--bind", dir, point)
	}
	// If something keeps this mount busy, it only lives on as a part of the device, which a stop has to free anyway.
	c.Warn(c.ExecChecked(context.WithoutCancel(ctx), umountLimit, "umount", "--lazy", root))
	return err
}

// findSubdir returns the path of the resource's directory. It creates only one that the configuration names: without
// subdir, the resource expects files that were once at the root, and must not start without them.
func findSubdir(c *agents.Call, disk DiskRoot, point string) (string, error) {
	if err := disk.Recover(); err != nil {
		return "", err
	}
	if subdir := c.Param(resource.AttrSubdir); subdir != "" {
		return disk.Dir(subdir), disk.Provide(subdir, c.Env.FS.Path(point))
	}
	subdir := resource.DefaultSubdir(point)
	all, err := disk.Subdirs()
	if err == nil && !slices.Contains(all, subdir) {
		err = errors.New("it has directories only for other mount points (" + strings.Join(all, ", ") +
			"); choose one, or a new one, with --resource fs,subdir=NAME")
	}
	return disk.Dir(subdir), err
}

// checkMount fails for a mount of the right device that shows the wrong part of it, or cannot be written.
func (m mounter) checkMount(c *agents.Call, here *agents.Mount) error {
	subdir := c.Param(resource.AttrSubdir)
	// The path has a prefix if the disk is a subvolume of btrfs.
	if subdir != "" && !strings.HasSuffix(here.Root, DiskRoot("").Dir(subdir)) {
		return agents.Fail(agents.Generic, "%s: %s shows %s of %s, and not its directory %s",
			c.Instance(), here.Point, here.Root, here.Source, subdir)
	}
	return m.checkWritable(c, here)
}

// hasSibling reports whether another directory of the device is mounted by its own resource. The name of the device
// must be the same: only then does cluster.conf guarantee that both are in one service.
func (m mounter) hasSibling(c *agents.Call, mounts []agents.Mount, own mountRecord) bool {
	return own.subdir != "" && slices.ContainsFunc(allMountRecords(c), func(n mountRecord) bool {
		sameDisk := n.device == own.device && n.source == own.source
		isOther := n.instance != own.instance && n.subdir != ""
		return sameDisk && isOther && m.mountedOn(c, mounts, n.device, n.point)
	})
}

// startsBesideSibling is hasSibling for a resource that is not mounted yet.
func (m mounter) startsBesideSibling(c *agents.Call, device, point string) (bool, error) {
	if c.Param(resource.AttrSubdir) == "" {
		return false, nil
	}
	mounts, err := agents.Mounts(c)
	if err != nil {
		return false, fmt.Errorf("%s: %w", c.Instance(), err)
	}
	return m.hasSibling(c, mounts, m.newRecord(c, device, point)), nil
}
