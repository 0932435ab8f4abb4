// This file finds the blockers of a file system: everything but processes that keeps the kernel from releasing it.
// These are its own mounts, the mounts below them, and the overlays, loop devices, swap files and NFS exports that use
// its files. Each blocker comes with the command that removes it.
//
// A userFinder stands for one file system: it selects the mounts of that, and finds the processes that use it. A
// "copy" of a mount is its counterpart in another mount namespace, such as that of a container.

package storage

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// blocker is something that has to go before the kernel lets go of a file system.
type blocker struct {
	// description names it in the log.
	description string
	// command removes it.
	command []string
	// mount is the mount that the command is about, or nil.
	mount *agents.Mount
	// own says that the mount is the resource's, or covers that. A stop removes it even without force_unmount.
	own bool
	// users finds the processes that keep an overlay or a loop device busy, which may have no file open below the
	// mount point. It is nil for other blockers.
	users *userFinder
}

// backedLoop is a loop device with the file behind it.
type backedLoop struct{ device, file string }

// blockerScan collects blockers in the order in which they can be removed.
type blockerScan struct {
	agents.Machine
	table []agents.Mount
	// swaps lists the swap files and devices.
	swaps []string
	loops []backedLoop
	// exports lists the folders that the NFS server exports.
	exports []string
	// seen has the entries of table that addMount has begun to add.
	seen  map[*agents.Mount]bool
	found []blocker
}

// newBlockerScan reads the kernel's tables. The error is that of the mount table. The scan is usable even then, but
// has no mounts. The other tables are missing on a machine that does not use their feature.
func newBlockerScan(m agents.Machine, c *agents.Call) (*blockerScan, error) {
	table, err := agents.Mounts(c)
	s := &blockerScan{Machine: m, table: table, seen: map[*agents.Mount]bool{}}
	for line := range strings.Lines(c.ReadText("/proc/swaps")) {
		if f := strings.Fields(line); len(f) > 0 && path.IsAbs(f[0]) {
			s.swaps = append(s.swaps, platform.UnescapePath(f[0]))
		}
	}
	for line := range strings.Lines(c.ReadText("/var/lib/nfs/etab")) { // "PATH<tab>CLIENT(OPTIONS)"
		dir, _, _ := strings.Cut(line, "\t")
		s.exports = append(s.exports, platform.UnescapePath(dir))
	}
	for _, name := range c.ListFolder(sysBlock) {
		if !strings.HasPrefix(name, "loop") {
			continue
		}
		if file := c.ReadText(sysBlock + name + "/loop/backing_file"); file != "" {
			s.loops = append(s.loops, backedLoop{"/dev/" + name, strings.TrimSuffix(file, "\n")})
		}
	}
	return s, err
}

// blockers lists the mounts that v selects, the latest first. Each comes after the blockers that depend on it.
func (v userFinder) blockers(c *agents.Call) ([]blocker, error) {
	s, err := newBlockerScan(v.Machine, c)
	for i := range slices.Backward(s.table) {
		if x := &s.table[i]; v.matchesHere(x) {
			s.addMount(x, "the mount on "+x.Point, nil)
		}
	}
	// A mount is the resource's own if v selects it, or if it lies on top of such a mount, at the same place. Only
	// addMount makes blockers with "umount" here, and they all have a mount.
	for i, b := range s.found {
		s.found[i].own = b.command[0] == "umount" && slices.ContainsFunc(s.table, func(x agents.Mount) bool {
			selfOrParent := x.ID == b.mount.ID || x.ID == b.mount.Parent
			return selfOrParent && x.Point == b.mount.Point && v.matchesHere(&x)
		})
	}
	return s.found, err
}

// addMount adds the blockers that depend on a mount, and then the mount itself.
func (s *blockerScan) addMount(x *agents.Mount, what string, users *userFinder) {
	if s.seen[x] {
		return
	}
	s.seen[x] = true
	if x.Point != "/" { // Everything on the node depends on the root, and must not be removed.
		s.addMountsBelow(x)
		s.addFilesOn(x)
	}
	command := []string{"umount", agents.NoCanonicalize, x.Point}
	s.found = append(s.found, blocker{description: what, command: command, mount: x, users: users})
}

func (s *blockerScan) addMountsBelow(x *agents.Mount) {
	// An unmount below a shared mount propagates to the peers of that mount (mount_namespaces(7)). Suppose that a
	// chroot on the file system has "mount --rbind /dev". Unmounting its dev/pts would also unmount /dev/pts of the
	// node. So a shared mount that lies on another blocker is made a slave first.
	shared := x.Peers != "" &&
		slices.ContainsFunc(s.table, func(o agents.Mount) bool { return o.Peers == x.Peers && o.ID != x.ID })
	parent := slices.IndexFunc(s.table, func(o agents.Mount) bool { return o.ID == x.Parent })
	shared = shared && parent >= 0 && s.seen[&s.table[parent]]
	for i := range slices.Backward(s.table) {
		child := &s.table[i]
		if child.Parent != x.ID || child == x {
			continue
		}
		if shared && child.Point != x.Point {
			command := []string{"mount", agents.NoCanonicalize, "--make-slave", x.Point}
			s.found = append(s.found,
				blocker{description: "the shared mount on " + x.Point, command: command, mount: x})
			shared = false // Once is enough.
		}
		s.addMount(child, fmt.Sprintf("the mount of %s on %s", child.Source, child.Point), nil)
	}
}

// addFilesOn adds the overlays, swap files, loop devices and NFS exports that use files on a mount.
func (s *blockerScan) addFilesOn(x *agents.Mount) {
	on := func(file string) bool { return mountContaining(s.table, file) == x }
	s.addOverlays(on)
	s.addSwaps(on)
	for _, loop := range s.loops {
		if on(loop.file) {
			s.addLoop(loop.device, loop.file)
		}
	}
	// The export stays, for when the file system comes back. Only the kernel's cache of it goes.
	if i := slices.IndexFunc(s.exports, on); i >= 0 {
		s.found = append(s.found,
			blocker{description: "the NFS export of " + s.exports[i], command: []string{"exportfs", "-f"}})
	}
}

// addOverlays adds the overlay file systems with a layer in a folder that on selects.
func (s *blockerScan) addOverlays(on func(folder string) bool) {
	for i := range slices.Backward(s.table) {
		x := &s.table[i]
		if slices.ContainsFunc(layers(x), on) {
			ours := func(o *agents.Mount, _ bool) bool { return o.Device == x.Device }
			s.addMount(x, "the overlay on "+x.Point, &userFinder{Machine: s.Machine, matches: ours})
		}
	}
}

func (s *blockerScan) addSwaps(on func(file string) bool) {
	for _, file := range s.swaps {
		if on(file) {
			s.found = append(s.found,
				blocker{description: "the swap space " + file, command: []string{"swapoff", file}})
		}
	}
}

// addLoop adds a loop device, after what uses it or its partitions.
func (s *blockerScan) addLoop(device, file string) {
	part := func(name string) bool { return name == device || strings.HasPrefix(name, device+"p") }
	// Copies of a mount in other namespaces count only if the device is no longer mounted in this one.
	users := &userFinder{
		Machine: s.Machine, includeCopies: true, deviceFile: device,
		matches: func(o *agents.Mount, _ bool) bool { return part(o.Source) },
	}
	for i := range slices.Backward(s.table) {
		if x := &s.table[i]; part(x.Source) {
			users.includeCopies = false
			s.addMount(x, fmt.Sprintf("the mount of %s on %s", file, x.Point), nil)
		}
	}
	s.addSwaps(part)
	command := []string{"losetup", "-d", device}
	s.found = append(s.found,
		blocker{description: "the loop device " + device + " of " + file, command: command, users: users})
}

// mountContaining returns the mount that a file is on, by its path alone, or nil.
func mountContaining(mounts []agents.Mount, file string) *agents.Mount {
	for ; path.IsAbs(file); file = path.Dir(file) {
		if x := agents.MountAt(mounts, file); x != nil || file == "/" {
			return x
		}
	}
	return nil
}

// layers lists the folders of an overlay file system. They are in the options lowerdir, upperdir, workdir, lowerdir+
// and datadir+: see mount(8).
func layers(x *agents.Mount) (out []string) {
	if x.Type != "overlay" {
		return nil
	}
	for option := range strings.SplitSeq(x.Options, ",") {
		if key, value, _ := strings.Cut(option, "="); strings.HasSuffix(strings.TrimSuffix(key, "+"), "dir") {
			out = append(out, strings.Split(platform.UnescapePath(value), ":")...)
		}
	}
	return slices.DeleteFunc(out, func(dir string) bool { return !path.IsAbs(dir) })
}

// isUnder reports whether a file is the folder, or in it at any depth.
func isUnder(folder, file string) bool {
	return file == folder || strings.HasPrefix(file, strings.TrimSuffix(folder, "/")+"/")
}

// leftoverBlockers lists what may keep a device that is no longer mounted on a place: overlays,
// which do not block an unmount, and mount namespaces that no signal can end.
func (v userFinder) leftoverBlockers(c *agents.Call, point string) []blocker {
	s, _ := newBlockerScan(v.Machine, c) // Without a mount table, there are only fewer blockers to list.
	s.addOverlays(func(dir string) bool { return isUnder(point, dir) })
	unmount := func(namespace string, words ...string) []string {
		return append([]string{"umount", "--internal-only", agents.NoCanonicalize, "--namespace", namespace}, words...)
	}
	for _, u := range v.users(c) {
		// A process that only has a copy of the mount, and that force_unmount must not kill, loses that copy instead.
		if u.What == copyOnly && isSpared(c, u) {
			s.found = append(s.found,
				blocker{description: fmt.Sprintf("the mount in the namespace of process %d (%s)", u.PID, u.Command),
					command: unmount(agents.ProcFile(u.PID, "ns/mnt"), "--lazy", u.Path)})
		}
	}
	for _, x := range s.table {
		// This is a mount namespace that is bound to a file, so it lives on without any process.
		if x.Type == "nsfs" && strings.HasPrefix(x.Root, "mnt:") {
			s.found = append(s.found, blocker{description: "any such mount in the namespace " + x.Point,
				command: unmount(x.Point, "--all-targets", v.deviceFile)})
		}
	}
	return s.found
}

// withBlockers returns a finder that also finds the processes that keep the blockers.
func (v userFinder) withBlockers(list []blocker) userFinder {
	for _, b := range list {
		if b.users != nil {
			v.stacked = append(v.stacked, *b.users)
		}
	}
	return v
}

// remove runs the command that removes a blocker. log says whether to announce it.
//
// If the command for a blocker other than an own mount cannot be run, that is returned as a failed command and not as
// an error. The stop then goes on, and the unmount shows whether the blocker mattered.
func (b blocker) remove(ctx context.Context, c *agents.Call, log bool) (agents.Output, error) {
	switch {
	case log && b.own:
		c.Infof("unmounting %s", b.mount.Point)
	case log:
		c.Warnf("Freeing %s from %s: %s", c.Param("mountpoint"), b.description, strings.Join(b.command, " "))
	}
	o, err := c.Exec(ctx, umountLimit, b.command[0], b.command[1:]...)
	// An Unknown error, such as a timeout or a lack of memory, does not show that the command cannot be run.
	cannotRun := err != nil && !platform.Unknown(err)
	if cannotRun && !b.own {
		return agents.Output{Result: platform.Result{ExitCode: agents.NotInstalled}, Text: err.Error()}, nil
	}
	return o, err
}

// logBlockers logs the blockers that are not the resource's own mounts.
func logBlockers(c *agents.Call, list []blocker) {
	for _, b := range list {
		if !b.own {
			c.Errorf("%s is kept busy by %s; to free it: %s",
				c.Param("mountpoint"), b.description, strings.Join(b.command, " "))
		}
	}
}
