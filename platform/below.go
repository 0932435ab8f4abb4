package platform

import (
	"io/fs"
	"os"
	"path"
)

// Below returns a view of files in which the folder root appears as /. No name leads out of root through "..", but a
// symbolic link can, so this is not a security boundary.
func Below(files FS, root string) FS { return below{files, root} }

type below struct {
	fs   FS
	root string
}

// at returns the name in the underlying file system. Cleaning it as an absolute path first drops any leading "..".
func (b below) at(name string) string { return path.Join(b.root, path.Clean("/"+name)) }

func (b below) Path(name string) string                    { return b.fs.Path(b.at(name)) }
func (b below) Open(name string) (File, error)             { return b.fs.Open(b.at(name)) }
func (b below) ReadFile(name string) ([]byte, error)       { return b.fs.ReadFile(b.at(name)) }
func (b below) Stat(name string) (fs.FileInfo, error)      { return b.fs.Stat(b.at(name)) }
func (b below) Lstat(name string) (fs.FileInfo, error)     { return b.fs.Lstat(b.at(name)) }
func (b below) ReadDir(name string) ([]fs.DirEntry, error) { return b.fs.ReadDir(b.at(name)) }
func (b below) Readlink(name string) (string, error)       { return b.fs.Readlink(b.at(name)) }
func (b below) Symlink(target, name string) error          { return b.fs.Symlink(target, b.at(name)) }
func (b below) Rename(from, to string) error               { return b.fs.Rename(b.at(from), b.at(to)) }
func (b below) Remove(name string) error                   { return b.fs.Remove(b.at(name)) }
func (b below) OpenRoot(name string) (*os.Root, error)     { return b.fs.OpenRoot(b.at(name)) }
func (b below) MkdirAll(name string, perm fs.FileMode) error {
	return b.fs.MkdirAll(b.at(name), perm)
}
func (b below) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	return b.fs.OpenFile(b.at(name), flag, perm)
}
func (b below) WriteFile(name string, data []byte, perm fs.FileMode) error {
	return b.fs.WriteFile(b.at(name), data, perm)
}
