//go:build linux

package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// ArmedPath exists for as long as the machine's watchdog is armed. It has the timeout, and the process of qdiskd that
// feeds it. A boot removes it.
const ArmedPath = RunDir + "/qdiskd.armed"

// RecordArmed writes ArmedPath for this process. If /run is full, it makes a symlink whose target is the same text,
// because a short symlink needs no data block.
func RecordArmed(files platform.FS, timeout time.Duration) error {
	text := fmt.Sprint(timeout, " ", os.Getpid())
	err := files.WriteFile(ArmedPath, []byte(text), 0o644)
	if platform.Full(err) {
		return files.Symlink(text, ArmedPath)
	}
	return err
}

// ReadArmed returns what RecordArmed has written. pid is 0 if the text has none.
func ReadArmed(files platform.FS) (timeout time.Duration, pid int, err error) {
	text, err := files.Readlink(ArmedPath)
	if err != nil {
		content, err := files.ReadFile(ArmedPath)
		if err != nil {
			return 0, 0, err
		}
		text = string(content)
	}
	first, second, _ := strings.Cut(text, " ")
	pid, _ = strconv.Atoi(second)
	timeout, err = time.ParseDuration(first)
	return timeout, pid, err
}

// ResetDue reports whether the watchdog is about to reset this machine, because the qdiskd that armed it has ended.
// qdiskd itself must not call it.
func ResetDue(files platform.FS) (bool, error) {
	// Look for the process before the file. A qdiskd that stops cleanly removes the file and then ends. In the other
	// order, such a stop between the two checks would look like a crash.
	running, err := proc.LockHolder(files.Path(lockPath(string(api.Qdiskd)))) // the PID of the present qdiskd, or 0
	if err != nil {
		return false, err
	}
	_, feeder, err := ReadArmed(files)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return feeder != 0 && feeder != running, nil
}
