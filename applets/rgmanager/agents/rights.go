// This file keeps root away from the paths that a server's user controls. That user can put a link anywhere in its
// folders, and so lead root to any file.

package agents

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"strings"
	"syscall"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
)

// RootsAlone reports whether only root can change where an absolute name leads: every folder on the way belongs to
// root, and nobody else may write in it. The file at the end may be anybody's, or missing. Since only root can change
// the answer, it still holds when the caller acts on it.
func RootsAlone(files platform.FS, name string) bool {
	if strings.HasPrefix(name, "/proc/") || strings.HasPrefix(name, "/sys/") {
		return true // The kernel makes these names, and root must see all processes to prove a stop.
	}
	// done is the part of the name that has been checked and resolved, and rest is what remains.
	done, rest := "/", name
	// The way to haobox's own folders is trusted without a check, because some systems let a group write in /var/log.
	for _, own := range []string{RunRoot, ConfRoot, logRoot} {
		if below, found := strings.CutPrefix(name, own+"/"); found {
			done, rest = own, below
		}
	}
	for links := 0; rest != ""; {
		var elem string
		elem, rest, _ = strings.Cut(rest, "/")
		next := path.Join(done, elem)
		if next == done {
			continue
		}
		if !onlyRootCanReplace(files, done, next) {
			return false
		}
		target, err := files.Readlink(next)
		if err != nil { // no link, or not there
			done = next
			continue
		}
		links++
		if links > maxSymlinks {
			return false
		}
		if path.IsAbs(target) {
			done = "/"
		}
		rest = target + "/" + rest
	}
	return true
}

// onlyRootCanReplace reports whether only root can make or replace the entry name of the folder dir.
func onlyRootCanReplace(files platform.FS, dir, name string) bool {
	const othersWrite = 0o022 // An ACL shows in the bits of the group.
	folder, err := files.Stat(dir)
	if err != nil {
		return IsMissing(err) // The caller has checked the folder above, so only root can make a missing one.
	}
	if !belongsToRoot(folder) {
		return false
	}
	if folder.Mode()&othersWrite == 0 {
		return true
	}
	if folder.Mode()&fs.ModeSticky == 0 {
		return false
	}
	// In a sticky folder such as /tmp, only its owner can replace an entry.
	entry, err := files.Lstat(name)
	return err == nil && belongsToRoot(entry)
}

// belongsToRoot reports whether a file belongs to root. If this process is not root, it has no privileges to protect,
// and its own user counts as root.
func belongsToRoot(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	return st.Uid == 0 || int(st.Uid) == os.Getuid()
}

// Confine returns a file system that uses root's rights only for the names that RootsAlone accepts. It does the rest
// in asUser, with the rights of a server's user. Stat, Lstat and Readlink stay root's, so that the user cannot hide
// its processes from a stop. The result of OpenRoot has root's rights again: only read through it.
//
// A name that was read from a link or a file of the user may pass RootsAlone, although the user has chosen it.
// For such a name, the caller must use AsServerUser itself.
func Confine(files platform.FS, asUser func(func() error) error) platform.FS {
	return confinedFS{files, asUser}
}

type confinedFS struct {
	platform.FS
	asUser func(func() error) error
}

// do calls f as root if RootsAlone accepts all names, and otherwise as the user.
func (c confinedFS) do(f func() error, names ...string) error {
	for _, name := range names {
		if !RootsAlone(c.FS, name) {
			return c.asUser(f)
		}
	}
	return f()
}

// confined is do for a call with a result.
func confined[T any](c confinedFS, name string, f func(string) (T, error)) (result T, err error) {
	err = c.do(func() error { result, err = f(name); return err }, name)
	return result, err
}

func (c confinedFS) Open(name string) (platform.File, error) { return confined(c, name, c.FS.Open) }
func (c confinedFS) ReadFile(name string) ([]byte, error)    { return confined(c, name, c.FS.ReadFile) }
func (c confinedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return confined(c, name, c.FS.ReadDir)
}
func (c confinedFS) OpenRoot(name string) (*os.Root, error) { return confined(c, name, c.FS.OpenRoot) }

func (c confinedFS) OpenFile(name string, flag int, perm fs.FileMode) (platform.File, error) {
	return confined(c, name, func(string) (platform.File, error) { return c.FS.OpenFile(name, flag, perm) })
}

func (c confinedFS) WriteFile(name string, data []byte, perm fs.FileMode) error {
	return c.do(func() error { return c.FS.WriteFile(name, data, perm) }, name)
}

func (c confinedFS) Symlink(target, name string) error {
	return c.do(func() error { return c.FS.Symlink(target, name) }, name)
}

func (c confinedFS) MkdirAll(name string, perm fs.FileMode) error {
	return c.do(func() error { return c.FS.MkdirAll(name, perm) }, name)
}

func (c confinedFS) Rename(from, to string) error {
	return c.do(func() error { return c.FS.Rename(from, to) }, from, to)
}

func (c confinedFS) Remove(name string) error {
	return c.do(func() error { return c.FS.Remove(name) }, name)
}

// AsServerUser calls f with the rights of the server's user if ConfineTo has confined the call, and otherwise with
// those of this process.
func AsServerUser(c *Call, f func() error) error {
	if files, ok := c.Env.FS.(confinedFS); ok {
		return files.asUser(f)
	}
	return f()
}

// ConfineTo makes the actions Validate, Start, Stop and Status of an agent use Confine, with the user that a parameter
// names. The agent must have all four. ConfineTo changes it in place, and returns it.
func ConfineTo(m Machine, param string, a *Agent) *Agent {
	if !m.IsRoot {
		return a
	}
	for _, action := range []*Action{&a.Validate, &a.Start, &a.Stop, &a.Status} {
		*action = confineAction(m, param, *action)
	}
	return a
}

// confineAction is ConfineTo for one action.
func confineAction(m Machine, param string, do Action) Action {
	return func(ctx context.Context, c *Call) error {
		u, err := c.User(ctx, c.Param(param))
		if errors.Is(err, nss.ErrNotFound) { // A user that does not exist controls no path, and a start refuses it.
			return do(ctx, c)
		}
		if err != nil {
			return err
		}
		rights, err := c.RightsOf(ctx, u)
		if err != nil {
			return err
		}
		// Only this action is confined, so it gets a copy of the call. The agents of servers set nothing in Report, so
		// nothing is copied back.
		own := *c
		own.Env.FS = Confine(c.Env.FS, func(f func() error) error { return m.AsUser(rights, f) })
		return do(ctx, &own)
	}
}
