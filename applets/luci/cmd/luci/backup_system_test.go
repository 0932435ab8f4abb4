//go:build linux && system

package luci

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestBackup_AsRoot: the backup is root's, the folder stays its owner's, and the owner gets nothing of root's by a
// link.
func TestBackup_AsRoot(t *testing.T) {
	const owner = 4711
	c, roots := newConsole(t), t.TempDir()
	c.dir = platformtest.ShortDir(t)
	check(t, os.Chown(c.dir, owner, owner))
	check(t, os.Chmod(roots, 0o700))
	c.must(password, "--set-password", "ann")
	c.must(password, "--backup", roots+"/backup")
	if info := must(os.Stat(roots + "/backup")); info.Mode() != 0o600 || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Errorf("the backup is %+v", info)
	}
	c.must(password, "--restore", roots+"/backup")
	check(t, filepath.WalkDir(c.dir, func(name string, e fs.DirEntry, err error) error {
		info, public := must(os.Lstat(name)), name == c.dir || e.Name() == "cacert.pem"
		if info.Mode()&0o077 != 0 && !public || info.Sys().(*syscall.Stat_t).Uid != owner {
			t.Errorf("%s is %+v", name, info)
		}
		return err
	}))

	before := string(must(os.ReadFile(roots + "/backup")))
	check(t, os.Symlink(roots+"/backup", c.dir+"/link"))
	out, err := c.command(password, "--backup", roots+"/backup").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "permission denied") ||
		string(must(os.ReadFile(roots+"/backup"))) != before {
		t.Errorf("a backup with a link to a file of root: %v, %s", err, out)
	}
}
