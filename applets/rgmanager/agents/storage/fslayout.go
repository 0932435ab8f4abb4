// This file has the layout of a disk with several directories. Such a disk is "split": its root has only layoutName,
// which only root may enter, and that has one folder for each directory. So none is visible inside another.
//
// The disk itself says whether it is split, and not cluster.conf. An older configuration thus finds its files after a
// rollback, and a disk that was never split is mounted as a whole.

package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

const (
	layoutName = ".haobox-dirs"
	// unfinishedName is a link in layoutName while the files of the root move. It leads to the folder that gets them.
	unfinishedName = ".unfinished"
	// draftName is what layoutName is called until it has that link.
	draftName    = ".haobox-partial-copy-dirs"
	lostAndFound = "lost+found"
)

// DiskRoot is a mounted file system, by the path of its root.
type DiskRoot string

func (r DiskRoot) folder() string { return string(r) + "/" + layoutName }

// Dir returns the path of a directory of a split disk.
func (r DiskRoot) Dir(subdir string) string { return r.folder() + "/" + subdir }

// IsSplit reports whether the disk has several directories. The application may own the root of a disk that has not,
// so a folder there that somebody else could have filled does not count.
func (r DiskRoot) IsSplit() (bool, error) {
	info, err := os.Lstat(r.folder())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	stat, known := info.Sys().(*syscall.Stat_t)
	onlyOurs := known && int(stat.Uid) == os.Geteuid() && info.Mode().Perm()&0o022 == 0
	return info.IsDir() && onlyOurs, nil
}

// Interrupted reports whether a Split has not come to its end. Recover cures that.
func (r DiskRoot) Interrupted() bool {
	_, err := os.Lstat(r.Dir(unfinishedName))
	return err == nil
}

// Subdirs returns the names of the directories of a split disk.
func (r DiskRoot) Subdirs() ([]string, error) { return namesIn(r.folder(), unfinishedName, draftName) }

// HasFilesAtRoot reports whether the root has more than the file system's own entries, and our drafts.
func (r DiskRoot) HasFilesAtRoot() (bool, error) {
	names, err := r.rootNames()
	return len(names) > 0, err
}

func (r DiskRoot) rootNames() ([]string, error) {
	return namesIn(string(r), layoutName, draftName, lostAndFound)
}

func namesIn(dir string, except ...string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if !slices.Contains(except, e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Split turns the root, with all its files, into a directory of a split disk. It only renames, so it needs neither
// room nor time. If it fails, the disk is as before. Nothing else may be using the disk.
func (r DiskRoot) Split(subdir string) error {
	draft := string(r) + "/" + draftName
	if err := os.RemoveAll(draft); err != nil { // It never has the application's files.
		return err
	}
	defer os.RemoveAll(draft)
	if err := os.MkdirAll(draft+"/"+subdir, 0o700); err != nil {
		return err
	}
	if err := os.Symlink(subdir, draft+"/"+unfinishedName); err != nil {
		return err
	}
	if err := cmp.Or(copyAttributes(string(r), draft+"/"+subdir), syncDisk(draft)); err != nil {
		return err
	}
	if err := os.Rename(draft, r.folder()); err != nil {
		return err
	}
	names, err := r.rootNames()
	if err == nil {
		err = r.move(names, string(r), r.Dir(subdir))
	}
	if err != nil {
		return errors.Join(err, r.Recover())
	}
	if err := os.Remove(r.Dir(unfinishedName)); err != nil {
		return err
	}
	return syncDisk(string(r))
}

// move renames some entries of a folder into another. The syncs keep a power loss from reordering that with the steps
// around it.
func (r DiskRoot) move(names []string, from, to string) error {
	if err := syncDisk(string(r)); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Rename(from+"/"+name, to+"/"+name); err != nil {
			return err
		}
	}
	return syncDisk(string(r))
}

// Recover undoes a Split that was interrupted. Going on instead could fail forever, as with an immutable file.
func (r DiskRoot) Recover() error {
	split, err := r.IsSplit()
	if !split || !r.Interrupted() {
		return err
	}
	subdir, err := os.Readlink(r.Dir(unfinishedName))
	if err != nil {
		return err
	}
	names, err := namesIn(r.Dir(subdir))
	if err == nil {
		err = r.move(names, r.Dir(subdir), string(r))
	}
	if err != nil {
		return fmt.Errorf("move the files back to the root of the disk: %w", err)
	}
	draft := string(r) + "/" + draftName
	if err := os.Rename(r.folder(), draft); err != nil {
		return err
	}
	return os.RemoveAll(draft)
}

// errFilesAtRoot means that a disk cannot get a directory, because that would hide the files that it has.
var errFilesAtRoot = errors.New("it has the files of a single directory, which would be hidden")

// Provide makes sure that the disk has a directory, and splits an empty disk for that. A new directory gets the owner
// and the permissions of the folder model.
func (r DiskRoot) Provide(subdir, model string) error {
	split, err := r.IsSplit()
	if err != nil {
		return err
	}
	if !split {
		used, err := r.HasFilesAtRoot()
		if used || err != nil {
			return cmp.Or(err, errFilesAtRoot)
		}
		if err := os.Mkdir(r.folder(), 0o700); err != nil {
			return err
		}
	}
	if _, err := os.Lstat(r.Dir(subdir)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	draft := r.Dir(draftName) // After a power loss, no directory may exist with other permissions.
	if err := os.MkdirAll(draft, 0o700); err != nil {
		return err
	}
	if err := copyAttributes(model, draft); err != nil {
		return err
	}
	return os.Rename(draft, r.Dir(subdir))
}
