package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/tempfile"
)

// rooted is the real file system below a folder.
type rooted struct {
	root string
	// run, if not empty, stands for /run and /var/run.
	run string
	// cluster, if not empty, is the root of clusterFolders while root is empty.
	cluster string
}

// clusterFolders have the configuration, the state, the sockets and the logs of a node.
var clusterFolders = []string{
	"/etc/cluster", "/etc/corosync", "/etc/haobox", "/run/cluster", "/run/haobox", "/var/run/cluster",
	"/var/lib/corosync", "/var/lib/haobox", "/var/lib/luci", "/var/lib/ricci", "/var/log/cluster",
}

// NewFS returns the real file system below root; "" means /.
func NewFS(root string) platform.FS { return newRooted(root) }

func newRooted(root string) rooted {
	if root == "/" {
		return rooted{}
	}
	return rooted{root: root}
}

// isClusterFile reports whether a name is one of clusterFolders, or below one.
func isClusterFile(name string) bool {
	name = filepath.Clean(name) + "/"
	return slices.ContainsFunc(clusterFolders, func(dir string) bool { return strings.HasPrefix(name, dir+"/") })
}

// belowRun returns the rest of a name that begins with /run or /var/run.
func belowRun(name string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(strings.TrimPrefix(filepath.Clean("/"+name), "/var"), "/run")
	wholeElement := rest == "" || rest[0] == '/'
	return rest, ok && wholeElement
}

// create calls f, which makes the file name. If that is in /run and the file system is full, it frees some of the
// space that package reserve has set aside, and calls f again.
func (r rooted) create(name string, f func() error) error {
	if _, ok := belowRun(name); ok {
		return reserve.Use(r, f)
	}
	return f()
}

func (r rooted) Path(name string) string {
	if r.run != "" {
		if rest, ok := belowRun(name); ok {
			return filepath.Join(r.run, rest)
		}
	}
	switch {
	case r.root != "":
		return filepath.Join(r.root, filepath.Clean("/"+name))
	case r.cluster != "" && isClusterFile(name):
		return filepath.Join(r.cluster, filepath.Clean(name))
	}
	return name
}

func (r rooted) Open(name string) (platform.File, error) { return r.OpenFile(name, os.O_RDONLY, 0) }

func (r rooted) OpenFile(name string, flag int, perm fs.FileMode) (platform.File, error) {
	f, err := os.OpenFile(r.Path(name), flag, perm)
	if platform.Full(err) { // The file system has no space left, so try again with the reserve.
		err = r.create(name, func() (err error) {
			f, err = os.OpenFile(r.Path(name), flag, perm)
			return err
		})
	}
	if err != nil {
		return nil, err // Returning f would put a nil *os.File into an interface that is not nil.
	}
	return f, nil
}

func (r rooted) ReadFile(name string) ([]byte, error) {
	if strings.HasPrefix(name, "/proc/") || strings.HasPrefix(name, "/sys/") {
		return platform.ReadKernelFile(r.Path(name))
	}
	f, err := os.Open(r.Path(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return sizelimit.OtherFile.ReadFile(f, f.Name())
}

func (r rooted) WriteFile(name string, data []byte, perm fs.FileMode) error {
	return r.create(name, func() error { return replaceFile(r.Path(name), data, perm) })
}

// replaceFile replaces a file atomically and durably. The new file gets perm, less the permissions that the old one
// did not have, so a write never makes a file more accessible.
func replaceFile(p string, data []byte, perm fs.FileMode) error {
	if old, err := os.Lstat(p); err == nil && old.Mode().IsRegular() {
		perm &= old.Mode()
	}
	return tempfile.Replace(p, data, perm)
}

func (r rooted) Stat(name string) (fs.FileInfo, error)      { return os.Stat(r.Path(name)) }
func (r rooted) Lstat(name string) (fs.FileInfo, error)     { return os.Lstat(r.Path(name)) }
func (r rooted) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(r.Path(name)) }
func (r rooted) Readlink(name string) (string, error)       { return os.Readlink(r.Path(name)) }
func (r rooted) Rename(from, to string) error               { return os.Rename(r.Path(from), r.Path(to)) }
func (r rooted) Remove(name string) error                   { return os.Remove(r.Path(name)) }
func (r rooted) OpenRoot(name string) (*os.Root, error)     { return os.OpenRoot(r.Path(name)) }

func (r rooted) Symlink(target, name string) error {
	return r.create(name, func() error { return os.Symlink(target, r.Path(name)) })
}

func (r rooted) MkdirAll(name string, perm fs.FileMode) error {
	return r.create(name, func() error { return os.MkdirAll(r.Path(name), perm) })
}
