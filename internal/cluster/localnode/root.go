package localnode

import (
	"errors"
	"os"
	"path"
	"syscall"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// RootAdvice ends the error of a user who lacks the permission for something on a node.
const RootAdvice = "run the command as root"

// ErrNotRoot is the whole answer to a user who may not look at the node.
var ErrNotRoot = errors.New("permission denied; " + RootAdvice)

// CheckRoot returns ErrNotRoot if the node belongs to another user, so that whatever a command found out about it
// would be wrong. Users may run nodes of their own below HAOBOX_ROOT or HAOBOX_RUN.
func CheckRoot(env platform.Env) error { return checkOwner(env.FS, os.Geteuid()) }

// checkOwner takes the owner of the node from the folder of the running configuration or, if that cannot be examined,
// from the folder of cluster.conf. If neither can, no node is known to be there, and any user passes.
func checkOwner(files platform.FS, uid int) error {
	if uid == 0 {
		return nil
	}
	for _, file := range []string{config.RunningPath, config.Path} {
		info, err := files.Stat(path.Dir(file))
		if err != nil {
			continue
		}
		if st, ok := info.Sys().(*syscall.Stat_t); ok && int(st.Uid) != uid {
			return ErrNotRoot
		}
		break
	}
	return nil
}
