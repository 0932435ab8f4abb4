package phasim

import (
	"errors"
	"io/fs"
	"os"
	"path"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/platform"
)

// foreignUser is the owner of a planted flag file: nobody, on most systems.
const foreignUser = 65534

// PlantFlag injects a fault: it replaces the flag file of a simulated node with a stale, damaged or hostile one. The
// flag file tells the KSYS startup monitor that PowerHA has already run the start script on the node, and the monitor
// must not be misled by such a file. i.What is one of the kinds of injection that begin with "flag ".
func PlantFlag(env platform.Env, d *Dir, w *World, i Injection) error {
	n := w.Node(i.Node)
	dir := env.FS.Path(path.Join(d.Root(n.Name), ksys.DefaultConfig().StateDir))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	p := path.Join(dir, ksys.FlagFile)
	if err := os.Remove(p); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	switch i.What {
	case "flag symlink":
		return os.Symlink("/etc/passwd", p)
	case "flag fifo":
		return unix.Mknod(p, unix.S_IFIFO|0o600, 0)
	case "flag foreign-owner":
		if err := os.WriteFile(p, nil, 0o600); err != nil {
			return err
		}
		return os.Chown(p, foreignUser, foreignUser)
	case "flag stale":
		f := ksys.Flag{Node: n.Name, State: ksys.FlagStarted, Created: w.Clock(), Boot: "an earlier boot", PID: 1}
		return os.WriteFile(p, f.Encode(), 0o600)
	}
	// The remaining kind is "flag empty". The monitor takes the age of such a file from its modification time, so
	// that must come from the simulated clock.
	if err := os.WriteFile(p, nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(p, w.Clock(), w.Clock())
}
