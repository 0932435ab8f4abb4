//go:build linux

package systemd

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// scanLimit is how long a question waits for a scan of the search path. Our choice: that takes a few milliseconds.
const scanLimit = time.Second

// unitFiles tells a Cache when its descriptions of units may be outdated. It watches the folders from which systemd
// loads units (the search path). That also shows each reload and re-execution, because
// systemd then removes the output of its generators, systemd.generator(7). The kernel queues an event before the
// change is complete, and reports an overflow. A signal on the bus has neither guarantee.
//
// Only a scan touches the disk, and it has its own goroutine. So a disk that hangs holds up no status check.
type unitFiles struct {
	// root is in front of all paths. It is "" except in tests.
	root string
	// events is an instance of inotify(7) if open is set. It is kept, because closing one takes milliseconds.
	events int
	open   bool
	// plain is the result of the last scan. It is nil unless all of the search path is watched, and nothing has
	// changed since.
	plain plainFiles
	// late is the channel of the last scan that has timed out. It is nil if there was none.
	late chan plainFiles
}

// plainFiles is the set of the units and drop-ins that are regular files.
type plainFiles map[string]bool

// subfolderTypes are the endings of the folders with drop-ins and dependencies, systemd.unit(5).
var subfolderTypes = []string{".d", ".wants", ".requires", ".upholds"}

// changed takes all events off the queue, and reports whether there was one. Without a complete watch, anything may
// have changed. After a change, the caller must call watch again, because there may be new folders.
func (f *unitFiles) changed() bool {
	var buf [4096]byte
	for f.open {
		_, err := unix.Read(f.events, buf[:])
		if errors.Is(err, unix.EAGAIN) { // The queue is empty.
			break
		}
		f.plain = nil // An error counts as a change too.
		if err != nil {
			break
		}
	}
	return f.plain == nil
}

// watch begins to watch a search path. If it cannot, changed keeps reporting a change.
func (f *unitFiles) watch(ctx context.Context, folders []string) {
	f.plain = nil
	if len(folders) == 0 || f.isScanning() {
		return
	}
	if !f.open {
		events, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
		if err != nil {
			return
		}
		f.events, f.open = events, true
	}
	result := make(chan plainFiles, 1)
	go func() { result <- f.scan(folders) }()
	ctx, cancel := platform.WithLimit(ctx, scanLimit)
	defer cancel()
	select {
	case f.plain = <-result:
	case <-ctx.Done():
		f.late = result
	}
}

// isScanning reports whether a scan that has timed out is still running. Nobody receives from late, so the result
// stays in the channel's buffer once that scan has ended.
func (f *unitFiles) isScanning() bool { return f.late != nil && len(f.late) == 0 }

// scan watches all folders of a search path. It returns nil if it cannot.
func (f *unitFiles) scan(folders []string) plainFiles {
	plain := plainFiles{}
	for _, folder := range folders {
		if f.addTree(folder, plain) != nil {
			return nil
		}
	}
	return plain
}

// addTree watches a folder of the search path, its subfolders, and the place where it would be created.
func (f *unitFiles) addTree(folder string, plain plainFiles) error {
	onDisk := path.Join(f.root, folder)
	err := errors.Join(f.add(path.Dir(onDisk)), f.add(onDisk))
	entries, unreadable := f.list(folder, plain)
	if !errors.Is(unreadable, fs.ErrNotExist) {
		err = errors.Join(err, unreadable)
	}
	for _, entry := range entries {
		kind := path.Ext(entry.Name())
		if slices.Contains(subfolderTypes, kind) {
			err = errors.Join(err, f.add(path.Join(onDisk, entry.Name())))
		}
		if kind == ".d" {
			_, _ = f.list(path.Join(folder, entry.Name()), plain) // After an error, its drop-ins are not covered.
		}
	}
	return err
}

// list returns the entries of a folder, and adds its regular files to plain.
func (f *unitFiles) list(folder string, plain plainFiles) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(path.Join(f.root, folder))
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			plain[path.Join(folder, entry.Name())] = true
		}
	}
	return entries, err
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
	return f.plain[s.Fragment] && !slices.ContainsFunc(s.DropIns, func(file string) bool { return !f.plain[file] })
}

// close does nothing while a scan still uses the descriptor.
func (f *unitFiles) close() {
	if !f.open || f.isScanning() {
		return
	}
	unix.Close(f.events)
	f.open, f.plain = false, nil
}
