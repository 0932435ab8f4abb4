package inventory

import (
	"io/fs"
	"syscall"
)

// changeTime returns when a file's inode was last changed. Unlike the time of modification, no copy preserves it.
func changeTime(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ctim.Nano()
	}
	return 0
}
