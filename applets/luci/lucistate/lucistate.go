//go:build linux

// Package lucistate looks after luci's state folder as a whole: its owner, its lock, backup and restore.
// A restore is atomic, and never shortens the audit log, so that it cannot be used to hide an action.
package lucistate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/nss"
	"github.com/haobox/haobox/platform/proc"
)

// Default is the state folder without --state.
const Default = truststore.LuciDefaultDir

// enterState makes the state folder if it is missing. A process of root then switches to the user who owns the folder,
// because the service must be able to read what root's commands write.
func enterState(env platform.Env, dir string) error {
	if err := env.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		return becomeOwner(env, env.FS.Path(dir))
	}
	return nil
}

// Use prepares the state folder, and keeps a restore out of it until release is called. A process of root permanently
// becomes the user who owns the folder.
func Use(env platform.Env, dir string) (release func(), err error) {
	err = enterState(env, dir)
	if err == nil {
		err = syscall.Access(env.FS.Path(dir), unix.W_OK)
	}
	if err != nil {
		return nil, fmt.Errorf("open the state directory %s: %w; run as root, or choose a directory with --state",
			dir, err)
	}
	if release, err = lockState(env, dir, syscall.LOCK_SH); err != nil {
		return nil, fmt.Errorf("open the state directory %s: %w", dir, err)
	}
	if err := env.FS.MkdirAll(dir+"/certs", 0o700); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// giveToLuci gives a folder to the user luci, if there is one.
func giveToLuci(env platform.Env, dir string) error {
	u, err := nss.FindUser(context.Background(), env, "luci", nss.Fresh)
	if errors.Is(err, nss.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return os.Chown(dir, u.UID, u.GID)
}

// becomeOwner permanently switches this process from root to the owner of dir. It does nothing if that is root. The
// default folder is first given to the user luci, but only while it is empty.
func becomeOwner(env platform.Env, dir string) error {
	files, _ := os.ReadDir(dir) // A folder that cannot be read counts as empty.
	if dir == Default && len(files) == 0 {
		if err := giveToLuci(env, dir); err != nil {
			return err
		}
	}
	var owner syscall.Stat_t
	if err := syscall.Stat(dir, &owner); err != nil {
		return err
	}
	if owner.Uid == 0 {
		return nil
	}
	return proc.Become(int(owner.Uid), int(owner.Gid))
}

// AsOwner lets root call f with the rights of the state folder's owner, and then takes back its own. They change for
// the whole process.
func AsOwner(fsys platform.FS, dir string, f func() error) error {
	var owner syscall.Stat_t
	if err := syscall.Stat(fsys.Path(dir), &owner); err != nil {
		return fmt.Errorf("open the state directory %s: %w", dir, err)
	}
	return asUser(int(owner.Uid), int(owner.Gid), f)
}

// asUser lets root call f with the rights of a user, and then restores the effective user and group. The supplementary
// groups are dropped, and are not restored. For anybody but root, it just calls f.
func asUser(uid, gid int, f func() error) error {
	if os.Getuid() != 0 || uid == os.Geteuid() {
		return f()
	}
	// Only root may change the groups, so each switch goes through root, and sets the user last.
	switchTo := func(uid, gid int) error {
		return errors.Join(syscall.Seteuid(0), syscall.Setgroups(nil), syscall.Setegid(gid), syscall.Seteuid(uid))
	}
	oldUser, oldGroup := os.Geteuid(), os.Getegid()
	err := switchTo(uid, gid)
	if err == nil {
		err = f()
	}
	restoreErr := switchTo(oldUser, oldGroup)
	return cmp.Or(err, restoreErr)
}
