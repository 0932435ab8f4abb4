// This file makes and moves the folders of a copy. Env.FS of an instance is that of agents.Confine, so root acts only
// where the server's user has no say. All that goes around Env.FS, or takes a name from that user, needs asOwner.

package postgres

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform/volume"
)

// spareRoom is what a copy of old data must leave free on its disk, in bytes. Our choice: it may be the system's disk.
const spareRoom = 16 << 20

// makeFolder makes a folder of the server's user, unless it is there. It takes over an empty one if it may.
func (p instance) makeFolder(dir string) error {
	uid, gid, err := p.owner()
	if err != nil {
		return err
	}
	if info, err := p.Env.FS.Lstat(dir); err == nil && info.IsDir() && !ownedBy(info, uid) {
		// This fails if it is not empty, or in a folder of root.
		_ = p.asOwner(func() error { return syscall.Rmdir(p.Env.FS.Path(dir)) })
	}
	if !p.m.IsRoot || !agents.RootsAlone(p.Env.FS, dir) {
		return p.asOwner(func() error { return p.Env.FS.MkdirAll(dir, 0o700) })
	}
	if err := errors.Join(p.Env.FS.MkdirAll(path.Dir(dir), 0o755), p.Env.FS.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	info, err := p.Env.FS.Stat(dir)
	if err != nil || !ownedBy(info, 0) {
		return err
	}
	names, err := p.entries(dir)
	if err != nil || len(without(names, func(name string) bool { return name == walFolder })) > 0 {
		return err
	}
	return os.Chown(p.Env.FS.Path(dir), uid, gid)
}

func ownedBy(info fs.FileInfo, uid int) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(st.Uid) == uid
}

// without returns the names that are not unwanted, or nil.
func without(names []string, unwanted func(string) bool) []string {
	return append([]string(nil), slices.DeleteFunc(names, unwanted)...)
}

// entries lists a folder, but for what a file system or a rebuild keeps in it. controlFolder comes last.
func (p instance) entries(dir string) (names []string, err error) {
	all, err := p.Env.FS.ReadDir(dir)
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
func (p instance) hasData() (bool, error) {
	names, err := p.entries(p.data)
	if errors.Is(err, os.ErrPermission) && p.isBare() || errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	filled := slices.ContainsFunc(names, func(name string) bool { return name != walFolder })
	return filled && !p.exchangeBrokenOff(), err
}

// isBare reports whether the data folder is one that root has made, and that has no database in it.
func (p instance) isBare() bool {
	info, err := p.Env.FS.Lstat(p.data)
	return err == nil && info.IsDir() && ownedBy(info, 0) && !p.Exists(p.data+"/PG_VERSION")
}

// sibling returns a name beside the data folder, on the same disk even if that folder is a link. But a link of the
// server's user must not choose where root acts.
func (p instance) sibling(suffix string) string {
	resolved := p.ResolveMountPoint(p.data, nil)
	if p.m.IsRoot && !agents.RootsAlone(p.Env.FS, p.data) && !p.ownerWrites(path.Dir(resolved)) {
		return p.data + suffix
	}
	return resolved + suffix
}

// ownerWrites reports whether a folder belongs to the server's user, which only root could change.
func (p instance) ownerWrites(dir string) bool {
	uid, _, err := p.owner()
	info, unknown := p.Env.FS.Lstat(dir)
	return err == nil && unknown == nil && ownedBy(info, uid)
}

// move renames a folder beside the data folder, for good.
func (p instance) move(from, to string) error {
	if err := p.Env.FS.Rename(from, to); err != nil {
		return err
	}
	return p.syncFolder(path.Dir(from))
}

// apart reports whether nothing can be renamed from one folder into another. Linux finds that out before it looks
// for the file (rename(2), EXDEV).
func (p instance) apart(from, to string) bool {
	const missing = "/haobox.missing"
	return errors.Is(p.asOwner(func() error { return p.Env.FS.Rename(from+missing, to+missing) }), syscall.EXDEV)
}

// transfer moves entries from one folder of the server's user to another.
type transfer struct {
	from, to string
	names    []string
	// link is that of the location that from is, or "".
	link string
	// copied says that the folders are on different disks, and that a copy of the entries has been begun.
	copied bool
}

// prepareTransfer copies the entries if they cannot be renamed. It changes nothing in t.from.
func (p instance) prepareTransfer(ctx context.Context, t *transfer) error {
	if err := p.asOwner(func() error { return p.Env.FS.MkdirAll(t.to, 0o700) }); err != nil {
		return err
	}
	t.copied = t.names != nil && p.apart(t.from, t.to)
	if !t.copied {
		return nil
	}
	return p.copyEntries(ctx, t.from, t.to, t.names...)
}

// dropTransfer undoes prepareTransfer.
func (p instance) dropTransfer(t *transfer) error {
	return p.asOwner(func() (err error) {
		for _, name := range t.names {
			if t.copied {
				err = errors.Join(err, os.RemoveAll(p.Env.FS.Path(t.to+"/"+name)))
			}
		}
		_ = p.Env.FS.Remove(t.to) // It may not have been made.
		return err
	})
}

// finishTransfer takes the entries out of t.from, beginning with controlFolder. Each step is on the disk before the
// next one begins.
func (p instance) finishTransfer(ctx context.Context, t *transfer) error {
	for _, name := range slices.Backward(t.names) {
		if err := p.moveEntry(ctx, t, name); err != nil {
			return err
		}
	}
	return nil
}

// moveAll moves all entries of a folder, and controlFolder last.
func (p instance) moveAll(ctx context.Context, from, to string) (err error) {
	t := &transfer{from: from, to: to}
	err = p.asOwner(func() error { t.names, err = p.entries(from); return err })
	for _, name := range t.names {
		if err == nil {
			err = p.moveEntry(ctx, t, name)
		}
	}
	return err
}

func (p instance) moveEntry(ctx context.Context, t *transfer, name string) error {
	from, copied := t.from+"/"+name, t.copied
	if !copied {
		err := p.asOwner(func() error { return p.Env.FS.Rename(from, t.to+"/"+name) })
		copied = errors.Is(err, syscall.EXDEV)
		if copied {
			err = p.copyEntries(ctx, t.from, t.to, name)
		}
		if err != nil {
			return err
		}
	}
	return p.asOwner(func() error {
		var err error
		if copied {
			err = os.RemoveAll(p.Env.FS.Path(from))
		}
		return errors.Join(err, p.syncFolder(t.to), p.syncFolder(t.from))
	})
}

// copyEntries returns when the copies are on the disk. It does not begin what would fill that disk.
func (p instance) copyEntries(ctx context.Context, from, to string, names ...string) error {
	if err := p.asOwner(func() error { return p.checkRoom(from, to, names) }); err != nil {
		return err
	}
	cp := []string{"cp", "-a", "-t", p.Env.FS.Path(to), "--"}
	for _, name := range names {
		cp = append(cp, p.Env.FS.Path(from+"/"+name))
	}
	for _, args := range [][]string{cp, {"sync", "-f", p.Env.FS.Path(to)}} {
		if p.m.IsRoot {
			args = append([]string{"runuser", "-u", p.Param("user"), "--"}, args...)
		}
		cmd := p.Command(args[0])
		cmd.Args, cmd.Limit = args, copyLimit
		o, err := p.Run(ctx, cmd)
		if err == nil && !o.OK() {
			err = fmt.Errorf("copy %s to %s: %s", from, to, o.Summary())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p instance) checkRoom(from, to string, names []string) error {
	free, err := volume.Room(p.Env.FS.Path(to))
	if err != nil {
		return err
	}
	need := uint64(spareRoom)
	for _, name := range names {
		// cp reports what cannot be read.
		_ = filepath.WalkDir(p.Env.FS.Path(from+"/"+name), func(file string, _ fs.DirEntry, _ error) error {
			if info, err := os.Lstat(file); err == nil {
				need += uint64(info.Size())
			}
			return nil
		})
	}
	if free < need {
		return fmt.Errorf("the copy of %s needs %d MB, and %s has %d MB free", from, need>>20, to, free>>20)
	}
	return nil
}
