package pkglock_test

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/pkglock"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestTransaction(t *testing.T) {
	t.Parallel()
	const dpkg, rpm, zypper = "/var/lib/dpkg/lock", "/var/lib/rpm/.rpm.lock", "/run/zypp.pid"
	for _, tc := range []struct {
		name, file, text string
		mode             fs.FileMode
		lock             int16
		want             string
	}{
		{"a lock file that nobody holds", dpkg, "", 0o640, unix.F_UNLCK, ""},
		{"dpkg", dpkg, "", 0o640, unix.F_WRLCK, "dpkg"},
		{"rpm", rpm, "", 0o644, unix.F_WRLCK, "rpm"},
		{"any user may take a read lock", rpm, "", 0o644, unix.F_RDLCK, ""},
		{"a file that others can write to", rpm, "", 0o666, unix.F_WRLCK, ""},
		{"zypper", zypper, "7\n", 0o644, unix.F_UNLCK, "zypper, process 7"},
		{"a zypper that was killed", zypper, "8\n", 0o644, unix.F_UNLCK, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			files := platformtest.NewEnv(t).Env.FS
			setup := errors.Join(files.MkdirAll("/proc/7", 0o755), files.MkdirAll(path.Dir(tc.file), 0o755),
				files.WriteFile(tc.file, []byte(tc.text), tc.mode))
			f, err := os.OpenFile(files.Path(tc.file), os.O_RDWR, 0)
			if err := errors.Join(setup, err); err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			// Only the lock of an open file is visible to the process that holds it.
			if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: tc.lock}); err != nil {
				t.Fatal(err)
			}
			if got := pkglock.Transaction(files); got != tc.want {
				t.Errorf("%q, want %q", got, tc.want)
			}
		})
	}
}
