//go:build linux

// This file replaces luci's state by a backup, in a way that survives a crash. It cannot rename the state folder as a
// whole, because that may be a mount point, and luci cannot write to its parent. So it moves the entries:
//  1. It writes the backup's files to the folder "unpacked". A crash up to here changes nothing.
//  2. It renames "unpacked" to "decided". This commits the restore.
//  3. It moves the present state into "displaced", and renames "decided" to "arriving".
//  4. It moves the entries of "arriving" into the state folder, and keeps "displaced" under a name with the time.
//
// After a crash, the next process that locks the folder sees "decided" or "arriving", and continues from there.

package lucistate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// lockFile and the other names are relative to the state folder.
	lockFile = "/.lock"
	workDir  = "/.restore"
	// unpacked is being written, and counts for nothing.
	unpacked = workDir + "/unpacked"
	// decided is complete. The present state is moving to displaced.
	decided   = workDir + "/decided"
	displaced = workDir + "/displaced"
	// arriving is moving into the folder.
	arriving = workDir + "/arriving"
	// previous, with the time, is what displaced becomes.
	previous = "/.before-restore-"
)

func exists(name string) bool { _, err := os.Lstat(name); return err == nil }

// lockState takes the lock of the folder: LOCK_EX for a restore, and LOCK_SH for all else. It finishes a
// restore that was interrupted.
func lockState(env platform.Env, dir string, how int) (release func(), err error) {
	dir = env.FS.Path(dir)
	f, err := os.OpenFile(dir+lockFile, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	// lock takes the lock, or changes its kind. It never waits. The advice in its error depends on how, not on kind: a
	// restore is kept out by a running luci, and anybody else by a restore.
	lock := func(kind int) error {
		err := syscall.Flock(int(f.Fd()), kind|syscall.LOCK_NB)
		if err != syscall.EWOULDBLOCK { // This includes success.
			return err
		}
		if how == syscall.LOCK_EX {
			return errors.New(`luci is using the directory; stop it first with "systemctl stop haobox-luci"`)
		}
		return errors.New("a restore is running; try again when it has ended")
	}
	err = lock(how)
	if err == nil && restoreUnfinished(dir) {
		// Finishing needs the exclusive lock. Afterwards, go back to the kind that the caller wants.
		err = lock(syscall.LOCK_EX)
		if err == nil {
			env.Log.Warn("finishing a restore that was interrupted")
			_, err = finishRestore(env, dir)
			lockErr := lock(how)
			err = cmp.Or(err, lockErr)
		}
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return func() {
		// Close alone would not release the lock while a child that is being started has a copy of the descriptor.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		f.Close()
	}, nil
}

// restoreUnfinished reports whether a restore was decided, and has not been completed.
func restoreUnfinished(dir string) bool { return exists(dir+decided) || exists(dir+arriving) }

// Restore replaces the state in dir by the backup in file, or on standard input for "-".
// Root opens the file, and then enterState makes it the folder's owner for all else.
func Restore(env platform.Env, dir, file string, protection passphrase.Source) error {
	from := env.Stdin
	if file != "-" {
		f, err := env.FS.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		from = f
	}
	from, err := protection.Decrypt(from, sizelimit.LuciBackup)
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := enterState(env, dir); err != nil {
		return err
	}
	all, err := unpack(from)
	if err == nil {
		var release func()
		release, err = lockState(env, dir, syscall.LOCK_EX)
		if err == nil {
			defer release()
		}
	}
	// An error from above is returned inside Record, so that the audit log has the failed attempt too.
	return luci.New(luci.Options{Env: env, Dir: dir}).Record("luci", "Restore the state from "+file, func() error {
		if err == nil {
			err = prepareRestore(env, dir, all)
		}
		if err != nil {
			return fmt.Errorf("nothing was changed: %w", err)
		}
		kept, err := finishRestore(env, env.FS.Path(dir))
		if err == nil {
			fmt.Fprintf(env.Stdout,
				"Users, passwords and permissions are now those of the backup.\nThe previous state is in %s\n", kept)
		}
		return err
	})
}

// prepareRestore writes the new state beside the present one, and then commits to it in one step. folder is the state
// folder as env.FS names it, and dir its real path for package os.
func prepareRestore(env platform.Env, folder string, all files) error {
	dir := env.FS.Path(folder)
	logs, err := inspectState(dir)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(dir + workDir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir+displaced, 0o700); err != nil {
		return err
	}
	all.mergeLogs(logs)
	err = all.writeTo(env.FS, folder+unpacked)
	if err == nil {
		err = advance(dir, unpacked, decided)
	}
	if err != nil {
		_ = os.RemoveAll(dir + workDir) // If this fails too, the next restore removes the folder.
	}
	return err
}

// inspectState returns the files of the present audit log. It fails if a folder of the present state could not be
// moved, so that the restore is refused before it is decided.
func inspectState(dir string) (logs files, err error) {
	entries, err := os.ReadDir(dir)
	logs = files{}
	for _, e := range entries {
		name := dir + "/" + e.Name()
		isStateFolder := e.IsDir() && isState(e.Name())
		if err == nil && isLog(e.Name()) {
			logs[e.Name()], err = os.ReadFile(name)
		} else if isStateFolder && unix.Access(name, unix.W_OK) != nil {
			return nil, fmt.Errorf("cannot move %s away; give it to the owner of the state directory", name)
		}
	}
	return logs, err
}

// writeTo writes the files below a folder.
func (all files) writeTo(fsys platform.FS, folder string) error {
	for name, text := range all {
		name = folder + "/" + name
		if err := fsys.MkdirAll(path.Dir(name), 0o700); err != nil {
			return err
		}
		if err := fsys.WriteFile(name, text, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// mergeLogs keeps a restore from erasing the audit log. Each log file gets those lines of the backup that the present
// logs lack, followed by its present contents.
func (all files) mergeLogs(logs files) {
	has := map[string]bool{}
	for _, text := range logs {
		for line := range bytes.Lines(text) {
			has[string(line)] = true
		}
	}
	for name, text := range all {
		if !isLog(name) {
			continue
		}
		lines := slices.DeleteFunc(slices.Collect(bytes.Lines(text)), func(line []byte) bool {
			incomplete := !bytes.HasSuffix(line, []byte("\n")) // luci was writing it during the backup.
			return has[string(line)] || incomplete
		})
		if len(lines) > 0 {
			all[name] = slices.Concat(lines...)
		} else {
			delete(all, name)
		}
	}
	for name, text := range logs {
		all[name] = append(all[name], text...)
	}
}

// advance renames a folder of the restore. What was done before reaches the disk first, and then the new name.
func advance(dir, from, to string) error {
	if err := syncFolders(dir, dir+displaced, dir+from); err != nil {
		return err
	}
	if err := os.Rename(dir+from, dir+to); err != nil {
		return err
	}
	return syncFolders(dir+workDir, dir)
}

func syncFolders(names ...string) error {
	for _, name := range names {
		f, err := os.Open(name)
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finishRestore carries out a restore that is decided, from wherever it has got to. It returns the folder
// with the previous state.
func finishRestore(env platform.Env, dir string) (kept string, err error) {
	if exists(dir + decided) {
		err = moveAll(dir, dir+displaced)
		if err == nil {
			err = advance(dir, decided, arriving)
		}
	}
	if err == nil {
		err = moveAll(dir+arriving, dir)
	}
	kept = previous + env.Clock.Now().Format("20060102-150405.000")
	if err == nil && exists(dir+displaced) {
		err = advance(dir, displaced, kept)
	}
	if err != nil {
		return "", fmt.Errorf("%w; when that is fixed, the next run of luci finishes the restore", err)
	}
	return dir + kept, os.RemoveAll(dir + workDir)
}

// moveAll moves the state from one folder into another.
func moveAll(from, to string) error {
	entries, err := os.ReadDir(from)
	for _, e := range entries {
		if err == nil && isState(e.Name()) {
			err = os.Rename(from+"/"+e.Name(), to+"/"+e.Name())
		}
	}
	return err
}
