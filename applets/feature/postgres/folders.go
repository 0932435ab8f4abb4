// This file creates and moves the folders of a PostgreSQL instance. The agent runs as root, and the server's user
// could redirect it with a symbolic link. So d.call.Env.FS is confined (agents.Confine): it acts as root only on paths
// that nobody but root can change (agents.RootsAlone), and as the server's user on all others. Code that bypasses that
// file system, or uses a name that this user has chosen, must run in asOwner, which has that user's rights.

package postgres

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// spareRoom is what a copy of old data must leave free on its disk, in bytes. Our choice: it may be the system's disk.
const spareRoom = 16 << 20

// makeFolder makes a folder that belongs to the server's user, unless it is there. An existing folder of another user
// is taken over only if it is empty. There are two ways:
//
//   - If the server's user could put a link on the path, that user creates the folder, so a link gains no rights.
//   - If only root can change the path, root creates the folder and gives it to that user.
func (d dataDir) makeFolder(dir string) error {
	uid, gid, err := d.owner()
	if err != nil {
		return err
	}
	found, err := d.call.Env.FS.Lstat(dir)
	ofAnotherUser := err == nil && found.IsDir() && !ownedBy(found, uid)
	if ofAnotherUser {
		// The folder is removed so that it can be made again with the right owner. That fails if it is not empty, and
		// it then stays as it is. It also fails inside a folder of root, where the chown below does the job.
		_ = d.asOwner(func() error { return syscall.Rmdir(d.call.Env.FS.Path(dir)) })
	}
	if !d.m.IsRoot || !agents.RootsAlone(d.call.Env.FS, dir) {
		return d.asOwner(func() error { return d.call.Env.FS.MkdirAll(dir, 0o700) })
	}
	parentErr := d.call.Env.FS.MkdirAll(path.Dir(dir), 0o755)
	if err := errors.Join(parentErr, d.call.Env.FS.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	info, err := d.call.Env.FS.Stat(dir)
	if err != nil || !ownedBy(info, 0) { // Only a folder of root is given away.
		return err
	}
	names, err := d.entries(dir)
	// A place for the WAL may have been prepared in advance. With anything else in it, the folder stays root's.
	inUse := slices.ContainsFunc(names, func(name string) bool { return name != walFolder })
	if err != nil || inUse {
		return err
	}
	return os.Chown(d.call.Env.FS.Path(dir), uid, gid)
}

func ownedBy(info fs.FileInfo, uid int) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(st.Uid) == uid
}

// without returns the names that are not unwanted, or nil.
func without(names []string, unwanted func(string) bool) []string {
	return append([]string(nil), slices.DeleteFunc(names, unwanted)...)
}

// entries lists a folder without lost+found, and without stageName, where a rebuild collects the new copy of the data.
// controlFolder, which has pg_control, comes last, so that a move in this order completes the data with its last step.
func (d dataDir) entries(dir string) (names []string, err error) {
	all, err := d.call.Env.FS.ReadDir(dir)
	for _, e := range all {
		if name := e.Name(); name != "lost+found" && name != stageName {
			names = append(names, name)
		}
	}
	if i := slices.Index(names, controlFolder); i >= 0 {
		names = append(slices.Delete(names, i, i+1), controlFolder)
	}
	return names, err
}

// hasData reports whether the data folder has anything in it, besides a place for the WAL. An error says that this is
// not known.
func (d dataDir) hasData() (bool, error) {
	names, err := d.entries(d.data)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if errors.Is(err, os.ErrPermission) && d.isBare() { // The server's user cannot list a folder that root made.
		return false, nil
	}
	filled := slices.ContainsFunc(names, func(name string) bool { return name != walFolder })
	// What an interrupted rebuild has left is not a database.
	return filled && !d.swapInterrupted(), err
}

// isBare reports whether the data folder is one that root has made, and that has no database in it.
func (d dataDir) isBare() bool {
	info, err := d.call.Env.FS.Lstat(d.data)
	if err != nil || !info.IsDir() {
		return false
	}
	return ownedBy(info, 0) && !d.call.Exists(d.data+"/PG_VERSION")
}

// sibling returns the name of the data folder with a suffix. If the data folder is a link, the name is beside the
// link's target, so that it is on the same disk. But the server's user must not be able to send root elsewhere with a
// link. So a path that this user can change is followed only into a folder that the user owns anyway.
func (d dataDir) sibling(suffix string) string {
	resolved := d.call.ResolveMountPoint(d.data, nil)
	userMayRedirect := d.m.IsRoot && !agents.RootsAlone(d.call.Env.FS, d.data)
	if userMayRedirect && !d.ownerWrites(path.Dir(resolved)) {
		return d.data + suffix
	}
	return resolved + suffix
}

// ownerWrites reports whether a folder belongs to the server's user. That user cannot fake the answer, because only
// root can change the owner of a folder.
func (d dataDir) ownerWrites(dir string) bool {
	uid, _, err := d.owner()
	info, statErr := d.call.Env.FS.Lstat(dir)
	return err == nil && statErr == nil && ownedBy(info, uid)
}

// move renames a folder beside the data folder, and syncs the change to the disk.
func (d dataDir) move(from, to string) error {
	if err := d.call.Env.FS.Rename(from, to); err != nil {
		return err
	}
	return d.syncFolder(path.Dir(from))
}

// onDifferentMounts reports whether files cannot be renamed from one folder into the other. It renames a file that
// does not exist, because Linux returns EXDEV before it looks for the file (rename(2)).
func (d dataDir) onDifferentMounts(from, to string) bool {
	const missing = "/haobox.missing"
	return errors.Is(d.asOwner(func() error { return d.call.Env.FS.Rename(from+missing, to+missing) }), syscall.EXDEV)
}

// claimFolder is makeFolder, and also removes the permissions that PostgreSQL refuses on a data folder.
func (d dataDir) claimFolder(dir string) error {
	const othersRights = 0o027 // These are writing for the group, and everything for others.
	err := d.makeFolder(dir)
	if err == nil {
		err = d.asOwner(func() error {
			info, err := d.call.Env.FS.Stat(dir)
			if err != nil {
				return err
			}
			return os.Chmod(d.call.Env.FS.Path(dir), info.Mode()&^othersRights) // Only its owner can.
		})
	}
	if err != nil {
		return fmt.Errorf(`%s needs a directory of the user %s: %w; run "install -d -m 700 -o %[2]s %[4]s"`,
			d.call.Instance(), d.call.Param("user"), err, dir)
	}
	return nil
}

// swapInterrupted reports whether a rebuild, which exchanges the data for a new copy, was interrupted halfway. The
// exchange removes controlFolder first and puts it back last. Meanwhile the folder for the new copy exists, either
// beside the data folder or inside it.
func (d dataDir) swapInterrupted() bool {
	_, err := d.call.Env.FS.Lstat(d.data + "/" + controlFolder)
	if !errors.Is(err, os.ErrNotExist) {
		return false
	}
	return d.call.Exists(d.sibling(".incomplete")) || d.call.Exists(d.data+"/"+stageName)
}
