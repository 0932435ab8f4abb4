package config

import (
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Read reads a file for Parse. What is longer than Parse takes, or has no end
// (a device), is cut behind that length, so that Parse says so.
func Read(fsys platform.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, xmldoc.MaxSize+1))
}

// maxLinks is how many symlinks Target follows: as many as the kernel,
// path_resolution(7).
const maxLinks = 40

// Target is the file that is written to replace name: where symlinks lead,
// because a configuration that is kept elsewhere is to change there.
func Target(fsys platform.FS, name string) string {
	for range maxLinks {
		to, err := fsys.Readlink(name)
		if err != nil {
			return name
		}
		if !path.IsAbs(to) {
			to = path.Join(path.Dir(name), to)
		}
		name = to
	}
	return name
}

// newMode is that of a file that is made: it may hold passwords.
const newMode fs.FileMode = 0o640

// Write replaces a file, or makes it. Its mode stays, and symlinks to it.
func Write(fsys platform.FS, name string, text []byte) error {
	target, mode := Target(fsys, name), newMode
	if info, err := fsys.Stat(target); err == nil {
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a file", name)
		}
		mode = info.Mode().Perm()
	}
	return fsys.WriteFile(target, text, mode)
}

// Load reads and decodes a cluster.conf, without validating it. The error of a missing file is fs.ErrNotExist.
func Load(fsys platform.FS, name string) (*Config, error) {
	text, err := Read(fsys, name)
	if err != nil {
		return nil, err
	}
	doc, err := Parse(name, text)
	if err != nil {
		return nil, err
	}
	return Decode(doc), nil
}
