package agents

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

// This file finds what keeps a file system on this node, other than processes.

// blocker is something that has to go before the kernel lets go of a file system.
type blocker struct {
	// what names it in the log, and free is the command that removes it.
	what string
	free []string
	// mount is the mount that the command is about, or nil. own says that it is the resource's, or covers
	// that: a stop removes it even without force_unmount.
	mount *Mount
	own   bool
	// users finds the processes that keep it, if they need not have a file below the
	// mount point open.
	users *viewer
}

// survey collects blockers in the order in which they can be removed.
type survey struct {
	Machine
	table []Mount
	// swaps lists the swap files and devices, and loops the file of each loop device.
	swaps []string
	loops [][2]string
	// exports lists the folders that the NFS server exports.
	exports []string
	seen    map[*Mount]bool
	found   []blocker
}

func (m Machine) survey(c *Call) (*survey, error) {
	table, err := Mounts(c)
	s := &survey{Machine: m, table: table, seen: map[*Mount]bool{}}
	for line := range strings.Lines(c.read("/proc/swaps")) {
		if f := strings.Fields(line); len(f) > 0 && path.IsAbs(f[0]) {
			s.swaps = append(s.swaps, platform.UnescapePath(f[0]))
		}
	}
	for line := range strings.Lines(c.read("/var/lib/nfs/etab")) { // "PATH<tab>CLIENT(OPTIONS)"
		dir, _, _ := strings.Cut(line, "\t")
		s.exports = append(s.exports, platform.UnescapePath(dir))
	}
	for _, name := range c.names(sysBlock) {
		if !strings.HasPrefix(name, "loop") {
			continue
		}
		if file := c.read(sysBlock + name + "/loop/backing_file"); file != "" {
			s.loops = append(s.loops, [2]string{"/dev/" + name, strings.TrimSuffix(file, "\n")})
		}
	}
	return s, err
}

// blockers lists the mounts that v selects, the latest first, each after all that needs it.
func (v viewer) blockers(c *Call) ([]blocker, error) {
	s, err := v.survey(c)
	for i := range slices.Backward(s.table) {
		if x := &s.table[i]; v.ours(x, false) {
			s.mount(x, "the mount on "+x.Point, nil)
		}
	}
	for i, b := range s.found {
		s.found[i].own = b.free[0] == "umount" && slices.ContainsFunc(s.table, func(x Mount) bool {
			return (x.ID == b.mount.ID || x.ID == b.mount.Parent) && x.Point == b.mount.Point && v.ours(&x, false)
		})
	}
	return s.found, err
}

// mount adds a mount, after all that needs it.
func (s *survey) mount(x *Mount, what string, users *viewer) {
	if s.seen[x] {
		return
	}
	s.seen[x] = true
	if x.Point != "/" { // all of the node needs that
		s.mountsBelow(x)
		s.filesOn(x)
	}
	s.found = append(s.found, blocker{what: what, free: []string{"umount", noLook, x.Point}, mount: x, users: users})
}

func (s *survey) mountsBelow(x *Mount) {
	// An unmount below a shared mount happens below its peers, too. In a chroot with
	// "mount --rbind /dev", it would take /dev/pts from the node.
	shared := x.Peers != "" &&
		slices.ContainsFunc(s.table, func(o Mount) bool { return o.Peers == x.Peers && o.ID != x.ID })
	parent := slices.IndexFunc(s.table, func(o Mount) bool { return o.ID == x.Parent })
	shared = shared && parent >= 0 && s.seen[&s.table[parent]]
	for i := range slices.Backward(s.table) {
		child := &s.table[i]
		if child.Parent != x.ID || child == x {
			continue
		}
		if shared && child.Point != x.Point {
			free := []string{"mount", noLook, "--make-slave", x.Point}
			s.found = append(s.found, blocker{what: "the shared mount on " + x.Point, free: free, mount: x})
			shared = false
		}
		s.mount(child, fmt.Sprintf("the mount of %s on %s", child.Source, child.Point), nil)
	}
}

// filesOn adds what the kernel has made of files on a mount.
func (s *survey) filesOn(x *Mount) {
	on := func(file string) bool { return containing(s.table, file) == x }
	s.overlays(on)
	s.swap(on)
	for _, loop := range s.loops {
		if on(loop[1]) {
			s.loop(loop[0], loop[1])
		}
	}
	// The export stays, for when the file system comes back. Only the kernel's cache of it goes.
	if i := slices.IndexFunc(s.exports, on); i >= 0 {
		s.found = append(s.found, blocker{what: "the NFS export of " + s.exports[i], free: []string{"exportfs", "-f"}})
	}
}

// overlays adds the overlay file systems with a layer in a folder that on selects.
func (s *survey) overlays(on func(folder string) bool) {
	for i := range slices.Backward(s.table) {
		x := &s.table[i]
		if slices.ContainsFunc(x.layers(), on) {
			ours := func(o *Mount, _ bool) bool { return o.Device == x.Device }
			s.mount(x, "the overlay on "+x.Point, &viewer{Machine: s.Machine, ours: ours})
		}
	}
}

func (s *survey) swap(on func(file string) bool) {
	for _, file := range s.swaps {
		if on(file) {
			s.found = append(s.found, blocker{what: "the swap space " + file, free: []string{"swapoff", file}})
		}
	}
}

// loop adds a loop device, after what uses it or its partitions.
func (s *survey) loop(device, file string) {
	part := func(name string) bool { return name == device || strings.HasPrefix(name, device+"p") }
	// Copies of a mount in other namespaces count only if they have outlived it.
	users := &viewer{Machine: s.Machine, copies: true, node: device, ours: func(o *Mount, _ bool) bool {
		return part(o.Source)
	}}
	for i := range slices.Backward(s.table) {
		if x := &s.table[i]; part(x.Source) {
			users.copies = false
			s.mount(x, fmt.Sprintf("the mount of %s on %s", file, x.Point), nil)
		}
	}
	s.swap(part)
	free := []string{"losetup", "-d", device}
	s.found = append(s.found, blocker{what: "the loop device " + device + " of " + file, free: free, users: users})
}

// containing returns the mount that a file is on, by its path alone, or nil.
func containing(mounts []Mount, file string) *Mount {
	for ; path.IsAbs(file); file = path.Dir(file) {
		if x := at(mounts, file); x != nil || file == "/" {
			return x
		}
	}
	return nil
}

// layers lists the folders of an overlay file system, mount(8).
func (x *Mount) layers() (out []string) {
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

// under reports whether a file is the folder, or in it at any depth.
func under(folder, file string) bool {
	return file == folder || strings.HasPrefix(file, strings.TrimSuffix(folder, "/")+"/")
}

// remains lists what may keep a device that is no longer mounted on a place: overlays,
// which do not block an unmount, and mount namespaces that no signal can end.
func (v viewer) remains(c *Call, point string) []blocker {
	s, _ := v.survey(c) // without a table there is nothing to list
	s.overlays(func(dir string) bool { return under(point, dir) })
	unmount := func(namespace string, words ...string) []string {
		return append([]string{"umount", "--internal-only", noLook, "--namespace", namespace}, words...)
	}
	for _, u := range v.users(c) {
		if u.What == copyOnly && c.spared(u) {
			s.found = append(s.found,
				blocker{what: fmt.Sprintf("the copy of the mount that process %d (%s) has", u.PID, u.Command),
					free: unmount(procFile(u.PID, "ns/mnt"), "--lazy", u.Path)})
		}
	}
	for _, x := range s.table {
		if x.Type == "nsfs" && strings.HasPrefix(x.Root, "mnt:") {
			s.found = append(s.found, blocker{what: "any copy of the mount in the namespace " + x.Point,
				free: unmount(x.Point, "--all-targets", v.node)})
		}
	}
	return s.found
}

// with returns a viewer that also finds the processes that keep the blockers.
func (v viewer) with(list []blocker) viewer {
	v.more = nil
	for _, b := range list {
		if b.users != nil {
			v.more = append(v.more, *b.users)
		}
	}
	return v
}

// remove runs the command that removes a blocker. log says whether to announce it.
func (b blocker) remove(ctx context.Context, c *Call, log bool) (Output, error) {
	switch {
	case log && b.own:
		c.Infof("unmounting %s", b.mount.Point)
	case log:
		c.Warnf("Freeing %s from %s: %s", c.Param("mountpoint"), b.what, strings.Join(b.free, " "))
	}
	o, err := c.Exec(ctx, umountLimit, b.free[0], b.free[1:]...)
	if err != nil && !b.own && !platform.Unknown(err) {
		return Output{Result: platform.Result{ExitCode: NotInstalled}, Text: err.Error()}, nil
	}
	return o, err
}

// nameBlockers logs the blockers that are not the resource's own mounts.
func nameBlockers(c *Call, list []blocker) {
	for _, b := range list {
		if !b.own {
			c.Errorf("%s is kept busy by %s; to free it: %s", c.Param("mountpoint"), b.what, strings.Join(b.free, " "))
		}
	}
}
