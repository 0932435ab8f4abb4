// This file rebuilds an instance from a base backup of the primary.

package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"path"
	"strings"
)

const (
	// stageName is the subfolder in which a base backup is collected, inside the folder that it will fill.
	stageName = "haobox.incomplete"
	// controlFolder has the control file, without which no server starts. When data are moved, it is removed first and
	// put back last, so that no server can start on a half-moved folder.
	controlFolder = "global"
	walFolder     = "pg_wal"
)

// rebuild takes a base backup of the primary, to, into a fresh folder, and then exchanges the old data for it. The old
// data are not touched before the backup is complete, unless an administrator has asked to delete them. This node's
// own files, such as its configuration, are carried over.
func (sb standby) rebuild(ctx context.Context, to *upstream) error {
	if err := sb.server.stopTemporarily(ctx); err != nil {
		return err
	}
	own := sb.dir.saveLocalFiles(ctx, to)
	locations, err := sb.locations(ctx, to)
	if err != nil {
		return err
	}
	fresh, err := sb.swap.prepareRebuild(locations)
	if err != nil {
		return err
	}
	if err := sb.remote.ensureSlot(ctx, to); err != nil {
		return err
	}
	if err := sb.makeRoom(ctx, to, fresh, locations); err != nil {
		return err
	}
	// The administrator's clone_command comes first. If there is none, or it fails, the primary is copied.
	if !sb.clone(ctx, to, fresh, locations) {
		err = sb.remote.baseBackup(ctx, to, fresh, locations...)
	}
	// Without standby.signal, the copy would start as a second primary. Write it now, because this node may fail
	// before it starts the server.
	if err == nil {
		err = sb.asOwner(func() error { return sb.call.Env.FS.WriteFile(fresh+"/standby.signal", nil, 0o600) })
	}
	if err == nil {
		err = sb.dir.writeLocalFiles(fresh, own)
	}
	if err == nil {
		err = sb.swap.moveAside(ctx, fresh, sb.dir.keptName("old"), locations)
	}
	if err != nil {
		sb.call.Warn(sb.swap.clearStages(fresh, locations))
		return err
	}
	// Keep what an unfinished pg_rewind has left. Its mark must not stay, or the new data would count as half changed.
	if work := path.Dir(sb.dir.rewindMark()); sb.call.Exists(work) {
		if err := sb.dir.move(work, sb.dir.keptName("diverged")); err != nil {
			return err
		}
	}
	if err := sb.swap.install(ctx, fresh, locations); err != nil {
		return fmt.Errorf("put the new data into %s: %w", sb.data, err)
	}
	sb.call.Report.Rebuilt = true
	defer sb.dir.dropSavedFiles() // The new data have had these files since before they were installed.
	if err := sb.dir.restoreLocalFiles(own); err != nil {
		return err
	}
	return sb.conf.validate(ctx)
}

// locations returns where the WAL and the primary's tablespaces belong on this node. The WAL is listed only if it is a
// link or a mount. A tablespace goes where the link in the old data points, or else to the same path as on the
// primary.
func (sb standby) locations(ctx context.Context, to *upstream) (all []location, err error) {
	if dir := sb.dir.linkTarget(walFolder); dir != "" {
		all = append(all, location{link: walFolder, dir: dir})
	} else if dir := sb.data + "/" + walFolder; sb.dir.onDifferentMounts(dir, sb.data) {
		all = append(all, location{link: walFolder, dir: dir})
	}
	// The result is "OID:PATH OID:PATH ...". The paths are in hex, because they may contain spaces and colons.
	row, err := sb.remote.query(ctx, to, `SELECT string_agg(oid || ':' || encode(textsend(l), 'hex'), ' ')
		FROM pg_tablespace, pg_tablespace_location(oid) l WHERE starts_with(l, '/')`)
	if err != nil {
		return nil, err
	}
	for word := range strings.FieldsSeq(row[0]) {
		oid, digits, _ := strings.Cut(word, ":")
		source, err := hex.DecodeString(digits)
		if err != nil || strings.Trim(oid, "0123456789") != "" {
			return nil, fmt.Errorf("unexpected response from %s", to.node)
		}
		link := "pg_tblspc/" + oid
		all = append(all, location{link, cmp.Or(sb.dir.linkTarget(link), string(source)), string(source)})
	}
	return all, nil
}
