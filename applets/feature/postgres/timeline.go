// This file has positions in PostgreSQL's write-ahead log (WAL), timelines, and the names of the files that hold them.
// The log is divided into files of equal size, the "segments". Each promotion begins a new timeline.

package postgres

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
)

// lsn is a position in PostgreSQL's WAL, in bytes.
type lsn uint64

// parseLSN reads "1/2A". Anything else, such as NULL, is 0.
func parseLSN(text string) lsn {
	high, low, _ := strings.Cut(strings.TrimSpace(text), "/")
	h, err1 := strconv.ParseUint(high, 16, 32)
	l, err2 := strconv.ParseUint(low, 16, 32)
	if err1 != nil || err2 != nil {
		return 0
	}
	return lsn(h<<32 | l)
}

func (l lsn) String() string { return fmt.Sprintf("%X/%X", uint64(l)>>32, uint32(l)) }

// since returns how many bytes l is ahead of other, or 0.
func (l lsn) since(other lsn) uint64 { return uint64(l - min(l, other)) }

// timeline is the part of the WAL from one promotion on.
type timeline struct {
	id    uint64
	begin lsn
}

// history is the way of one server through its timelines, oldest first. It is never empty.
type history []timeline

// parseHistory reads the history file of a timeline. Each line has an ancestor and its end (PostgreSQL documentation,
// "Timelines").
func parseHistory(id uint64, file string) (h history) {
	var begin lsn
	for line := range strings.Lines(file) {
		if f := strings.Fields(line); len(f) > 1 && parseLSN(f[1]) != 0 {
			if parent, err := strconv.ParseUint(f[0], 10, 32); err == nil {
				h, begin = append(h, timeline{parent, begin}), parseLSN(f[1])
			}
		}
	}
	return append(h, timeline{id, begin})
}

// end returns where the timeline h[i] ends. The last one has no end, so its result is the highest position.
func (h history) end(i int) lsn {
	if i+1 < len(h) {
		return h[i+1].begin
	}
	return math.MaxUint64
}

// fork returns the position up to which two histories are the same. ambiguous is true if they use the same number for
// different timelines, which misleads both pg_rewind and a standby.
func (h history) fork(other history) (at lsn, ambiguous bool) {
	n := 0
	for n < min(len(h), len(other)) && h[n] == other[n] {
		n++
	}
	if n == 0 { // Not even the first timelines agree, so the histories cannot be compared.
		return 0, true
	}
	// They part where the first of them leaves their last common timeline.
	return min(h.end(n-1), other.end(n-1)), slices.ContainsFunc(h[n:], func(a timeline) bool {
		return slices.ContainsFunc(other[n:], func(b timeline) bool { return a.id == b.id })
	})
}

// walFile returns the name of the file that has the byte at a position, in segments of size bytes. A timeline that
// begins inside a segment gets a copy of its first part, so the name has the last timeline that begins before the end
// of the segment.
func (h history) walFile(at, size lsn) string {
	last := at - at%size + size - 1
	i := len(h) - 1
	for i > 0 && h[i].begin > last {
		i--
	}
	return fmt.Sprintf("%08X%08X%08X", h[i].id, uint64(at)>>32, uint64(uint32(at))/uint64(size))
}

// until returns the history without the timelines that begin at a position or later. It always keeps the first.
func (h history) until(at lsn) history {
	for len(h) > 1 && h[len(h)-1].begin >= at {
		h = h[:len(h)-1]
	}
	return h
}

// isWALFile reports whether a name begins like that of a segment.
func isWALFile(name string) bool {
	return len(name) >= walNameLength && strings.Trim(name[:walNameLength], "0123456789ABCDEF") == ""
}

// The name of a segment has three numbers of 8 hexadecimal digits: the timeline, the upper 32 bits of its position,
// and the lower 32 bits divided by the size of a segment.
const (
	walNameLength  = 24
	timelineDigits = 8
)

// isSpareSegment reports whether a file is an old segment that the server has renamed for later use, so that it has
// nothing for the position in its name. Bytes 8 to 15 of each page have its real position, in the byte order of the
// machine. name must satisfy isWALFile. A file with a suffix, or one that cannot be read, is not a spare.
func isSpareSegment(file io.ReaderAt, name string, size int64) bool {
	var position [8]byte
	high, _ := strconv.ParseUint(name[timelineDigits:2*timelineDigits], 16, 32) // isWALFile has checked the digits
	low, _ := strconv.ParseUint(name[2*timelineDigits:walNameLength], 16, 32)
	_, err := file.ReadAt(position[:], 8)
	return err == nil && len(name) == walNameLength &&
		binary.NativeEndian.Uint64(position[:]) != high<<32+low*uint64(size)
}
