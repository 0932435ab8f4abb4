package storage

import "github.com/haobox/haobox/platform/filetree"

// copyAttributes gives a folder the owner, the permissions and the extended attributes of another.
func copyAttributes(from, to string) error {
	return filetree.Tree{Dir: from, IgnoreXattrs: filetree.OwnXattrs()}.CopyAttributes(to)
}

func syncDisk(dir string) error { return filetree.Tree{Dir: dir}.Sync() }
