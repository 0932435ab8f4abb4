package agents

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// Mount is a line of /proc/self/mountinfo, proc(5).
type Mount struct {
	ID, Parent int
	// Device is "major:minor".
	Device string
	// Point is where it is mounted, Source what is mounted.
	Point, Source, Type string
	// ReadOnly is the mount's own or the file system's option.
	ReadOnly bool
	// Root is the folder of the file system that is seen at Point.
	Root string
	// Options are those of the file system, with the kernel's escapes.
	Options string
	// Peers is the same for all mounts that pass mounts and unmounts on to each other, or
	// "", mount_namespaces(7).
	Peers string
}

// MountTable is the mount table of this process.
const MountTable = "/proc/self/mountinfo"

// Mounts reads the mount table of this process.
func Mounts(c *Call) ([]Mount, error) { return ReadMounts(c, MountTable) }

// ReadMounts reads a mount table, such as that of another process.
func ReadMounts(c *Call, file string) ([]Mount, error) {
	text, err := c.Env.FS.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	mounts, err := parseMounts(text)
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	return mounts, nil
}

// HasOption reports whether a comma-separated list of mount options contains an option.
func HasOption(list, option string) bool {
	return slices.Contains(strings.Split(list, ","), option)
}

// MountAt returns the mount that is seen at a place, the last one there, or nil.
func MountAt(mounts []Mount, point string) *Mount {
	for i := range slices.Backward(mounts) {
		if mounts[i].Point == point {
			return &mounts[i]
		}
	}
	return nil
}

// RealPath resolves the symlinks in a name. It returns the name unchanged if that fails. Env.FS may have its root in a
// folder of the real file system, and both the name and the result are relative to that root.
func (c *Call) RealPath(name string) string {
	p, err := filepath.EvalSymlinks(c.Env.FS.Path(name))
	if err != nil {
		return name
	}
	if root := c.Env.FS.Path("/"); root != "/" {
		p = "/" + strings.TrimPrefix(strings.TrimPrefix(p, root), "/")
	}
	return p
}

// maxSymlinks is how many symlinks are followed on the way to a mount point: as
// many as the kernel follows, path_resolution(7).
const maxSymlinks = 40

// ResolveMountPoint resolves the symlinks in a mount point, as RealPath does. It never touches a path that is mounted:
// that cannot be a link, and accessing it may hang.
func (c *Call) ResolveMountPoint(name string, mounts []Mount) string {
	root := strings.TrimSuffix(c.Env.FS.Path("/"), "/")
	done, links := "/", 0 // done is the part that has been resolved, and rest is what remains.
	for rest := path.Clean(name); rest != ""; {
		var elem string
		elem, rest, _ = strings.Cut(rest, "/")
		if elem == "" || elem == "." {
			continue
		}
		next := path.Join(done, elem) // ".." is the folder above, because done has no links
		if elem == ".." || MountAt(mounts, next) != nil {
			done = next
			continue
		}
		target, err := c.Env.FS.Readlink(next)
		if err != nil { // no symlink, or not there
			done = next
			continue
		}
		links++
		if links > maxSymlinks {
			return name
		}
		if path.IsAbs(target) {
			done = "/"
			// A link may name its target by the real path, which begins with the root of Env.FS.
			if below, ok := strings.CutPrefix(target, root+"/"); ok {
				target = below
			}
		}
		rest = target + "/" + rest
	}
	return done
}

// NoCanonicalize is the option that makes umount(8) use the mount point as given. Without it, umount first accesses
// the mounted file system, and hangs if that does not respond.
const NoCanonicalize = "-c"
