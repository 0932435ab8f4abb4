//go:build linux

// Package mounttable reads a table in the format of proc_pid_mountinfo(5), however long its lines are.
package mounttable

import (
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/haobox/haobox/platform"
)

// maxField is the longest field, in bytes, that goes through the library. That refuses a whole table for one line
// of 64 KiB, and any user can make such a line: by moving the folders above a mount of FUSE, or with an overlay.
const maxField = 8 << 10

// Parse returns the mounts in the order of the table. It replaces each overlong field with a short stand-in, has the
// library parse the result, and then puts the original paths and file system options back.
func Parse(table []byte) ([]*mountinfo.Info, error) {
	text := string(table)
	var short strings.Builder
	long := map[string]string{} // The keys stand in for long fields. No field has a zero byte.
	for text != "" {
		end := strings.IndexAny(text, " \n")
		if end < 0 {
			end = len(text)
		}
		field, next := text[:end], min(end+1, len(text))
		if len(field) > maxField {
			standIn := "\x00" + strconv.Itoa(len(long))
			long[standIn], field = field, standIn
		}
		short.WriteString(field)
		short.WriteString(text[end:next])
		text = text[next:]
	}
	mounts, err := mountinfo.GetMountsFromReader(strings.NewReader(short.String()), nil)
	for _, m := range mounts {
		for _, path := range []*string{&m.Root, &m.Mountpoint, &m.Source} {
			if field, isLong := long[*path]; isLong {
				*path = platform.UnescapePath(field)
			}
		}
		if field, isLong := long[m.VFSOptions]; isLong {
			m.VFSOptions = field
		}
	}
	return mounts, err
}
