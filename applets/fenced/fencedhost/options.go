//go:build linux

package fencedhost

import (
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// Options are the settings that the applet hands to the daemon. They override cluster.conf.
type Options struct {
	// Version is the release that the first line of the log names.
	Version string
	// Drivers are the kinds of hypervisor that the daemon watches.
	Drivers guestwatch.Set
	// Join makes the daemon join the fence domain at once.
	Join bool
	// AfterStop makes the daemon leave the fence domain and end: see [StopUnfinished].
	AfterStop bool
	// NoDBus turns the D-Bus signals off.
	NoDBus bool
	// CleanStart turns startup fencing off.
	CleanStart bool
	// SkipUndefined turns startup fencing off for nodes without a fence method.
	SkipUndefined bool
	// PostJoinDelay, PostFailDelay and OverrideTime replace the values of cluster.conf unless they are nil.
	PostJoinDelay, PostFailDelay, OverrideTime *time.Duration
	// OverridePath is the pipe of fence_ack_manual. It is "" for the one in cluster.conf.
	OverridePath string
	// Dirs are the folders that must be empty at the start. They count only with NoDefaultDirs.
	Dirs []string
	// NoDefaultDirs replaces the folders of DLM and GFS with Dirs.
	NoDefaultDirs bool
}

// apply returns the configuration with the options in place of its values.
func (o *Options) apply(c fencing.Config) fencing.Config {
	c.CleanStart = c.CleanStart || o.CleanStart
	c.SkipUndefined = o.SkipUndefined // Only the command line counts. skip_undefined in cluster.conf has no effect.
	if o.PostJoinDelay != nil {
		c.PostJoinDelay = *o.PostJoinDelay
	}
	if o.PostFailDelay != nil {
		c.PostFailDelay = *o.PostFailDelay
	}
	if o.OverrideTime != nil {
		c.OverrideTime = *o.OverrideTime
	}
	return c
}

func (o *Options) overridePath(c *config.Config) string {
	if o.OverridePath != "" {
		return o.OverridePath
	}
	return c.FenceDaemon.OverridePath
}

// findUncontrolled returns an error if the kernel still has a DLM lock space or a mounted GFS file system at the start
// of the daemon. They are left from an earlier membership, and rely on fencing. Such a node must be fenced, and must
// not join as if it had just booted.
func (o *Options) findUncontrolled(files platform.FS) error {
	dirs := o.Dirs
	if !o.NoDefaultDirs {
		dirs = []string{"/sys/kernel/dlm", "/sys/fs/gfs2", "/sys/fs/gfs"}
	}
	for _, dir := range dirs {
		list, err := files.ReadDir(dir)
		if err != nil {
			continue // Without the folder there is nothing of that kind.
		}
		for _, e := range list {
			if strings.HasPrefix(dir, "/sys/fs/gfs") && nolock(files, path.Join(dir, e.Name())) {
				continue
			}
			return fmt.Errorf("found uncontrolled entry %s/%s", dir, e.Name())
		}
	}
	return nil
}

// nolock reports whether a mounted file system is used by one node alone.
func nolock(files platform.FS, dir string) bool {
	b, err := files.ReadFile(path.Join(dir, "lock_module", "proto_name"))
	return err == nil && strings.TrimSpace(string(b)) == "lock_nolock"
}
