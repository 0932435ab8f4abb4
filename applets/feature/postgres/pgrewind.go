// This file runs pg_rewind, and judges it by what it has done to the files. pg_rewind takes back what an old primary
// has written after the "fork", the point in the WAL at which the new primary took over. The rewindMark is a file that
// exists while the data may be half changed. An error of needsRebuild asks the caller for a whole new copy of the
// data.

package postgres

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// rewindAttempts is how often pg_rewind may fail without changing anything, while the primary takes connections. Such
// a failure may only mean that a client has taken the last free connection. Our choice.
const rewindAttempts = 3

// runRewind rewinds the data of the stopped server, with the primary as the source. pg_rewind replaces the node's own
// settings, so they are saved and put back. It leaves the rewindMark if the data may be half changed.
func (sb standby) runRewind(ctx context.Context, to *upstream, fork lsn) error {
	own, before := sb.dir.saveLocalFiles(ctx, to), sb.dir.fingerprint()
	for attempt := 1; ; attempt++ {
		o, err := sb.attemptRewind(ctx, to)
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil && !o.OK():
			return ctx.Err()
		case o.OK() && sb.call.Exists(sb.data+"/backup_label"): // A rewind ends by writing that file.
			if err := sb.dir.restoreLocalFiles(own); err != nil {
				return err
			}
			return sb.endRewind()
		case o.OK(): // pg_rewind has found nothing to do, although the data go past the fork.
			if err := sb.endRewind(); err != nil {
				return err
			}
			return needsRebuild("pg_rewind does not detect that it has WAL past %v", fork)
		}
		failed := needsRebuild("pg_rewind failed: %s", o.Summary())
		if o.ExitCode <= 0 { // It was killed.
			return failed
		}
		unchanged := before != "" && sb.dir.fingerprint() == before
		if !unchanged {
			return failed
		}
		// Nothing has changed. If the primary takes no connection, that explains the failure, and the result is that
		// error, and not a rebuild. Otherwise another attempt may work.
		_, err = sb.remote.queryWith(ctx, to, ordinaryConnection, "SELECT 1")
		if err != nil || attempt == rewindAttempts {
			endErr := sb.endRewind() // The data are whole, whatever has failed.
			return cmp.Or(endErr, err, failed)
		}
	}
}

func (sb standby) attemptRewind(ctx context.Context, to *upstream) (agents.Output, error) {
	cmd, err := sb.dir.command(sb.dir.version(), "pg_rewind", "--no-ensure-shutdown",
		"--target-pgdata", sb.call.Env.FS.Path(sb.data), "--source-server",
		sb.remote.conninfo(to.host)+" dbname=postgres")
	if err == nil {
		err = sb.asOwner(func() error { return sb.call.Env.FS.WriteFile(sb.dir.rewindMark(), nil, 0o600) })
	}
	if err != nil {
		return agents.Output{}, err
	}
	cmd.Limit = copyLimit
	return sb.call.Run(ctx, cmd)
}

// endRewind records that the data are whole.
func (sb standby) endRewind() error {
	err := errors.Join(sb.asOwner(func() error { return sb.call.Env.FS.Remove(sb.dir.rewindMark()) }),
		sb.dir.syncFolder(path.Dir(sb.dir.rewindMark())))
	if err == nil {
		sb.dir.dropSavedFiles()
	}
	return err
}

// fingerprint returns a digest that changes when a file of the database is made, written or removed, or "" if that
// cannot be told.
func (d dataDir) fingerprint() string {
	sum := sha256.New()
	add := func(file string, _ fs.DirEntry, err error) error { return describeFile(sum, file, err) }
	// WalkDir follows no links. So the tablespaces and the WAL, which may be links, each get a walk of their own.
	for _, dir := range append(d.tablespaceLinks(), walFolder, ".") {
		if d.asOwner(func() error { return filepath.WalkDir(d.call.Env.FS.Path(d.data+"/"+dir)+"/", add) }) != nil {
			return ""
		}
	}
	return string(sum.Sum(nil))
}

// describeFile writes what a fingerprint has of one file. err is that of the walk which has found the file.
func describeFile(w io.Writer, file string, err error) error {
	if errors.Is(err, os.ErrPermission) { // pg_rewind cannot enter a lost+found either.
		return nil
	}
	info, unknown := os.Lstat(file)
	if unknown == nil && !info.IsDir() { // The agent's test writes change the times of folders.
		fmt.Fprintln(w, info.Size(), info.ModTime().UnixNano())
	}
	fmt.Fprintln(w, file)
	return cmp.Or(err, unknown)
}
