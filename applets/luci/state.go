//go:build linux

package luci

import (
	"os"
	"os/user"
	"strconv"
	"syscall"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const stateDir = "/var/lib/luci"

// enterState makes the state folder. Root then becomes the folder's owner: the service
// must be able to read what root's commands write.
func enterState(fsys platform.FS, dir string) error {
	if err := fsys.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := becomeOwner(fsys.Path(dir)); err != nil {
			return err
		}
	}
	return fsys.MkdirAll(dir+"/certs", 0o700)
}

func becomeOwner(dir string) error {
	if files, _ := os.ReadDir(dir); dir == stateDir && len(files) == 0 {
		if u, err := user.Lookup("luci"); err == nil {
			uid, _ := strconv.Atoi(u.Uid)
			gid, _ := strconv.Atoi(u.Gid)
			if err := os.Chown(dir, uid, gid); err != nil {
				return err
			}
		}
	}
	var owner syscall.Stat_t
	if err := syscall.Stat(dir, &owner); err != nil || owner.Uid == 0 {
		return err
	}
	return proc.Become(int(owner.Uid), int(owner.Gid))
}
