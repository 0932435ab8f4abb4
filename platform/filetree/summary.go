// Package filetree summarizes and compares directory trees. It never follows a symbolic link inside a tree. Its calls
// may hang with the disk.
package filetree

import "time"

// Summary describes what is below a directory.
type Summary struct {
	// Entries counts everything, and Files all but the directories.
	Entries int `json:"entries,omitempty"`
	Files   int `json:"files,omitempty"`
	// Bytes is the disk space that the files use.
	Bytes uint64 `json:"bytes,omitempty"`
	// Changed is the newest modification time of a file.
	Changed time.Time `json:"changed,omitzero"`
	// Digest is the same for two trees with the same names and contents. In a large tree, the size and the
	// modification time of a file stand for its contents.
	Digest string `json:"digest,omitempty"`
}
