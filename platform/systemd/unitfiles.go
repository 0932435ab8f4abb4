//go:build linux

package systemd

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// unitFiles watches the folders from which systemd loads units. That also shows each reload and re-execution, because
// systemd then removes the output of its generators, systemd.generator(7). The kernel queues an event before the
// change is complete, and reports an overflow. A signal on the bus has neither guarantee.
type unitFiles struct {
	// root is in front of all paths. It is "" except in tests.
	root string
	// events is an instance of inotify(7) if open is set. It is kept, because closing one takes milliseconds.
	events int
	open   bool
	// folders is systemd's search path. It is nil unless all of it is watched.
	folders []string
}

// subfolderTypes are the endings of the folders with drop-ins and dependencies, systemd.unit(5).
var subfolderTypes = []string{".d", ".wants", ".requires", ".upholds"}

// changed takes all events off the queue, and reports whether there was one. Without a complete watch, anything may
// have changed. After a change, the caller must call watch again, because there may be new folders.
func (f *unitFiles) changed() bool {
	var buf [4096]byte
	for f.open {
		_, err := unix.Read(f.events, buf[:])
		if errors.Is(err, unix.EAGAIN) {
			break
		}
		f.folders = nil
		if err != nil {
			break
		}
	}
	return f.folders == nil
}

// watch begins to watch a search path. If it cannot, changed keeps reporting a change.
func (f *unitFiles) watch(folders []string) {
	f.folders = nil
	if !f.open {
		var err error
		f.events, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		f.open = err == nil
	}
	failed := func(folder string) bool { return f.addTree(path.Join(f.root, folder)) != nil }
	if f.open && !slices.ContainsFunc(folders, failed) {
		f.folders = folders
	}
}

// addTree watches a folder of the search path, its subfolders, and the place where it would be created.
func (f *unitFiles) addTree(folder string) error {
	err := errors.Join(f.add(path.Dir(folder)), f.add(folder))
	entries, unreadable := os.ReadDir(folder)
	if !errors.Is(unreadable, fs.ErrNotExist) {
		err = errors.Join(err, unreadable)
	}
	for _, entry := range entries {
		if slices.Contains(subfolderTypes, path.Ext(entry.Name())) {
			err = errors.Join(err, f.add(path.Join(folder, entry.Name())))
		}
	}
	return err
}

// add watches a folder, or else the nearest one above it that exists.
func (f *unitFiles) add(folder string) error {
	const changes = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_MODIFY | unix.IN_ATTRIB
	_, err := unix.InotifyAddWatch(f.events, folder, changes)
	if errors.Is(err, fs.ErrNotExist) && folder != path.Dir(folder) {
		return f.add(path.Dir(folder))
	}
	return err
}

// covers reports whether a change of a unit's files would be seen. That is not so for a link, which may lead anywhere,
// nor for a unit without a file, which may have a link whose target is yet to come.
func (f *unitFiles) covers(s platform.UnitSetup) bool {
	unseen := func(dropIn string) bool { return !f.isPlainFile(dropIn, path.Dir(path.Dir(dropIn))) }
	return f.isPlainFile(s.Fragment, path.Dir(s.Fragment)) && !slices.ContainsFunc(s.DropIns, unseen)
}

// isPlainFile reports whether a file is a regular one, and the folder that it belongs to is in the search path.
func (f *unitFiles) isPlainFile(file, folder string) bool {
	if !slices.Contains(f.folders, folder) { // It may be on a service's disk, which may hang.
		return false
	}
	info, err := os.Lstat(path.Join(f.root, file))
	return err == nil && info.Mode().IsRegular()
}

func (f *unitFiles) close() {
	if f.open {
		unix.Close(f.events)
	}
	f.open, f.folders = false, nil
}
