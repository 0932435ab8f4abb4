// This file has the agents fs, clusterfs and netfs, which mount a file system.
//
// Another node mounts the device after a stop, so the stop must prove that this node has released it. It first
// unmounts the file system. With force_unmount, it also kills the processes that use it, and removes the blockers:
// other mounts, loop devices, swap files and exports that depend on it. Then it asks the kernel whether the device is
// still in use.
//
// A start writes a record of each device that it mounts (recordMount). A stop releases the recorded devices, because
// the configured name may lead to another disk by then.
//
// A look into a file system can hang, so a status check does that in a child process (checkAccess).
//
// The caller of an agent is rgmanager, or Pacemaker if the dialect is agents.OCF. An error that satisfies
// platform.Unknown, as one of platform.NoAnswer does, means that the agent could not find out. It is not a failure.

package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/nfs"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	disks "github.com/haobox/haobox/platform/volume"
)

// checkInUse asks the kernel whether a device is in use, and waits for inUseLimit at most. It returns false if the
// machine cannot ask, or if the device is not a path.
func checkInUse(m agents.Machine, c *agents.Call, device string) (bool, error) {
	if m.DeviceInUse == nil || !strings.HasPrefix(device, "/") {
		return false, nil
	}
	type answer struct {
		inUse bool
		err   error
	}
	a, ok := agents.WithLimit(c, inUseLimit, func() answer {
		inUse, err := m.DeviceInUse(c.Env.FS.Path(device))
		return answer{inUse, err}
	})
	switch {
	case !ok:
		err := fmt.Errorf("%s: could not tell within %v whether %s is in use", c.Instance(),
			phrase.Duration(inUseLimit), device)
		return false, platform.NoAnswer(err)
	case a.err != nil:
		return false, fmt.Errorf("%s: find out whether %s is in use: %w", c.Instance(), device, a.err)
	}
	return a.inUse, nil
}

// The first four numbers are those of the fs agents of Red Hat's rgmanager.
const (
	mountTries  = 3
	mountPause  = 3 * time.Second
	umountTries = 3
	umountPause = 5 * time.Second
	// syncLimit bounds the sync before a node reboots itself. Our choice: a device
	// that is gone would hold it forever.
	syncLimit = 5 * time.Second
	// deviceWait is how long a start waits for its device, which udev, multipath or
	// iSCSI may be setting up. Our choice.
	deviceWait = 10 * time.Second
	// releasePause is how long the kernel may take to let go of a device after its
	// last mount. Our choice.
	releasePause = time.Second
	// inUseLimit bounds the question whether a device is in use. Our choice: one that is
	// gone may not answer.
	inUseLimit = 10 * time.Second
	// accessLimit bounds the look into a mounted file system: twice the timeout
	// of the deeper checks in the metadata, because that is a hint for
	// rgmanager, and a busy device is not a dead one.
	accessLimit = 60 * time.Second
	// umountLimit bounds one umount. Our choice: a device with much unwritten data
	// needs minutes.
	umountLimit = 10 * time.Minute
)

// accessAction is the action of the child process that looks into a file system, and the numbers after it are its exit
// statuses. writablePrefix begins the name of the file that it writes.
const (
	accessAction   = "access"
	noDirectory    = 10
	readFailed     = 11
	writeFailed    = 12
	noSpace        = 13
	writablePrefix = ".check_writable."
	// writableTries is how many names are tried that a check left behind.
	writableTries = 10
)

// From these check levels on, a status check also lists the mount point, and writes a file in it.
const (
	readDepth  = 10
	writeDepth = 20
)

// mounter is an agent that mounts something.
type mounter struct {
	agents.Machine
	// kind is the resource type: fs, clusterfs or netfs.
	kind string
	// types are the values of fstype that it accepts, beside an empty one.
	types []string
	// isShutDown reports whether the file system of a folder has given up. It is nil if the kind cannot tell.
	isShutDown func(dir string) bool
}

// FS mounts a file system that one node uses at a time.
func FS(m agents.Machine) *agents.Agent {
	types := []string{"ext2", "ext3", "ext4", "btrfs", "jfs", "xfs", "reiserfs", "vfat", "tmpfs", "vxfs"}
	return mounter{m, "fs", types, disks.IsShutDown}.agent()
}

// ClusterFS mounts a file system that all nodes may have mounted.
func ClusterFS(m agents.Machine) *agents.Agent {
	return mounter{m, "clusterfs", []string{"gfs", "gfs2"}, nil}.agent()
}

// NetFS mounts a file system of another machine.
func NetFS(m agents.Machine) *agents.Agent {
	return mounter{m, "netfs", []string{"nfs", "nfs4", "cifs"}, nil}.agent()
}

func (m mounter) agent() *agents.Agent {
	return &agents.Agent{
		Type:  m.kind,
		Start: nfs.WithClients(m.Machine, m.start), Stop: m.stop, Status: m.status, Validate: m.validateWithDisks,
		// A network or cluster file system waits for other machines, which a fencing of this one would not cure.
		StopMayHang: m.kind == "fs",
		Parallel:    m.parallel,
		More:        []agents.NamedAction{{Name: accessAction, Do: m.checkAccess}},
		// A check reads the mount table; what may hang is done by a program
		// that is killed or left behind.
		InProcess: (*agents.Call).IsStatusCheck,
	}
}

// validateWithDisks calls validate. For the actions validate-all and restart, which come before a working service is
// stopped, it also checks that the device names only one disk.
func (m mounter) validateWithDisks(ctx context.Context, c *agents.Call) error {
	if err := m.validate(c); err != nil {
		return err
	}
	if c.Action != "validate-all" && c.Action != "restart" {
		return nil
	}
	return m.checkUnambiguous(ctx, c)
}

func (m mounter) validate(c *agents.Call) error {
	point := c.Param("mountpoint")
	if !path.IsAbs(point) {
		return c.Misconfigured("parameter mountpoint of %s is %q; it must begin with /", c.Instance(), point)
	}
	if t := c.Param("fstype"); t != "" && !slices.Contains(m.types, t) {
		return c.Misconfigured("parameter fstype of %s is %q; it must be one of %s",
			c.Instance(), t, strings.Join(m.types, ", "))
	}
	if o := c.Param("options"); strings.ContainsFunc(o, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		return c.Misconfigured("parameter options of %s is %q; it must be mount options separated by commas, "+
			"without spaces", c.Instance(), o)
	}
	if m.kind == "netfs" {
		if h := c.Param("host"); strings.HasPrefix(h, "-") || strings.ContainsAny(h, " \t\n") {
			return c.Misconfigured("parameter host of %s is %q; it must be a name or address", c.Instance(), h)
		}
		return nil
	}
	if err := validateSubdir(c); err != nil {
		return err
	}
	d := c.Param("device")
	if _, _, link := splitTag(d); link != "" || path.IsAbs(d) { // Only a tag such as LABEL= or UUID= has a link.
		return nil
	}
	if c.Param("fstype") == "tmpfs" && !strings.HasPrefix(d, "-") {
		return nil
	}
	return c.Misconfigured("parameter device of %s is %q; it must be a path, LABEL= or UUID=", c.Instance(), d)
}

// isOurMount reports whether a mount is of the resource's file system.
func (m mounter) isOurMount(c *agents.Call, x *agents.Mount, device, point string) bool {
	switch {
	case m.kind == "netfs":
		return strings.TrimRight(x.Source, "/") == strings.TrimRight(device, "/")
	case c.Param("fstype") == "tmpfs":
		return x.Type == "tmpfs" && x.Point == point
	}
	return sameDevice(c, x, device)
}

// mountState is what the mount table says about a device and the configured mount point.
type mountState struct {
	// here is the mount of the device on the mount point, or nil. If it is set, the other fields are not.
	here *agents.Mount
	// elsewhere is another place where the device is mounted, or "".
	elsewhere string
	// occupied says that something else is mounted on the mount point.
	occupied bool
}

// findMount looks for the device in the mount table.
func (m mounter) findMount(c *agents.Call, device string) (mountState, error) {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return mountState{}, err
	}
	point := m.mountPoint(c, mounts)
	top := agents.MountAt(mounts, point)
	if top != nil && m.isOurMount(c, top, device, point) {
		return mountState{here: top}, nil
	}
	state := mountState{occupied: top != nil}
	for i := range mounts {
		if m.isOurMount(c, &mounts[i], device, point) {
			state.elsewhere = mounts[i].Point
			break
		}
	}
	return state, nil
}

// mountPoint is the mount point as the kernel has it. What is mounted there is not
// looked at: while its server or device is gone, that would hang.
func (m mounter) mountPoint(c *agents.Call, mounts []agents.Mount) string {
	return c.ResolveMountPoint(c.Param("mountpoint"), mounts)
}

func (m mounter) start(ctx context.Context, c *agents.Call) error {
	var err error
	for try := range mountTries {
		if try > 0 {
			c.Noticef("Trying again in %v: %v", phrase.Duration(mountPause), err)
			if c.Sleep(ctx, mountPause) != nil {
				break
			}
		}
		err = m.mount(ctx, c)
		if err == nil {
			break
		}
		if e, ok := errors.AsType[*agents.Error](err); ok && e.Code != agents.Generic { // Another try would not help.
			break
		}
	}
	return err
}

// mount is one try of a start. It finds the device and mounts it, unless it is mounted already.
func (m mounter) mount(ctx context.Context, c *agents.Call) error {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return err
	}
	place := m.mountPoint(c, mounts)
	// If an earlier start has made this mount, the name of the device is not looked up again.
	if x := agents.MountAt(mounts, place); x != nil && m.recordedDevice(c, mounts, x) != "" {
		c.Debugf("%s already mounted on %s", x.Source, place)
		return m.checkMount(c, x)
	}
	var found []disk
	err = c.Await(ctx, deviceWait, func() (err error) {
		found, err = m.findDisks(ctx, c, agents.BadArguments)
		return err
	})
	if err != nil {
		return err
	}
	device, err := m.chooseDisk(c, found)
	if err != nil {
		return err
	}
	return m.mountDevice(ctx, c, device, place)
}

// mountDevice mounts a device on the configured mount point. place is that folder with its links resolved, as the
// mount table and the records have it.
func (m mounter) mountDevice(ctx context.Context, c *agents.Call, device, place string) error {
	point := path.Clean(c.Param("mountpoint"))
	// This comes before any access to the folder, which would hang if a dead file system is mounted there.
	state, err := m.findMount(c, device)
	if err != nil {
		return err
	}
	besideSibling, err := m.startsBesideSibling(c, device, place)
	switch {
	case err != nil:
		return err
	case state.here != nil:
		c.Debugf("%s already mounted on %s", device, point)
		m.recordMount(c, device, place)
		return m.checkMount(c, state.here)
	case state.elsewhere == "/" && m.kind == "fs":
		return agents.Fail(agents.BadArguments,
			"%s: device %s holds the root file system of this node; a service needs one of its own",
			c.Instance(), device)
	case state.elsewhere != "" && m.kind == "fs" && !besideSibling:
		// The service needs its files at the configured mount point. And even if this start fails, no other node may
		// mount the device until this node has released it.
		c.Warnf("Device %s is mounted on %s; stopping %s will unmount it there too", device, state.elsewhere,
			c.Instance())
		m.recordMount(c, device, place)
	}
	if state.occupied {
		return agents.Fail(agents.BadArguments, "Cannot mount %s on %s, the device or mount point is already in use!",
			device, point)
	}
	if err := makeMountPoint(c, device, point); err != nil {
		return err
	}
	// Only fs needs the device for itself. Several nodes may mount a clusterfs or a netfs at once.
	if state.elsewhere == "" && m.kind == "fs" {
		if err := m.ensureUnused(ctx, c, device, place); err != nil {
			return err
		}
		if err := fsck(ctx, c, device, c.Param("fstype")); err != nil {
			return err
		}
	}
	m.recordMount(c, device, place)
	if err := m.mountOn(ctx, c, device, point); err != nil {
		return err
	}
	m.correctRecord(c, device)
	if err := m.checkMounted(c, device); err != nil {
		return err
	}
	m.enableQuotas(ctx, c, point, c.Param("options"))
	return nil
}

// checkMounted reads the effect of mount(8) back. That also ends with 0 if it has fallen back to read-only, or has
// mounted nothing because of the option nofail. The application would then write to the node's own disk.
func (m mounter) checkMounted(c *agents.Call, device string) error {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return err
	}
	point := m.mountPoint(c, mounts)
	here := agents.MountAt(mounts, point)
	if here == nil {
		return agents.Fail(agents.Generic,
			"%s: mount reported success, but %s is not mounted on %s; check its options",
			c.Instance(), device, point)
	}
	return m.checkMount(c, here)
}

// makeMountPoint makes sure that the mount point is a directory.
func makeMountPoint(c *agents.Call, device, point string) error {
	info, err := c.Env.FS.Stat(point)
	switch {
	case errors.Is(err, iofs.ErrNotExist):
		c.Infof("creating mount point %s for device %s", point, device)
		if err := c.Env.FS.MkdirAll(point, 0o755); err != nil {
			return agents.Fail(agents.BadArguments, "%s: create mount point %s: %w", c.Instance(), point, err)
		}
	case err != nil:
		return fmt.Errorf("%s: check mount point %s: %w", c.Instance(), point, err)
	case !info.IsDir():
		return agents.Fail(agents.BadArguments, "%s: mount point %s exists but is not a directory", c.Instance(),
			point)
	}
	return nil
}

// runMount runs mount(8).
func (m mounter) runMount(ctx context.Context, c *agents.Call, device, point, options string) error {
	fstype := c.Param("fstype")
	if fstype == "cifs" {
		options = cmp.Or(options, "guest")
	} else if m.kind == "netfs" {
		fstype, options = cmp.Or(fstype, "nfs"), cmp.Or(options, "sync,soft,noac")
		// With bg, mount.nfs reports success and goes on trying, so it could mount after the stop; nfs(5).
		list := slices.DeleteFunc(strings.Split(options, ","), func(o string) bool { return o == "bg" })
		options = strings.Join(list, ",")
	}
	var args []string
	if fstype != "" {
		args = append(args, "-t", fstype)
	}
	shown, password := options, ""
	if fstype == "cifs" || fstype == "smb3" {
		shown, password = cutPassword(options)
	}
	if shown != "" {
		args = append(args, "-o", shown)
	}
	args = append(args, device, point)
	c.Infof("mounting %s on %s", device, point)
	c.Debugf("mount %s", strings.Join(args, " "))
	cmd := platform.Cmd{Limit: agents.ActionLimit, Path: "mount", Args: append([]string{"mount"}, args...)}
	if password != "" {
		cmd.Env = append(agents.BaseEnviron(), "PASSWD="+password)
	}
	o, err := c.Run(ctx, cmd)
	if err != nil {
		return err
	}
	if !o.OK() {
		return agents.Fail(agents.Generic, "'mount %s' failed, error=%d: %s", strings.Join(args, " "), o.ExitCode,
			o.LastLine())
	}
	return nil
}

// cutPassword takes the password out of the options for mount.cifs(8), which reads
// it from its environment as well: every user can read a command line.
func cutPassword(options string) (rest, password string) {
	list := strings.Split(options, ",")
	list = slices.DeleteFunc(list, func(o string) bool {
		name, value, _ := strings.Cut(o, "=")
		if !slices.Contains([]string{"password", "passwd", "pass"}, name) || value == "" {
			return false
		}
		password = value
		return true
	})
	return strings.Join(list, ","), password
}

// fsck checks a file system whose kind has no journal, or if it is asked for.
func fsck(ctx context.Context, c *agents.Call, device, fstype string) error {
	// Without fstype the kind is unknown, so it is checked too.
	journaled := !slices.Contains([]string{"ext2", "minix", "vfat", "msdos", ""}, fstype)
	wanted := !journaled || c.Bool("force_fsck")
	if fstype == "tmpfs" || !wanted {
		return nil
	}
	o, err := c.Exec(ctx, agents.ActionLimit, "fsck", "-p", device)
	var e *agents.Error
	switch {
	case errors.As(err, &e) && e.Code == agents.NotInstalled:
		c.Warnf("Skipping the check of %s: %v", device, err)
		return nil
	case err != nil:
		return err
	}
	log := "/var/log/cluster/" + path.Base(device) + ".fsck.log"
	// fsck(8): 0 no errors, 1 errors corrected.
	interrupted := o.TimedOut || o.Signal != 0
	if interrupted || o.ExitCode > 1 {
		// The start fails in any case, so errors of these two steps change nothing.
		_ = c.WriteText(log, o.Text+"\n", 0o600)
		_, _ = c.Exec(ctx, agents.QueryLimit, "blockdev", "--flushbufs", device)
		return agents.Fail(agents.Generic, "'fsck -p %s' failed, error=%d; check %s for errors", device, o.ExitCode,
			log)
	}
	_ = c.Env.FS.Remove(log) // It exists only if an earlier check has failed.
	return nil
}

// enableQuotas switches on the quotas that the mount options ask for. It never fails the start.
func (m mounter) enableQuotas(ctx context.Context, c *agents.Call, point, options string) {
	var files []string
	if agents.HasOption(options, "quota") || agents.HasOption(options, "usrquota") {
		files = append(files, "quota.user")
	}
	if agents.HasOption(options, "grpquota") {
		files = append(files, "quota.group")
	}
	if m.kind != "fs" || len(files) == 0 {
		return
	}
	for _, file := range files {
		f, err := c.Env.FS.OpenFile(point+"/"+file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err == nil {
			err = f.Close()
		}
		if err != nil && !errors.Is(err, iofs.ErrExist) {
			c.Warnf("create %s/%s: %v", point, file, err)
		}
	}
	for _, words := range [][]string{{"quotacheck", "-ugm", point}, {"quotaon", point}} {
		if err := c.ExecChecked(ctx, agents.ActionLimit, words[0], words[1:]...); err != nil {
			c.Warnf("quotas on %s: %v", point, err)
			return
		}
	}
}

// newUserFinder returns a finder for the processes that use a file system which is, or was, mounted on point. If all
// is set, it covers every mount of the device, and otherwise only those on point.
func (m mounter) newUserFinder(c *agents.Call, device, point string, all bool) userFinder {
	v := userFinder{Machine: m.Machine}
	v.matches = func(x *agents.Mount, foreign bool) bool {
		// A container may have the mount below a root folder of its own.
		belowOtherRoot := foreign && strings.HasSuffix(x.Point, point)
		placeFits := all || x.Point == point || belowOtherRoot
		return m.isOurMount(c, x, device, point) && placeFits
	}
	return v
}

// stop works without a valid configuration and without the device. It unmounts whatever the resource has mounted, and
// succeeds if that is nothing.
func (m mounter) stop(ctx context.Context, c *agents.Call) error {
	if m.skipsStop(c) {
		return nil
	}
	c.Warn(nfs.DetachClients(ctx, c))
	records, err := m.mountsToStop(ctx, c)
	if err != nil {
		return err
	}
	for _, n := range records {
		if err := m.release(ctx, c, n); err != nil {
			return err
		}
	}
	what := m.source(c)
	if c.Param(resource.AttrSubdir) != "" {
		what = c.Param("mountpoint")
	}
	c.Infof("%s is not mounted", what)
	return nil
}

// release unmounts a device, and proves that the kernel has let go of it. A directory of a split disk leaves that
// proof to the siblings that are still mounted.
func (m mounter) release(ctx context.Context, c *agents.Call, n mountRecord) error {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return err
	}
	// Only fs uses its device exclusively. For the other types, further mounts of the device do not belong to this
	// resource. Neither do those of a device that holds the root file system.
	last := !m.hasSibling(c, mounts, n)
	all := m.kind == "fs" && last && !m.mountedOn(c, mounts, n.device, "/")
	if err := m.unmountAll(ctx, c, m.newUserFinder(c, n.device, n.point, all), n.point); err != nil {
		return err
	}
	if last {
		err = m.ensureUnused(ctx, c, n.device, n.point)
	}
	if platform.Unknown(err) {
		return err
	}
	if err != nil {
		c.Errorf("%v", err)
		return m.failStop(ctx, c)
	}
	if err := c.Env.FS.Remove(n.file()); !agents.IsMissing(err) {
		c.Warn(err)
	}
	return nil
}

// skipsStop reports whether a stop leaves the file system alone, and logs why.
func (m mounter) skipsStop(c *agents.Call) bool {
	// Under rgmanager, a clusterfs is unmounted only with force_unmount. Pacemaker expects every stop to unmount.
	staysMounted := !c.Bool("force_unmount") && c.Dialect != agents.OCF
	switch {
	case m.kind == "clusterfs" && c.Others > 0:
		c.Debugf("Not unmounting %s - still in use by %d other service(s)", c.Instance(), c.Others)
	case m.kind == "clusterfs" && staysMounted:
		c.Debugf("Not unmounting %s: force_unmount is not set", c.Instance())
	case m.kind == "netfs" && c.Bool("no_unmount"):
		c.Debugf("Not unmounting %s: no_unmount is set", c.Instance())
	case !path.IsAbs(c.Param("mountpoint")):
		c.Warnf("%s has no mount point, so it was never started", c.Instance())
	default:
		return false
	}
	return true
}

// unmountAll unmounts every mount that v selects. With force_unmount it first removes all
// that needs them.
func (m mounter) unmountAll(ctx context.Context, c *agents.Call, v userFinder, point string) error {
	list, err := v.blockers(c)
	if err != nil || len(list) == 0 {
		return err
	}
	last := list[len(list)-1].mount // Each mount comes after what depends on it, so the list ends with a mount.
	m.prepareUnmount(ctx, c, last, point)
	if m.kind == "fs" && c.Bool("force_unmount") {
		// A file system that is frozen for a backup unmounts, but keeps its device.
		if o, err := c.Exec(ctx, syncLimit, "fsfreeze", "--unfreeze", last.Point); err == nil && o.OK() {
			c.Warnf("%s was frozen, and has been thawed", last.Point)
		}
	}
	logged := map[string]bool{}
	for try := 1; ; try++ {
		stuck, o, err := m.removeBlockers(ctx, c, v, logged)
		if err != nil || stuck == nil {
			return err
		}
		list, err = v.blockers(c)
		if err != nil || len(list) == 0 {
			return err
		}
		command := stuck.command[0] + " " + stuck.command[len(stuck.command)-1] // The log omits the options.
		c.Warnf("%s: %s", command, o.LastLine())
		if try == umountTries {
			logBlockers(c, list)
			v.withBlockers(list).logUsers(c, point)
			c.Errorf("'%s' failed, error=%d", command, o.ExitCode)
			return m.failStop(ctx, c)
		}
		if c.Bool("force_unmount") {
			m.killUsers(ctx, c, v.withBlockers(list), list[len(list)-1].mount, try)
			if x := stuck.mount; x != nil && strings.HasPrefix(x.Type, "nfs") {
				c.Warn(c.ExecChecked(ctx, umountLimit, "umount", "-f", agents.NoCanonicalize, x.Point))
			}
		}
		m.awaitUnmount(ctx, c, v, stuck.description, logged)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// blockerKey tells blockers apart. Mounts on top of each other have the same description, but different IDs.
type blockerKey struct {
	description string
	mountID     int
}

func (b blocker) key() blockerKey {
	if b.mount == nil {
		return blockerKey{description: b.description}
	}
	return blockerKey{b.description, b.mount.ID}
}

// removeBlockers tries once to remove each blocker; without force_unmount, only the resource's own mounts and those
// that cover them. It returns a blocker that has stayed, or nil, and the result of the last command.
//
// It adds the description of each blocker to logged, so that repeated calls announce a blocker only once.
func (m mounter) removeBlockers(
	ctx context.Context, c *agents.Call, v userFinder, logged map[string]bool,
) (stuck *blocker, o agents.Output, err error) {
	// A successful command proves nothing: a busy loop device stays, although losetup succeeds.
	tried := map[blockerKey]bool{}
	for {
		// One unmount can remove other mounts too, and uncover a mount that does not belong to this resource.
		list, err := v.blockers(c)
		if err != nil {
			return nil, o, err
		}
		list = slices.DeleteFunc(list, func(b blocker) bool { return !b.own && !c.Bool("force_unmount") })
		if len(list) == 0 {
			return nil, o, nil
		}
		i := slices.IndexFunc(list, func(b blocker) bool { return !tried[b.key()] })
		if i < 0 {
			return &list[len(list)-1], o, nil
		}
		next := &list[i]
		tried[next.key()] = true
		first := !logged[next.description]
		logged[next.description] = true
		o, err = next.remove(ctx, c, first)
		switch {
		case err != nil, !o.OK() && next.mount != nil: // A failed unmount ends this round.
			return next, o, err
		case !o.OK() && first: // For other blockers, the later unmount shows whether the failure matters.
			c.Warnf("%s: %s", next.command[0], o.LastLine())
		}
	}
}

// awaitUnmount pauses after the blocker named stuck did not go. It returns early once all
// are gone.
func (m mounter) awaitUnmount(
	ctx context.Context, c *agents.Call, v userFinder, stuck string, logged map[string]bool,
) {
	c.Poll(ctx, 50*time.Millisecond, umountPause, func() bool {
		list, err := v.blockers(c)
		if err != nil || len(list) == 0 {
			return true
		}
		if !c.Bool("force_unmount") || len(v.withBlockers(list).users(c)) > 0 {
			return false
		}
		// No user is left, but the unmount may still fail for a moment. An exiting process disappears from /proc just
		// before it closes its files, and a process that inspects the files of others holds them briefly.
		b, _, err := m.removeBlockers(ctx, c, v, logged)
		stillStuck := b != nil && b.description == stuck
		return err != nil || !stillStuck
	})
}

// ensureUnused makes sure that nobody on this node has the file system, though it is not
// mounted here: the mount may live on in the namespace of a container, or because
// it was unmounted while in use. Such a holder could write while another node does.
func (m mounter) ensureUnused(ctx context.Context, c *agents.Call, device, point string) error {
	if c.Param("fstype") == "tmpfs" {
		return nil
	}
	state, err := m.findMount(c, device)
	mounted := state.elsewhere != "" || state.here != nil
	switch {
	case err != nil:
		return err
	case state.elsewhere == "/", mounted && m.kind != "fs":
		return nil // the node's own disk, or another resource's mount of the same file system
	case state.elsewhere != "":
		return agents.Fail(agents.Generic, "%s: %s is mounted on %s as well; unmount it there", c.Instance(), device,
			state.elsewhere)
	}
	return m.awaitRelease(ctx, c, m.newHolderFinder(c, device, point), device, point)
}

// newHolderFinder returns a finder for the processes that keep a file system after its unmount. For a device, that
// includes the users of an overlay file system with a layer on it.
func (m mounter) newHolderFinder(c *agents.Call, device, point string) userFinder {
	hasDevice := m.kind != "netfs"
	v := m.newUserFinder(c, device, point, hasDevice)
	v.includeCopies = true
	if hasDevice {
		ours := v.matches
		v.matches = func(x *agents.Mount, foreign bool) bool {
			return ours(x, foreign) ||
				slices.ContainsFunc(layers(x), func(dir string) bool { return isUnder(point, dir) })
		}
	}
	return v
}

// awaitRelease waits until the kernel has let go of a device that is not mounted. With force_unmount, it kills the
// processes that v finds and removes the blockers. It fails if the device stays in use, or if the kernel cannot tell.
func (m mounter) awaitRelease(ctx context.Context, c *agents.Call, v userFinder, device, point string) error {
	// If the kernel cannot tell, checkInUse returns false with an error. That ends the wait, and is the result.
	var failure error
	free := func() bool {
		if m.kind == "netfs" {
			return len(v.users(c)) == 0
		}
		var busy bool
		busy, failure = checkInUse(m.Machine, c, device)
		return !busy
	}
	// The kernel may need a moment to release what was just unmounted, and signalled processes need longer to exit.
	wait := releasePause
	for try := 1; !c.Poll(ctx, 50*time.Millisecond, wait, free); try++ {
		// With these, v also finds who has the device open, or uses it after a lazy unmount.
		v.deviceNumber, v.deviceFile = deviceNumber(c, device), device
		if !c.Bool("force_unmount") || try == umountTries {
			return m.inUseError(c, v, device, point)
		}
		m.killUsers(ctx, c, v, nil, try)
		const announce = true
		for _, b := range v.leftoverBlockers(c, point) {
			if o, err := b.remove(ctx, c, announce); err == nil && !o.OK() {
				c.Debugf("%s", o.LastLine())
			}
		}
		wait = umountPause
	}
	return failure
}

// inUseError names all that keeps a device, and returns the error for it.
func (m mounter) inUseError(c *agents.Call, v userFinder, device, point string) error {
	logBlockers(c, v.leftoverBlockers(c, point))
	if v.logUsers(c, device) {
		advice := "stop that process, or set force_unmount"
		if c.Bool("force_unmount") {
			advice = "it cannot be killed, or the node needs it"
		}
		return agents.Fail(agents.Generic, "%s: %s is not mounted here, but a process on this node still uses it; %s",
			c.Instance(), device, advice)
	}
	why := "look for a loop device, an overlay or an NFS export with files on it, or a frozen file system"
	if above := devicesAbove(c, path.Base(device)); len(above) > 0 {
		why = "remove what is stacked on it: " + strings.Join(above, ", ")
	}
	return agents.Fail(agents.Generic,
		"%s: %s is not mounted here and no process uses it, but the kernel still does; %s",
		c.Instance(), device, why)
}

// prepareUnmount does what needs the file system to be mounted still.
func (m mounter) prepareUnmount(ctx context.Context, c *agents.Call, here *agents.Mount, point string) {
	if m.kind != "netfs" {
		nfs.ReleaseMount(ctx, c, m.Machine, here)
	}
	switch m.kind {
	case "fs":
		if o := c.Param("options"); strings.Contains(o, "quota") {
			if err := c.ExecChecked(ctx, agents.QueryLimit, "quotaoff", point); err != nil {
				c.Warnf("quotas on %s: %v", point, err)
			}
		}
	case "clusterfs":
		if err := c.ExecChecked(ctx, agents.QueryLimit, "blockdev", "--flushbufs", here.Source); err != nil {
			c.Debugf("%v", err)
		}
	case "netfs":
		if !c.Bool("self_fence") || here.Type == "cifs" {
			return
		}
		// statfs(2) always goes to the server. rpcinfo would also fail for a healthy one that has only version 4.
		o, err := c.Exec(ctx, agents.QueryLimit, "stat", "--file-system", "--", here.Point)
		if err != nil {
			c.Warnf("could not check the NFS server: %v", err)
		} else if o.TimedOut && ctx.Err() == nil {
			selfFence(ctx, m.Machine, c, "NFS server not responding - REBOOTING")
		}
	}
}

// killUsers signals the users of a mount: with SIGTERM in the first try, then with SIGKILL.
// here is nil if it is mounted elsewhere only.
func (m mounter) killUsers(ctx context.Context, c *agents.Call, v userFinder, here *agents.Mount, try int) {
	word, signal := "SIGTERM", agents.SIGTERM
	if try > 1 {
		word, signal = "SIGKILL", agents.SIGKILL
	}
	point := c.Param("mountpoint")
	if here != nil {
		point = here.Point
	}
	c.Warnf("Sending %s to processes on %s", word, point)
	for _, u := range v.users(c) {
		if u.PID == m.Parent || isSpared(c, u) { // The agent's caller survives, and so does what the node needs.
			continue
		}
		c.Warnf("%s to process %d (%s): %s %s", word, u.PID, u.Command, u.What, u.Path)
		if err := m.Kill(u.PID, signal); err != nil {
			c.Debugf("%s to process %d: %v", word, u.PID, err)
		}
	}
	if here != nil && c.Bool("nfsrestart") {
		nfs.RestartToFree(ctx, c, m.Machine, here)
	}
}

// failStop returns the error of a stop that did not work. With self_fence it reboots the node first.
func (m mounter) failStop(ctx context.Context, c *agents.Call) error {
	if c.Bool("self_fence") {
		selfFence(ctx, m.Machine, c, "umount failed - REBOOTING")
	}
	return agents.Quiet(agents.Generic)
}

// selfFence reboots this node immediately, because nothing else can release its resources.
func selfFence(ctx context.Context, m agents.Machine, c *agents.Call, why string) {
	c.Alertf("%s", why)
	// The node must reboot even if the sync fails.
	_, _ = c.Exec(ctx, syncLimit, "sync")
	if err := m.Reboot(); err != nil {
		c.Alertf("reboot: %v", err)
	}
}

func (m mounter) status(ctx context.Context, c *agents.Call) error {
	c.Debugf("Checking fs %q, level %d", c.Name, c.Depth)
	if err := m.validate(c); err != nil {
		return err
	}
	here, device, err := m.currentMount(ctx, c)
	if err != nil {
		return err
	}
	if err := m.checkMount(c, here); err != nil {
		return err
	}
	if c.Bool("quick_status") {
		return nil
	}
	return m.checkAccessInChild(ctx, c, here, device)
}

// checkAccessInChild runs checkAccess in a child process with a time limit, and turns its exit status into an error.
func (m mounter) checkAccessInChild(ctx context.Context, c *agents.Call, here *agents.Mount, device string) error {
	depth := c.Depth
	if here.ReadOnly {
		depth = min(depth, writeDepth-1) // checkWritable has seen that read-only is what the options ask for.
	}
	limit := accessLimit
	if c.Dialect == agents.OCF || c.Enforced > 0 { // The caller ends the action at a timeout of its own.
		limit = c.Budget(accessLimit)
	}
	o, err := c.Run(ctx, platform.Cmd{Path: agents.SelfProgram, Args: []string{m.kind + ".sh", accessAction},
		Limit: limit,
		Env: []string{"OCF_RESKEY_mountpoint=" + here.Point, "OCF_RESKEY_name=" + c.Name,
			"OCF_RESOURCE_INSTANCE=" + c.Instance(),
			"OCF_CHECK_LEVEL=" + strconv.Itoa(depth), agents.LogVariable + "=parent",
			// The child process requires this parameter, but does not use it.
			"OCF_RESKEY_device=" + device, "OCF_RESKEY_host=" + c.Param("host"),
			"OCF_RESKEY_export=" + c.Param("export")}})
	point := c.Param("mountpoint")
	why := strings.TrimPrefix(o.LastLine(), "<err> ")
	switch {
	case err != nil:
		return err
	case o.OK():
		return nil
	case o.ExitCode == noSpace:
		// A full disk is not a failure, because it would be just as full on another node.
		c.Warnf("%s: nothing can be written to %s: %s; the service stays where it is", c.Instance(), point, why)
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case o.TimedOut:
		return agents.Fail(agents.Generic, "%s: %s does not answer within %v: Mount point is not accessible!",
			c.Instance(), point, phrase.Duration(limit))
	case o.ExitCode == noDirectory:
		return agents.Fail(agents.Generic, "%s: %s is not a directory: %s", c.Instance(), point, why)
	case o.ExitCode == readFailed:
		return agents.Fail(agents.Generic, "%s: failed read test on [%s]: %s", c.Instance(), point, why)
	case o.ExitCode == writeFailed:
		c.Errorf("%s: failed write test on [%s]: %s", c.Instance(), point, why)
		return agents.Fail(agents.Generic, "%s: Mount point is not accessible!", c.Instance())
	}
	return agents.Fail(agents.Generic, "%s: list %s: %s: %s", c.Instance(), point, o.ExitText(), why)
}

// checkWritable fails for a mount that is read-only against the configuration: the kernel
// does that after an error of the device. A recent ext4 stays "rw" then, and shows another option.
func (m mounter) checkWritable(c *agents.Call, here *agents.Mount) error {
	for _, state := range []string{"emergency_ro", "shutdown"} {
		if agents.HasOption(here.Options, state) {
			return agents.Fail(agents.Generic, "%s: %s has the state %s; see the kernel log for errors of %s",
				c.Instance(), here.Point, state, here.Source)
		}
	}
	o := c.Param("options")
	wantsReadOnly := agents.HasOption(o, "ro") || agents.HasOption(o, "spectator")
	if !here.ReadOnly || wantsReadOnly {
		return nil
	}
	return agents.Fail(agents.Generic,
		"%s: %s is read-only, although its mount options do not say so; see the kernel log for errors of %s",
		c.Instance(), here.Point, here.Source)
}

// checkAccess is the action of the program that checkAccessInChild starts. It looks into the
// file system, as deep as the check level says, and may hang.
func (m mounter) checkAccess(_ context.Context, c *agents.Call) error {
	point := c.Param("mountpoint")
	info, err := c.Env.FS.Stat(point)
	if err != nil {
		return agents.Fail(noDirectory, "%w", err)
	}
	if !info.IsDir() {
		return agents.Fail(noDirectory, "%v", info.Mode().Type())
	}
	if m.isShutDown != nil && m.isShutDown(c.Env.FS.Path(point)) {
		return agents.Fail(readFailed, "the file system is shut down; see the kernel log")
	}
	if c.Depth < readDepth {
		return nil
	}
	if _, err := c.Env.FS.ReadDir(point); err != nil {
		return agents.Fail(readFailed, "%w", err)
	}
	if c.Depth < writeDepth {
		return nil
	}
	host, err := c.Env.Hostname()
	if err != nil {
		return agents.Fail(writeFailed, "find the host name: %w", err)
	}
	var f platform.File
	var file string
	for i := range writableTries {
		// O_EXCL: neither somebody else's file nor a link to one.
		file = fmt.Sprintf("%s/%s%s.%d.%d", strings.TrimSuffix(point, "/"), writablePrefix, host, m.PID, i)
		f, err = c.Env.FS.OpenFile(file, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if !errors.Is(err, iofs.ErrExist) {
			break
		}
	}
	if platform.Full(err) {
		return agents.Fail(noSpace, "%w", err)
	}
	if err != nil {
		return agents.Fail(writeFailed, "%w", err)
	}
	_, err = io.WriteString(f, host+"\n")
	code := noSpace // It stays only if all errors say that the disk is full.
	faults := []error{err, f.Sync(), f.Close(), c.Env.FS.Remove(file)}
	for _, err := range faults {
		if err != nil && !platform.Full(err) {
			code = writeFailed
		}
	}
	if err := errors.Join(faults...); err != nil {
		return agents.Fail(code, "%w", err)
	}
	return nil
}

// parallel reports whether the file system may start and stop at the same time as its siblings. That requires that it
// can depend on them only through its mount point, as cluster.conf states it.
func (m mounter) parallel(c *agents.Call) bool {
	options := c.Param("options")
	switch {
	case c.Bool("nfslock"), c.Bool("nfsrestart"):
		return false // these act on the node's NFS server
	case c.Param("fstype") == "btrfs", strings.Contains(options, "subvol"):
		return false // subvolumes share a device
	case c.Param(resource.AttrSubdir) != "":
		return false // so do the directories of a split disk
	case strings.Contains(options, "/"), strings.Contains(options, "bind"):
		return false // may name a file on another file system
	}
	mounts, err := agents.Mounts(c)
	// A symbolic link may lead into another file system of the service.
	return err == nil && m.mountPoint(c, mounts) == path.Clean(c.Param("mountpoint"))
}
