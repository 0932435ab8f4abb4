//go:build !linux

package inventory

import "io/fs"

// changeTime is not needed here, because only Linux runs units.
func changeTime(fs.FileInfo) int64 { return 0 }
