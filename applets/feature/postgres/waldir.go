// This file reads and changes the files in pg_wal, PostgreSQL's write-ahead log (WAL). Each promotion begins a new
// timeline, whose history file lists its ancestors. A "placeholder" is a history file of ours that only reserves the
// number of a timeline which the archive has from another server, so that a promotion skips that number.

package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform/volume"
)

// walDir is the folder pg_wal: the segments, the history files and their archive status. It also fetches files from
// the archive (fetch.go) and finds the end of the WAL (position.go). It never asks the server, so its answers are the
// same whether the server is running or not.
type walDir struct {
	*action
	dir dataDir
}

func newWALDir(a *action) walDir {
	return walDir{action: a, dir: dataDir{a}}
}

// walFiles lists the local WAL, sorted.
func (wd walDir) walFiles() (names []string) {
	entries, _ := wd.call.Env.FS.ReadDir(wd.data + "/pg_wal") // If it cannot be read, no server can start either.
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// ownHistory returns the history of the newest timeline in pg_wal, which a standby tries to reach. Timeline 1 has no
// history file.
func (wd walDir) ownHistory() history {
	for _, name := range slices.Backward(wd.walFiles()) {
		if id, ok := parseHistoryName(name); ok && !wd.isPlaceholder(id) {
			return parseHistory(id, wd.dir.readData("pg_wal/"+name))
		}
	}
	return parseHistory(1, "")
}

// saveWAL copies the history files into dir, and the segments of all timelines from the position of the segment first
// on.
func (wd walDir) saveWAL(ctx context.Context, dir, first string) error {
	if err := wd.dir.makeFolder(dir); err != nil {
		return err
	}
	for _, name := range wd.walFiles() {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// A segment's name is its timeline and then its position, in hexadecimal digits of a fixed width.
		wantedSegment := isWALFile(name) && name[timelineDigits:walNameLength] >= first[timelineDigits:]
		if !wantedSegment && !strings.HasSuffix(name, ".history") {
			continue
		}
		if err := wd.asOwner(func() error { return wd.saveFile(name, dir) }); err != nil {
			return err
		}
	}
	return wd.dir.syncFolder(path.Dir(dir))
}

// saveFile copies a file of pg_wal, unless it is a segment that only waits to be used.
func (wd walDir) saveFile(name, dir string) error {
	from, err := os.Open(wd.call.Env.FS.Path(wd.data + "/pg_wal/" + name))
	if err != nil {
		return err
	}
	defer from.Close()
	info, err := from.Stat()
	unused := err == nil && isWALFile(name) && isSpareSegment(from, name, info.Size())
	if unused {
		return nil
	}
	to, err := os.OpenFile(wd.call.Env.FS.Path(dir+"/"+name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Sync(), to.Close())
}

func historyName(id uint64) string { return fmt.Sprintf("%08X.history", id) }

// parseHistoryName returns the timeline of a history file. It reports false for any other name.
func parseHistoryName(name string) (id uint64, ok bool) {
	digits, found := strings.CutSuffix(name, ".history")
	id, err := strconv.ParseUint(digits, 16, 32)
	return id, found && err == nil
}

// historyFiles returns the timelines that have a file in pg_wal, sorted.
func (wd walDir) historyFiles() (ids []uint64) {
	for _, name := range wd.walFiles() {
		if id, ok := parseHistoryName(name); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

func (wd walDir) isPlaceholder(id uint64) bool {
	return wd.dir.readData("pg_wal/"+historyName(id)) == placeholder
}

// addPlaceholders gives each timeline from first to last a history file, unless it has one.
func (wd walDir) addPlaceholders(first, last uint64) error {
	have := wd.historyFiles()
	for id := first; id <= last; id++ {
		if slices.Contains(have, id) {
			continue
		}
		name := historyName(id)
		statusErr := wd.setArchiveStatus(name, archiveDone)
		// The file is written even after statusErr. A promotion goes on after an error here, and only this file keeps
		// it from taking the timeline.
		writeErr := wd.dir.writeData("pg_wal/"+name, placeholder)
		if err := cmp.Or(statusErr, writeErr); err != nil {
			return fmt.Errorf("reserve timeline %d in %s: %w", id, wd.data, err)
		}
	}
	return nil
}

// dropPlaceholders removes the placeholders above the newest real timeline, which are left from a promotion that has
// not happened. A server that starts would try to reach the last of them.
func (wd walDir) dropPlaceholders() error {
	for _, id := range slices.Backward(wd.historyFiles()) {
		if !wd.isPlaceholder(id) {
			break
		}
		// An empty text removes the file.
		if err := wd.dir.writeData("pg_wal/"+historyName(id), ""); err != nil {
			return err
		}
		if err := wd.dir.writeData(statusFolder+historyName(id)+archiveDone, ""); err != nil {
			return err
		}
	}
	return nil
}

// setArchiveStatus marks a file of pg_wal as archiveReady or archiveDone. The status is the suffix of an empty file in
// statusFolder.
func (wd walDir) setArchiveStatus(name, status string) error {
	file, other := wd.data+"/"+statusFolder+name, archiveReady
	if status == archiveReady {
		other = archiveDone
	}
	return wd.asOwner(func() error {
		if err := wd.call.Env.FS.Rename(file+other, file+status); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		f, err := wd.call.Env.FS.OpenFile(file+status, os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		return f.Close()
	})
}

// waitingFiles returns the files that are ready, in the order in which the archiver takes them.
func (wd walDir) waitingFiles() []string {
	var histories, others []string
	entries, _ := wd.call.Env.FS.ReadDir(wd.data + "/" + statusFolder) // It may be missing until the server makes it.
	for _, e := range entries {
		switch name, ready := strings.CutSuffix(e.Name(), archiveReady); {
		case ready && strings.HasSuffix(name, ".history"):
			histories = append(histories, name)
		case ready:
			others = append(others, name)
		}
	}
	return append(histories, others...)
}

// lacksRoom returns why so many bytes do not fit into pg_wal. It returns "" if they do, or if that is unknown.
func (wd walDir) lacksRoom(need uint64) string {
	dir := wd.data + "/pg_wal"
	if room, err := volume.Room(wd.call.Env.FS.Path(dir)); err != nil || room >= need {
		return ""
	}
	return fmt.Sprintf("the disk of %s has less than %d MB free", dir, need>>20)
}
