// This file keeps the server's own log through a rewind. pg_rewind turns a former primary into a standby by copying
// files from the new primary, and so would replace a log inside the data folder with that of the other server.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
)

// logFiles returns the names of the log files in dir, the folder of PostgreSQL's logging collector. It returns nil if
// dir is outside the data folder, where a rewind does not touch it. If dir also holds data, only the files with the
// extension of a log count.
func (d dataDir) logFiles(dir string) (names []string) {
	data := d.call.ResolveMountPoint(d.data, nil) // With no list of mounts, this only resolves symbolic links.
	below, inside := strings.CutPrefix(d.call.ResolveMountPoint(dir, nil)+"/", data+"/")
	if !inside {
		return nil
	}
	shared := slices.Contains([]string{"", controlFolder + "/", walFolder + "/"}, below)
	entries, _ := d.call.Env.FS.ReadDir(dir) // Without a collector there is no such folder.
	for _, e := range entries {
		if !shared || slices.Contains([]string{".log", ".csv", ".json"}, path.Ext(e.Name())) {
			names = append(names, e.Name())
		}
	}
	return names
}

// setLogAside moves the log of a stopped server into work, the folder in which the rewind saves the old WAL. The
// caller runs putBack after the rewind. If that never happens, or the move fails halfway, the moved files stay in
// work. A failure costs at most the log, so it is only a warning, and does not hold up the rewind.
func (sw dataSwap) setLogAside(ctx context.Context, work string) (putBack func()) {
	dir, aside := cmp.Or(sw.dir.configured("log_directory"), "log"), work+"/log"
	if !path.IsAbs(dir) {
		dir = path.Join(sw.data, dir)
	}
	for sw.call.Exists(aside) { // An interrupted attempt has left its log there, which must not be overwritten.
		aside += "+"
	}
	t := &transfer{from: dir, to: aside, names: sw.dir.logFiles(dir)}
	if t.names == nil {
		return func() {}
	}
	err := sw.prepareTransfer(ctx, t)
	if err == nil {
		err = sw.finishTransfer(ctx, t)
	}
	if err != nil {
		sw.call.Warnf("The rewind may replace the log in %s, which cannot be moved to %s: %v", dir, aside, err)
		return func() {}
	}
	return func() { sw.call.Warn(sw.restoreLog(ctx, aside, dir)) }
}

// restoreLog moves this node's log from aside back to dir. It first removes the primary's log that the rewind has
// copied there, which would be taken for that of this node.
func (sw dataSwap) restoreLog(ctx context.Context, aside, dir string) error {
	// Each step is tried, so that as much of the node's own log as possible is back in its place.
	removeErr := sw.removeEntries(dir, sw.dir.logFiles(dir))
	folderErr := sw.asOwner(func() error { return sw.call.Env.FS.MkdirAll(dir, 0o700) })
	moveErr := sw.moveAll(ctx, aside, dir)
	if err := cmp.Or(removeErr, folderErr, moveErr); err != nil {
		return fmt.Errorf("move the server's log back from %s: %w", aside, err)
	}
	return sw.call.Env.FS.Remove(aside)
}
