// This file keeps the server's own log through a rewind. pg_rewind would replace it with the primary's.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
)

// logFiles returns the files of the logging collector, if they are inside the data folder. Where they share a folder
// with the data, only their names tell them apart.
func (d dataDir) logFiles(dir string) (names []string) {
	data := d.call.ResolveMountPoint(d.data, nil)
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

// setLogAside moves the log of a stopped server into the folder work. putBack undoes that.
// Without it, the log stays with the saved WAL. A failure only costs the log, so it does not hold up a rewind.
func (sw dataSwap) setLogAside(ctx context.Context, work string) (putBack func()) {
	dir, aside := cmp.Or(sw.dir.configured("log_directory"), "log"), work+"/log"
	if !path.IsAbs(dir) {
		dir = path.Join(sw.data, dir)
	}
	for sw.call.Exists(aside) { // An earlier attempt was interrupted.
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

// restoreLog replaces the primary's log in dir, which would pass for that of this node.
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
