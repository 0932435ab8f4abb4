//go:build linux

// This file writes a backup of luci's state folder, and reads one for a restore.

package lucistate

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/tempfile"
)

// A backup is a tar file with gzip, which a passphrase encrypts. It has formatFile, and then the state folder.
const (
	formatFile = ".luci-backup"
	formatText = "haobox luci backup, format 1\n"
	// keyFile is in every state folder that luci has used.
	keyFile = "certs/privkey.pem"
)

// These limits of a backup are our choice.
const (
	maxName = 1024
	// maxPasses is how often a backup reads the files that have changed meanwhile.
	maxPasses = 100
)

// files are the contents of a state folder, by their names in it.
type files map[string][]byte

// isState reports whether a name in the folder belongs to the state. Names that begin with a dot do not:
// they are the lock, files that are being written, and states from before a restore.
func isState(name string) bool {
	if !fs.ValidPath(name) || len(name) > maxName {
		return false
	}
	return name != "lost+found" && !strings.Contains("/"+name, "/.")
}

// isLog reports whether a file belongs to the audit log, which only grows.
func isLog(name string) bool { return strings.HasPrefix(name, "audit.jsonl") }

// budget counts files against the limits, so that luci writes no backup that it would refuse.
type budget struct{ files, bytes int64 }

func (b *budget) add(name string, size int64) error {
	b.files, b.bytes = b.files+1, b.bytes+size
	if err := sizelimit.LuciBackupFile.Check(int(size)); err != nil {
		return fmt.Errorf("%q is %w", name, err)
	}
	return cmp.Or(sizelimit.LuciBackupFiles.Check(int(b.files)), sizelimit.LuciBackup.Check(int(b.bytes)))
}

func unchanged(old, now fs.FileInfo) bool {
	return os.SameFile(old, now) && old.ModTime().Equal(now.ModTime()) && old.Size() == now.Size()
}

// snapshot returns the files as they were at one moment, although luci may be running. It walks the folder again and
// again, and reads the files that have changed, until one pass finds no change. That is enough, because luci replaces
// each file as a whole. The exception is the audit log, which may grow without causing another pass.
func snapshot(dir fs.FS) (files, error) {
	all, lastPass := files{}, map[string]fs.FileInfo{}
	for range maxPasses {
		thisPass, changed, size := map[string]fs.FileInfo{}, false, budget{}
		err := fs.WalkDir(dir, ".", func(name string, e fs.DirEntry, err error) error {
			// A folder outside the state is skipped before err is looked at. e is nil only for ".".
			foreign := name != "." && !isState(name)
			if foreign && e.IsDir() {
				return fs.SkipDir
			}
			if err != nil {
				return err
			}
			if e.IsDir() || !isState(name) {
				return nil
			}
			info, err := fs.Stat(dir, name) // host.pem may be a link
			if err == nil && !info.Mode().IsRegular() {
				err = fmt.Errorf("%s is not a plain file; move it out of the directory", name)
			}
			if err == nil {
				err = size.add(name, info.Size())
			}
			// old is nil for a new file. unchanged is false then, because os.SameFile is.
			old := lastPass[name]
			if err == nil && !unchanged(old, info) {
				logHasGrown := isLog(name) && os.SameFile(old, info)
				changed = changed || !logHasGrown
				all[name], err = fs.ReadFile(dir, name)
			}
			if err == nil {
				thisPass[name] = info
			} else if errors.Is(err, fs.ErrNotExist) {
				err = nil // It has just been removed.
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		maps.DeleteFunc(all, func(name string, _ []byte) bool { return thisPass[name] == nil })
		if !changed && len(thisPass) == len(lastPass) { // Fewer files mean that one was removed.
			return all, nil
		}
		lastPass = thisPass
	}
	return nil, fmt.Errorf("the files have changed %d times in a row; try again", maxPasses)
}

// pack returns the backup. All its files have the time now.
func (all files) pack(now time.Time) ([]byte, error) {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	w := tar.NewWriter(z)
	add := func(name string, text []byte) error {
		err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(text)), ModTime: now})
		if err == nil {
			_, err = w.Write(text)
		}
		return err
	}
	err := add(formatFile, []byte(formatText))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err == nil {
			err = add(name, all[name])
		}
	}
	err = errors.Join(err, w.Close(), z.Close())
	return out.Bytes(), err
}

var errNoBackup = errors.New("this is not a backup that this release of luci can read")

// unpack reads a backup to its end, and checks all of it.
func unpack(from io.Reader) (files, error) {
	z, err := gzip.NewReader(from)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", errNoBackup, err)
	}
	// tar reads some headers by itself, so they need a limit too.
	const overheadPerFile = 4 * maxName // for its headers, a long name, and padding
	plain := io.LimitReader(z, int64(sizelimit.LuciBackup.Max()+sizelimit.LuciBackupFiles.Max()*overheadPerFile))
	all, size, r := files{}, budget{}, tar.NewReader(plain)
	for {
		h, err := r.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return nil, fmt.Errorf("it is damaged: %w", err)
		}
		if err := size.add(h.Name, h.Size); err != nil {
			return nil, err
		}
		name := strings.TrimPrefix(h.Name, "./")
		_, twice := all[name]
		inStateFolder := name == "" || isState(path.Clean(name))
		switch {
		case h.Typeflag == tar.TypeDir && inStateFolder:
			continue // A backup has folders if somebody has packed it again with tar.
		case name != formatFile && !isState(name):
			return nil, fmt.Errorf("%.100q is not a name in luci's directory", h.Name)
		case h.Typeflag != tar.TypeReg:
			return nil, fmt.Errorf("%q is not a plain file", name)
		case twice:
			return nil, fmt.Errorf("it has %q twice", name)
		}
		if all[name], err = io.ReadAll(r); err != nil {
			return nil, fmt.Errorf("it is damaged: %w", err)
		}
	}
	// gzip checks its sum at the end, after tar's padding.
	const maxPadding = 1 << 20
	if _, err := io.CopyN(io.Discard, z, maxPadding); err != io.EOF {
		return nil, fmt.Errorf("it is damaged: %w", cmp.Or(err, errors.New("it has trailing data")))
	}
	if string(all[formatFile]) != formatText || len(all[keyFile]) == 0 {
		return nil, errNoBackup
	}
	delete(all, formatFile)
	return all, nil
}

// checkTarget refuses places where a backup would do harm.
func checkTarget(env platform.Env, dir, file string) error {
	if file == "-" {
		if out, ok := env.Stdout.(*os.File); ok {
			if _, err := unix.IoctlGetTermios(int(out.Fd()), unix.TCGETS); err == nil {
				return errors.New("standard output is a terminal; send it to a file or a pipe")
			}
		}
	} else if info, err := env.FS.Lstat(file); err == nil && !info.Mode().IsRegular() {
		return errors.New(`that is not a plain file; name one, or "-" for standard output`)
	} else if strings.HasPrefix(file, dir+"/") {
		return errors.New("that is in the state directory; choose a place outside of it")
	}
	return nil
}

// Backup writes the state in dir to file, or to standard output for "-". Root writes the file with its own rights.
// It reads the folder with those of its owner, who could otherwise plant a link to a file that only root may read.
func Backup(env platform.Env, dir, file string, protection passphrase.Source) error {
	var owner syscall.Stat_t
	err := syscall.Stat(env.FS.Path(dir), &owner)
	if err == nil {
		err = syscall.Access(env.FS.Path(dir), unix.W_OK)
	}
	if err != nil {
		return fmt.Errorf("%w; run as root, and name the directory that luci uses with --state", err)
	}
	if !exists(env.FS.Path(dir + "/" + keyFile)) {
		return errors.New("luci has never used that directory; name the right one with --state")
	}
	if err := checkTarget(env, dir, file); err != nil {
		return err
	}
	phrase, err := protection.New()
	if err != nil {
		return err
	}
	callerUID, callerGID := os.Geteuid(), os.Getegid()
	write := func() error {
		all, err := snapshot(os.DirFS(env.FS.Path(dir)))
		if err != nil {
			return err
		}
		packed, err := all.pack(env.Clock.Now())
		if err == nil {
			packed, err = phrase.Encrypt(packed)
		}
		if err != nil {
			return err
		}
		if file == "-" {
			_, err = env.Stdout.Write(packed)
			return err
		}
		// FS.WriteFile would keep a stricter mode of the old file, with which its owner may be unable to read it.
		return asUser(callerUID, callerGID, func() error { return tempfile.Replace(env.FS.Path(file), packed, 0o600) })
	}
	return asUser(int(owner.Uid), int(owner.Gid), func() error {
		release, err := lockState(env, dir, syscall.LOCK_SH)
		if err != nil {
			return err
		}
		defer release()
		return luci.New(luci.Options{Env: env, Dir: dir}).Record("luci", "Back up the state to "+file, write)
	})
}
