// This file mounts a file system for a short time, before the cluster manages it. That is how a service's data get
// onto its shared disk, and back.

package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// FileSystem is a resource of the type fs, clusterfs or netfs.
type FileSystem struct {
	Type   string            `json:"type"`
	Params map[string]string `json:"params"`
	// Groups are the volume groups of its service.
	Groups []string `json:"groups,omitempty"`
}

// noRecovery has the options that keep a read-only mount from replaying the journal: ext4(5), xfs(5), btrfs(5).
var noRecovery = map[string]string{
	"ext3": "noload", "ext4": "noload", "xfs": "norecovery", "btrfs": "rescue=nologreplay",
}

// call makes up a call of the resource's agent, because the agent's functions take their parameters from one. It logs
// nothing.
func (f FileSystem) call(env platform.Env) *agents.Call {
	c := &agents.Call{Env: env, Dialect: agents.InProcess, Type: f.Type, Name: f.Params["name"]}
	c.Log = func(slog.Level, string) {}
	for name, value := range f.Params {
		c.Params = append(c.Params, agents.Param{Name: name, Value: value})
	}
	return c
}

// Source returns the device or the export, as the configuration names it.
func (f FileSystem) Source() string { return mounter{kind: f.Type}.source(f.call(platform.Env{})) }

// IsGroupActive reports whether a volume group has active volumes on this node.
func IsGroupActive(env platform.Env, group string) (bool, error) {
	c := groupCall(env, group)
	c.Name = group // The error begins with it.
	if len(lvmAgent{}.mappedVolumes(c)) > 0 {
		return true, nil
	}
	return false, checkKernelReadable(c) // An empty list proves nothing if sysfs could not be read.
}

// groupCall makes up a call of the lvm agent for a volume group. It borrows FileSystem only to build that call.
func groupCall(env platform.Env, group string) *agents.Call {
	return FileSystem{Type: "lvm", Params: map[string]string{"vg_name": group}}.call(env)
}

// device returns what mount(8) is given.
func (m mounter) device(ctx context.Context, c *agents.Call) (string, error) {
	found, err := m.findDisks(ctx, c, agents.NotInstalled)
	if err != nil {
		return "", err
	}
	return m.chooseDisk(c, found)
}

// InUse reports whether this node holds the device, in any mount namespace. An export is never in use.
func (f FileSystem) InUse(ctx context.Context, env platform.Env, machine agents.Machine) (busy bool, err error) {
	m, c := mounter{Machine: machine, kind: f.Type}, f.call(env)
	if !m.onDisk(c) {
		return false, nil
	}
	device, err := m.device(ctx, c)
	if agents.Code(err) == agents.NotInstalled { // This node has no such device.
		return false, nil
	}
	if err != nil {
		return false, err
	}
	// Another check may claim the device for a moment, so it counts as busy only if it stays so. busy and err have the
	// result of the last try.
	c.Poll(ctx, 50*time.Millisecond, releasePause, func() bool {
		busy, err = checkInUse(machine, c, device)
		return !busy
	})
	return busy, err
}

// Access says how Visit mounts a file system.
type Access int

const (
	// Peek writes nothing. After a crash, it misses what is only in the journal.
	Peek Access = iota
	// Read writes nothing either, but fails rather than miss anything.
	Read
	// Write replays the journal, and allows changes.
	Write
)

// Device returns the path of the block device that has the configured name on this node.
func (f FileSystem) Device(ctx context.Context, env platform.Env) (string, error) {
	return mounter{kind: f.Type}.device(ctx, f.call(env))
}

// VisitMounted calls do with the root of a file system that this node has mounted, perhaps only in part. It keeps that
// mount open meanwhile. So no stop can succeed, and no other node gets the disk while we have it.
func (f FileSystem) VisitMounted(ctx context.Context, env platform.Env, do func(root string) error) error {
	m, c := mounter{kind: f.Type}, f.call(env)
	device, err := m.device(ctx, c)
	if err != nil {
		return err
	}
	before, err := m.findMount(c, device)
	if err != nil {
		return err
	}
	point := before.elsewhere
	if before.here != nil {
		point = before.here.Point
	}
	gone := fmt.Errorf("%s is in use, but is not mounted; try again when its service is at rest", f.Source())
	if point == "" {
		return gone
	}
	held, err := os.Open(env.FS.Path(point))
	if err != nil {
		return err
	}
	defer held.Close()
	mounts, err := agents.Mounts(c) // A stop may have come before the Open, which has then got the folder below.
	id := mountID(c, fmt.Sprintf("/proc/self/fdinfo/%d", held.Fd()))
	if !slices.ContainsFunc(mounts, func(x agents.Mount) bool { return x.ID == id && sameDevice(c, &x, device) }) {
		return cmp.Or(err, gone)
	}
	return f.visitRoot(ctx, env, Write, do) // The kernel refuses another state than that of the first mount.
}

// visitRoot mounts the file system for the time of do. The end of ctx does not interrupt the mount.
func (f FileSystem) visitRoot(ctx context.Context, env platform.Env, how Access, do func(root string) error) error {
	root, err := mounter{kind: f.Type}.mountDetached(context.WithoutCancel(ctx), f.call(env), how)
	if err != nil {
		return err
	}
	defer root.Close()
	// The detached mount can be reached only through the open folder.
	name := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), root.Fd())
	if err := do(name); err != nil { // That path means nothing to the user, so the message gets the configured name.
		return errors.New(strings.ReplaceAll(err.Error(), name, f.Source()+":"))
	}
	return nil
}

// Visit mounts the file system, calls do with its root, and proves that the device is free again. The caller must know
// that no node is using the device.
//
// The mount is detached before do runs. So no other program can keep it busy, and it cannot outlive a crash.
func (f FileSystem) Visit(
	ctx context.Context, env platform.Env, machine agents.Machine, how Access, do func(root string) error,
) (err error) {
	// The end of ctx interrupts none of the commands below, so whatever they activate or mount is also released.
	cleanup := context.WithoutCancel(ctx)
	for _, group := range f.Groups {
		active, unknown := IsGroupActive(env, group)
		if unknown != nil {
			return unknown
		}
		if active {
			continue
		}
		defer func() { // Even an activation that has failed may have left some volumes active.
			deactivateErr := setActivation(cleanup, env, group, groupInactive)
			err = cmp.Or(err, deactivateErr)
		}()
		if err := setActivation(cleanup, env, group, groupActive); err != nil {
			return err
		}
	}
	if err := f.visitRoot(ctx, env, how, do); err != nil {
		return err
	}
	busy, err := f.InUse(cleanup, env, machine)
	if busy {
		return fmt.Errorf("%s is still in use after it was unmounted", f.Source())
	}
	return err
}

// These are the values of "vgchange --activate".
const groupActive, groupInactive = "y", "n"

// setActivation activates or deactivates a group without changing its owner. LVM runs with the owner's system
// ID for that; see tools/findings/lvm-extra-system-ids-do-not-activate.sh.
func setActivation(ctx context.Context, env platform.Env, group, active string) error {
	c := groupCall(env, group)
	g, err := lvmAgent{}.readGroup(ctx, c)
	if err != nil {
		return err
	}
	g.settings = append(g.settings, fmt.Sprintf("activation/volume_list=[%q]", group))
	if g.systemID != "" {
		g.settings = append(g.settings, `global/system_id_source="lvmlocal"`,
			fmt.Sprintf("local/system_id=%q", g.systemID))
	}
	return g.change(ctx, c, "vgchange", "--activate", active, group)
}

// writeProtect makes a device read-only on this node, and returns a function that restores its old state. Even with
// "ro,noload", ext4 frees orphaned inodes as it is mounted; see tools/findings/ext4-writes-despite-ro-noload.sh.
func writeProtect(ctx context.Context, c *agents.Call, device string) (undo func(), err error) {
	was, err := c.Query(ctx, agents.QueryLimit, "blockdev", "--getro", device)
	if err != nil || strings.TrimSpace(was) == "1" {
		return func() {}, err
	}
	undo = func() {
		// After a failure, the copy or the first check of the service reports a read-only file system.
		_ = c.ExecChecked(ctx, agents.QueryLimit, "blockdev", "--setrw", device)
	}
	return undo, c.ExecChecked(ctx, agents.QueryLimit, "blockdev", "--setro", device)
}

// mountDetached returns the root of a new mount that has no mount point. Closing it unmounts the file system.
func (m mounter) mountDetached(ctx context.Context, c *agents.Call, how Access) (*os.File, error) {
	device, err := m.device(ctx, c)
	if err != nil {
		return nil, err
	}
	options := c.Param("options")
	if how != Write && m.onDisk(c) {
		fstype, err := c.Query(ctx, scanLimit, "blkid", "-p", "-o", "value", "-s", "TYPE", device)
		if err != nil {
			return nil, err
		}
		options += ",ro"
		if how == Peek { // Otherwise the kernel refuses a protected device whose journal has to be replayed.
			options += "," + noRecovery[strings.TrimSpace(fstype)]
		}
		options = strings.Trim(options, ",")
		unprotect, err := writeProtect(ctx, c, device)
		if err != nil {
			return nil, err
		}
		defer unprotect() // Only the act of mounting would write, so the protection can end before the mount does.
	}
	point, remove, err := privateMountPoint(c)
	if err != nil {
		return nil, err
	}
	defer remove()
	if err := m.runMount(ctx, c, device, point, options); err != nil {
		return nil, err
	}
	root, err := os.Open(point) // The mount must be detached even if this fails. Close accepts a nil file.
	if failure := c.ExecChecked(ctx, umountLimit, "umount", "--lazy", point); failure != nil {
		root.Close()
		return nil, failure
	}
	return root, err
}
