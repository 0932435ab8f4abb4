package device_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestCheckWatchdog(t *testing.T) {
	t.Parallel()
	const sysfs = "/sys/class/watchdog/watchdog0/"
	for name, tc := range map[string]struct {
		path, file, text string
		// flags are those with which this process has /dev/watchdog0 open.
		flags int
		want  string
	}{
		"free":                     {"/dev/watchdog", "identity", "z Watchdog", unix.O_PATH, "<nil>"},
		"missing":                  {"/dev/watchdog1", "identity", "", unix.O_PATH, "diag288_wdt"},
		"softdog":                  {"/dev/watchdog", "identity", "Software Watchdog", unix.O_PATH, "is softdog"},
		"nowayout":                 {"/dev/watchdog", "nowayout", "1", unix.O_PATH, "nowayout=0"},
		"in use by its other name": {"/dev/watchdog", "identity", "", unix.O_WRONLY, "is in use by"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			files := platformtest.NewEnv(t).FS
			err := errors.Join(files.MkdirAll(sysfs, 0o755), files.MkdirAll("/dev", 0o755),
				files.WriteFile("/dev/watchdog", nil, 0o600), files.WriteFile("/dev/watchdog0", nil, 0o600),
				files.WriteFile(sysfs+tc.file, []byte(tc.text), 0o600), os.Symlink("/proc", files.Path("/proc")))
			held, openErr := os.OpenFile(files.Path("/dev/watchdog0"), tc.flags, 0)
			if err != nil || openErr != nil {
				t.Fatal(err, openErr)
			}
			defer held.Close()
			err = device.Checker{FS: files}.CheckWatchdog(&config.Quorumd{Watchdog: tc.path, Fencing: true})
			if !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
