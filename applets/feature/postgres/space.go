// This file finds room for a base backup on disks that still have the old data. A base backup is the copy of the
// primary with which a standby is rebuilt.
//
// In this file, "to" is the primary, and "fresh" is the folder that will get the copy. A location is a tablespace or
// the WAL's folder: link is its name in the data folder, and dir is where it is on this node.

package postgres

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform/pgsql"
	"github.com/haobox/haobox/platform/volume"
)

// sizeSQL adds up the files below a folder of the primary, without the temporary ones. pg_database_size would be
// simpler, but the role with which standbys log in may not call it for every database.
const sizeSQL = `WITH RECURSIVE f (name, size, isdir) AS (SELECT %s::text, 0::bigint, true UNION ALL
	SELECT f.name || '/' || e, s.size, s.isdir FROM f, pg_ls_dir(CASE WHEN f.isdir THEN f.name END, true, false) e,
		pg_stat_file(f.name || '/' || e, true) s WHERE e !~ '^(pgsql_tmp|t[0-9]|lost.found)')
	SELECT sum(size) FROM f`

// demand is the room that a base backup needs on the file system of a folder, in bytes.
type demand struct {
	dir  string
	size uint64
}

// demands returns one demand for each file system. A size that the primary does not tell counts as 0.
func (sb standby) demands(ctx context.Context, to *upstream, fresh string, locations []location) (all []demand) {
	for _, at := range append([]location{{link: "base", dir: fresh}}, locations...) {
		if at.link == walFolder {
			continue // It gets only what the primary writes meanwhile.
		}
		row, err := sb.remote.query(ctx, to, fmt.Sprintf(sizeSQL, pgsql.Literal(at.link)))
		if err != nil {
			continue
		}
		size, _ := strconv.ParseUint(row[0], 10, 64) // query returns at least one field.
		i := slices.IndexFunc(all, func(d demand) bool { return !sb.dir.onDifferentMounts(d.dir, at.dir) })
		if i < 0 {
			i = len(all)
			margin := 2 * uint64(to.segment) // Each file system gets two WAL segments to spare.
			all = append(all, demand{dir: at.dir, size: margin})
		}
		all[i].size += size
	}
	return all
}

// makeRoom deletes the old data if an administrator has asked for that. Otherwise it refuses a base backup that does
// not fit beside them, which would fill the disk and load the primary again with every attempt.
func (sb standby) makeRoom(ctx context.Context, to *upstream, fresh string, locations []location) error {
	if sb.rebuildAsked() && sb.meta("delete_old") == "true" {
		// Delete nothing unless the programs of the primary's version are installed here.
		if _, err := sb.dir.binFolder(to.version); err != nil {
			return err
		}
		sb.call.Noticef("Deleting the old data of %s, as requested", sb.call.Instance())
		return sb.swap.deleteOld(locations)
	}
	filled, err := sb.dir.hasData()
	if !filled {
		// Without old data, the size is not checked. The copy may fit even if it looks too large, because a file
		// system may compress it. err is nil unless the folder could not be read.
		return err
	}
	for _, d := range sb.demands(ctx, to, fresh, locations) {
		if free, err := volume.Room(sb.call.Env.FS.Path(d.dir)); err == nil && free < d.size {
			return fmt.Errorf("the data of %s needs %d MB, and the disk of %s has %d MB free; %s", to.node,
				d.size>>20, d.dir, free>>20, sb.roomAdvice())
		}
	}
	return nil
}

func (sb standby) roomAdvice() string {
	return fmt.Sprintf(`free up space, or run "haobox postgres rebuild %s %s --delete-old"`,
		shell.Word(cmp.Or(sb.meta("service"), "SERVICE")), sb.meta("on_node"))
}

// deleteOld deletes the tables and the WAL, after prepareRebuild. Settings and logs stay for moveAside. The folder of
// the control file goes first, and in one step, so that the rest no longer counts as data.
func (sw dataSwap) deleteOld(locations []location) error {
	const doomed = "haobox.deleted"
	err := sw.asOwner(func() error {
		return sw.call.Env.FS.Rename(sw.data+"/"+controlFolder, sw.data+"/"+doomed)
	})
	if err == nil || os.IsNotExist(err) {
		err = sw.dir.syncFolder(sw.data)
	}
	if err != nil {
		return fmt.Errorf("delete the old data in %s: %w", sw.data, err)
	}
	wal, _ := sw.dir.entries(sw.data + "/" + walFolder) // Damaged data may have none.
	if err := sw.removeEntries(sw.data, []string{doomed, "base"}); err != nil {
		return err
	}
	if err := sw.removeEntries(sw.data+"/"+walFolder, wal); err != nil {
		return err
	}
	prefix := "PG_" + sw.dir.version() + "_"
	for _, at := range locations {
		if at.link == walFolder || sw.dir.linkTarget(at.link) == "" {
			continue
		}
		names, _ := sw.dir.entries(sw.data + "/" + at.link)
		// Other servers may use the same tablespace, so only the folders of this major version are deleted.
		own := without(names, func(name string) bool { return !strings.HasPrefix(name, prefix) })
		if err := sw.removeEntries(at.dir, own); err != nil {
			return err
		}
	}
	return nil
}

// removeEntries deletes entries of a folder, with all that is below them. It goes on after a failure, and returns the
// first one.
func (sw dataSwap) removeEntries(dir string, names []string) error {
	return sw.asOwner(func() (err error) {
		for _, name := range names {
			removeErr := os.RemoveAll(sw.call.Env.FS.Path(dir + "/" + name))
			err = cmp.Or(err, removeErr)
		}
		return err
	})
}
