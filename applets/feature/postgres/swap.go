// This file exchanges the data of an instance for a new copy, and keeps the old data. The new copy is first written to
// a folder called fresh. WAL and tablespaces on other disks (locations) each go to a stage, a folder inside their
// final one. Then moveAside moves the old data to a folder called kept, and install moves the new data into place.
//
// The order of the moves matters. dataDir.entries lists controlFolder ("global", which has pg_control) last, and
// leaves out the stage. asOwner runs a function with the rights of the server's user.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/volume"
)

// location is a folder that has a part of the data, and that a link or a mount joins to the data folder. The server's
// user can choose it, so root never acts in it.
type location struct {
	// link is its name in the data folder, and dir where it is on this node.
	link, dir string
	// source is where the primary has it. It is "" for the WAL.
	source string
}

func (at location) stage() string { return at.dir + "/" + stageName }

// dataSwap replaces the contents of the data folder with a complete new copy, for a rebuild or a restore. No server
// may be running. Only deleteOld deletes data. The control file leaves first and arrives last, so no server can start
// in a folder whose exchange was interrupted.
type dataSwap struct {
	*action
	dir dataDir
}

func newDataSwap(a *action) dataSwap {
	return dataSwap{action: a, dir: dataDir{a}}
}

// prepareRebuild makes the folders, and returns the one for the base backup. It refuses a data folder that contains a
// mount or a location, apart from the WAL's folder, because moveAside moves all that is inside it.
func (sw dataSwap) prepareRebuild(locations []location) (fresh string, err error) {
	below := sw.call.ResolveMountPoint(sw.data, nil) + "/"
	mounts, err := agents.Mounts(sw.call)
	if err != nil {
		return "", err
	}
	for _, m := range mounts {
		if strings.HasPrefix(m.Point, below) && m.Point != below+walFolder {
			return "", fmt.Errorf("%s cannot be rebuilt while %s is mounted inside it; unmount that", sw.data, m.Point)
		}
	}
	for _, at := range locations {
		if dir := sw.call.ResolveMountPoint(at.dir, nil); strings.HasPrefix(dir, below) && dir != below+walFolder {
			return "", fmt.Errorf("%s cannot be rebuilt, because %s points to a directory inside it; move %s out",
				sw.data, at.link, dir)
		}
		if err := sw.asOwner(func() error { return sw.dir.claimFolder(at.dir) }); err != nil {
			return "", err
		}
	}
	if err := sw.dir.claimFolder(sw.data); err != nil {
		return "", err
	}
	fresh = sw.dir.sibling(".incomplete")
	if sw.dir.onDifferentMounts(sw.data, path.Dir(fresh)) {
		fresh = sw.data + "/" + stageName
	}
	if err := sw.dir.makeFolder(fresh); err != nil {
		return "", err
	}
	return fresh, sw.clearStages(fresh, locations)
}

// clearStages removes what a base backup has written. fresh itself stays, because swapInterrupted recognizes an
// unfinished exchange by it.
func (sw dataSwap) clearStages(fresh string, locations []location) error {
	return sw.asOwner(func() error {
		names, err := sw.dir.entries(fresh)
		for _, name := range names {
			err = errors.Join(err, os.RemoveAll(sw.call.Env.FS.Path(fresh+"/"+name)))
		}
		for _, at := range locations {
			err = errors.Join(err, os.RemoveAll(sw.call.Env.FS.Path(at.stage())))
		}
		return err
	})
}

// moveAside moves the old data out of the way. What cannot be renamed is copied first, so that a disk without room
// leaves them as they are. They never stay inside a folder of the server, where pg_rewind would delete them.
// If kept exists, moveAside continues a move to it that was interrupted.
func (sw dataSwap) moveAside(ctx context.Context, fresh, kept string, locations []location) error {
	resumed := sw.call.Exists(kept)
	all, err := sw.planTransfers(fresh, kept, locations)
	if err != nil {
		return err
	}
	hasOldData := slices.ContainsFunc(all, func(t *transfer) bool { return t.names != nil })
	if !hasOldData {
		return nil
	}
	err = sw.dir.makeFolder(kept)
	for _, t := range all {
		if err == nil {
			err = sw.prepareTransfer(ctx, t)
		}
	}
	if err != nil {
		for _, t := range slices.Backward(all) {
			if !resumed { // After an interrupted move, the copy may be the only complete one.
				sw.call.Warn(sw.dropTransfer(t))
			}
		}
		// Root may have made kept, and dropTransfer then cannot remove it. A folder with content stays.
		_ = sw.call.Env.FS.Remove(kept)
		return fmt.Errorf("keep the old data of %s in %s: %w; free up space, or move it away yourself",
			sw.data, kept, err)
	}
	sw.call.Noticef("Moving the old data of %s to %s; delete it when you no longer need it", sw.call.Instance(), kept)
	for i, t := range all {
		err = sw.finishTransfer(ctx, t)
		if i == 0 && err == nil { // The data folder has moved, and its links still lead to where the new data go.
			err = sw.asOwner(func() error { return sw.relink(kept, all[1:]) })
		}
		if err != nil {
			return fmt.Errorf("move the old data from %s to %s: %w", t.from, t.to, err)
		}
	}
	return nil
}

// planTransfers returns the transfers that move the old data away. The first is that of the data folder, to kept. The
// old data of a location go to a folder beside it, which planTransfers creates. If that folder would be on another
// disk, or cannot be created, they go below kept instead.
func (sw dataSwap) planTransfers(fresh, kept string, locations []location) ([]*transfer, error) {
	names, err := sw.dir.entries(sw.data)
	if err != nil {
		return nil, err
	}
	all := []*transfer{{from: sw.data, to: kept, names: names}}
	// kept is the name of the data folder plus a suffix. The old data of each location get the same suffix.
	version, suffix := sw.dir.version(), strings.TrimPrefix(kept, sw.dir.sibling(""))
	err = sw.asOwner(func() error {
		for _, at := range locations {
			t := &transfer{from: at.dir, to: sw.call.ResolveMountPoint(at.dir, nil) + suffix, link: at.link}
			if t.names, err = sw.dir.entries(at.dir); err != nil {
				return err
			}
			if at.link == walFolder { // The link or the mount stays.
				all[0].names = without(all[0].names, func(name string) bool { return name == walFolder })
			} else {
				// Servers of other versions may have their folders here too. Only that of the old data moves, and
				// whatever has the name of a folder of the new data.
				t.names = without(t.names, func(name string) bool {
					return !strings.HasPrefix(name, "PG_"+version+"_") && !sw.call.Exists(fresh+"/"+at.link+"/"+name)
				})
			}
			if t.names == nil {
				continue
			}
			if sw.dir.onDifferentMounts(at.dir, path.Dir(t.to)) ||
				os.MkdirAll(sw.call.Env.FS.Path(t.to), 0o700) != nil {
				t.to = kept + "/" + strings.ReplaceAll(at.link, "/", ".")
			}
			all = append(all, t)
		}
		return nil
	})
	return all, err
}

// relink makes the links of the old data lead to their own parts, so that a server in them cannot harm the new data.
func (sw dataSwap) relink(kept string, parts []*transfer) error {
	links, _ := sw.dir.entries(kept + "/pg_tblspc") // Damaged data may have none.
	var err error
	for _, t := range parts {
		walLink := kept + "/" + walFolder
		walIsElsewhere := t.link == walFolder && t.to != walLink
		if walIsElsewhere && !sw.call.Exists(walLink) {
			err = errors.Join(err, sw.call.Env.FS.Symlink(sw.call.Env.FS.Path(t.to), walLink))
		}
		for _, name := range links {
			link := kept + "/pg_tblspc/" + name
			if sw.call.ResolveMountPoint(link, nil) == sw.call.ResolveMountPoint(t.from, nil) {
				err = errors.Join(err, sw.call.Env.FS.Remove(link),
					sw.call.Env.FS.Symlink(sw.call.Env.FS.Path(t.to), link))
			}
		}
	}
	return err
}

// install moves a base backup to where the old data were. For each location, fresh has a link to its stage. install
// empties that stage into the location, and makes the link of a tablespace lead there. The data folder comes last.
func (sw dataSwap) install(ctx context.Context, fresh string, locations []location) error {
	for _, at := range locations {
		link := fresh + "/" + at.link
		walMoved := at.link == walFolder && !sw.call.Exists(link)
		if walMoved || !sw.call.Exists(path.Dir(link)) {
			continue // An exchange that was interrupted has moved it.
		}
		if err := sw.moveAll(ctx, link, at.dir); err != nil {
			return err
		}
		err := sw.asOwner(func() error {
			err := errors.Join(sw.call.Env.FS.Remove(link), os.RemoveAll(sw.call.Env.FS.Path(at.stage())))
			if err != nil || at.link == walFolder {
				return err
			}
			return errors.Join(sw.call.Env.FS.Symlink(sw.call.Env.FS.Path(at.dir), link),
				sw.dir.syncFolder(path.Dir(link)))
		})
		if err != nil {
			return err
		}
	}
	if err := sw.moveAll(ctx, fresh, sw.data); err != nil {
		return err
	}
	return sw.call.Env.FS.Remove(fresh)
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
func (sw dataSwap) prepareTransfer(ctx context.Context, t *transfer) error {
	if err := sw.asOwner(func() error { return sw.call.Env.FS.MkdirAll(t.to, 0o700) }); err != nil {
		return err
	}
	t.copied = t.names != nil && sw.dir.onDifferentMounts(t.from, t.to)
	if !t.copied {
		return nil
	}
	return sw.copyEntries(ctx, t.from, t.to, t.names...)
}

// dropTransfer undoes prepareTransfer.
func (sw dataSwap) dropTransfer(t *transfer) error {
	return sw.asOwner(func() (err error) {
		for _, name := range t.names {
			if t.copied {
				err = errors.Join(err, os.RemoveAll(sw.call.Env.FS.Path(t.to+"/"+name)))
			}
		}
		_ = sw.call.Env.FS.Remove(t.to) // It may not have been made.
		return err
	})
}

// finishTransfer takes the entries out of t.from, beginning with controlFolder. Each step is on the disk before the
// next one begins.
func (sw dataSwap) finishTransfer(ctx context.Context, t *transfer) error {
	for _, name := range slices.Backward(t.names) {
		if err := sw.moveEntry(ctx, t, name); err != nil {
			return err
		}
	}
	return nil
}

// moveAll moves all entries of a folder, and controlFolder last.
func (sw dataSwap) moveAll(ctx context.Context, from, to string) (err error) {
	t := &transfer{from: from, to: to}
	err = sw.asOwner(func() error { t.names, err = sw.dir.entries(from); return err })
	for _, name := range t.names {
		if err == nil {
			err = sw.moveEntry(ctx, t, name)
		}
	}
	return err
}

// moveEntry renames one entry of a transfer. Across disks it copies the entry, unless prepareTransfer has done so, and
// then removes the original. It syncs both folders.
func (sw dataSwap) moveEntry(ctx context.Context, t *transfer, name string) error {
	from, copied := t.from+"/"+name, t.copied
	if !copied {
		// This is not os.Rename, which refuses a target that is a folder before the kernel can answer with EXDEV. An
		// interrupted copy leaves such a folder.
		err := sw.asOwner(func() error {
			return syscall.Rename(sw.call.Env.FS.Path(from), sw.call.Env.FS.Path(t.to+"/"+name))
		})
		copied = errors.Is(err, syscall.EXDEV)
		if copied {
			err = sw.copyEntries(ctx, t.from, t.to, name)
		}
		if err != nil {
			return fmt.Errorf("move %s: %w", from, err)
		}
	}
	return sw.asOwner(func() error {
		var err error
		if copied {
			err = os.RemoveAll(sw.call.Env.FS.Path(from))
		}
		return errors.Join(err, sw.dir.syncFolder(t.to), sw.dir.syncFolder(t.from))
	})
}

// copyEntries returns when the copies are on the disk. It does not begin what would fill that disk.
func (sw dataSwap) copyEntries(ctx context.Context, from, to string, names ...string) error {
	if err := sw.asOwner(func() error { return sw.checkRoom(from, to, names) }); err != nil {
		return err
	}
	cp := []string{"cp", "-a", "-t", sw.call.Env.FS.Path(to), "--"}
	for _, name := range names {
		cp = append(cp, sw.call.Env.FS.Path(from+"/"+name))
	}
	for _, args := range [][]string{cp, {"sync", "-f", sw.call.Env.FS.Path(to)}} {
		cmd, err := sw.forOwner(sw.call.Command(args[0]))
		if err != nil {
			return err
		}
		cmd.Args, cmd.Limit = args, copyLimit
		o, err := sw.call.Run(ctx, cmd)
		if err == nil && !o.OK() {
			err = fmt.Errorf("copy %s to %s: %s", from, to, o.Summary())
		}
		if err != nil {
			return err
		}
	}
	return sw.asOwner(func() error {
		return verifyCopies(ctx, sw.call.Env.FS.Path(from), sw.call.Env.FS.Path(to), names)
	})
}

// verifyCopies reads the copies back from their disk, because the originals are deleted next. cp does not see a write
// that fails later, and sync(1) misses it if any other program was told of it first.
func verifyCopies(ctx context.Context, from, to string, names []string) error {
	verify := func(file string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return cmp.Or(err, ctx.Err())
		}
		copied := filepath.Join(to, strings.TrimPrefix(file, filepath.Clean(from)))
		if err := volume.Uncache(copied); err != nil {
			return err
		}
		const wholeFile = -1
		if !samePrefix(file, copied, wholeFile) {
			return fmt.Errorf("%s differs from the original", copied)
		}
		return ctx.Err()
	}
	for _, name := range names {
		if err := filepath.WalkDir(filepath.Join(from, name), verify); err != nil {
			return fmt.Errorf("verify the copy of %s: %w; check that disk", from, err)
		}
	}
	return nil
}

// checkRoom returns an error unless the disk of to can take the entries and still have spareRoom free. What an
// interrupted copy has written needs no new room, because cp overwrites it in place.
func (sw dataSwap) checkRoom(from, to string, names []string) error {
	free, err := volume.Room(sw.call.Env.FS.Path(to))
	if err != nil {
		return err
	}
	need := uint64(spareRoom)
	for _, name := range names {
		source, target := filepath.Join(sw.call.Env.FS.Path(from), name), filepath.Join(sw.call.Env.FS.Path(to), name)
		// cp reports what cannot be read.
		_ = filepath.WalkDir(source, func(file string, _ fs.DirEntry, _ error) error {
			need += uint64(max(0, entrySize(file)-entrySize(target+strings.TrimPrefix(file, source))))
			return nil
		})
	}
	if free < need {
		return fmt.Errorf("copying %s needs %d MB, and %s has %d MB free", from, need>>20, to, free>>20)
	}
	return nil
}

// entrySize returns the size of a file or link, or 0 if there is none.
func entrySize(file string) int64 {
	info, err := os.Lstat(file)
	if err != nil {
		return 0
	}
	return info.Size()
}
