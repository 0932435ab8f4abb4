package config

import (
	"fmt"
	"io/fs"
	"path"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// Read reads a file for Parse.
func Read(fsys platform.FS, name string) ([]byte, error) {
	return platform.ReadFileAtMost(fsys, name, sizelimit.Config)
}

// maxLinks is how many symlinks Target follows: as many as the kernel,
// path_resolution(7).
const maxLinks = 40

// Target follows the symlinks of name, and returns the file that Write replaces. A configuration that is kept
// elsewhere must change there, and the link must stay.
func Target(fsys platform.FS, name string) string {
	for range maxLinks {
		to, err := fsys.Readlink(name)
		if err != nil { // It is not a symlink, or does not exist yet.
			return name
		}
		if !path.IsAbs(to) {
			to = path.Join(path.Dir(name), to)
		}
		name = to
	}
	return name
}

// newMode is the mode of a new file. Other users cannot read it, because it may hold passwords.
const newMode fs.FileMode = 0o640

// Write replaces or creates a file. An existing file keeps its mode, and symlinks to it stay intact.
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
