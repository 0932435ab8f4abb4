// This file finds the ends of records in WAL files. The layout is the same in PostgreSQL 13 to 18, in the byte order
// of the machine (xlog_internal.h, xlogrecord.h and pg_control.h of the server's headers).
//
// The WAL is a stream of records, and an lsn is a byte position in it. The stream is stored in files called segments,
// which consist of pages. Each page begins with a header, and each record links to the one before it. Every promotion
// begins a new timeline. A history lists the timelines that lead to the present one, and so says which file has a
// position.

package postgres

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"sync"
)

// These are sizes in bytes.
const (
	// pageHeader begins a page, and longPageHeader the first page of a segment.
	pageHeader, longPageHeader = 24, 40
	recordHeader               = 24
	recordAlignment            = 8
	// These are the extremes with which PostgreSQL can be built and set up.
	minPage, maxPage, maxSegment = 1 << 10, 64 << 10, 1 << 30
)

// These are the offsets of the fields in the header of a page. The last three are only in a long one.
const (
	pageMagic, pageFlags, pageTimeline, pageAddress, pageRest = 0, 2, 4, 8, 16
	pageSystem, pageSegmentSize, pagePageSize                 = 24, 32, 36
)

// These are the flags of a page.
const (
	// pageContinues says that it begins with the rest of a record.
	pageContinues = 1
	// pageOverwrites says that a crash has lost that rest, and that a new record is in its place.
	pageOverwrites = 8
)

// These are the offsets of the fields in the header of a record.
const recordLength, recordPrevious, recordInfo, recordManager, recordSum = 0, 8, 16, 17, 20

// A record of walManager with the kind walSwitch uses up the rest of its segment.
const walManager, walSwitch, kindMask = 0, 0x40, 0xF0

// A record of walManager with the kind walShutdown is a shutdown checkpoint. transactionManager writes the commits.
const walShutdown, transactionManager = 0, 1

// noLimit is a position after all WAL.
const noLimit = lsn(math.MaxUint64)

var native = binary.NativeEndian

var castagnoli = sync.OnceValue(func() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) })

// walFormat is what all WAL files of a database have in common.
type walFormat struct {
	system        uint64 // the system identifier of the database
	magic         uint16 // the version of the WAL format
	page, segment lsn    // their sizes in bytes
}

// parseFormat reads the first bytes of a segment. It reports false if they are not a header.
func parseFormat(header [longPageHeader]byte) (walFormat, bool) {
	f := walFormat{native.Uint64(header[pageSystem:]), native.Uint16(header[pageMagic:]),
		lsn(native.Uint32(header[pagePageSize:])), lsn(native.Uint32(header[pageSegmentSize:]))}
	powersOfTwo := f.page&(f.page-1) == 0 && f.segment&(f.segment-1) == 0
	inRange := minPage <= f.page && f.page <= min(maxPage, f.segment) && f.segment <= maxSegment
	return f, powersOfTwo && inRange
}

// roundUp rounds a position up to a multiple of unit, which must be a power of two.
func roundUp(at, unit lsn) lsn { return (at + unit - 1) &^ (unit - 1) }

// walReader reads the WAL along one history. The caller must call close.
type walReader struct {
	walFormat
	history history
	// data is the data folder. Its files must have ReadAt.
	data fs.FS
	// err is the first failure to read a file. No result counts after it. A missing or short file is only the end.
	err error
	// at is the position after the last byte that was asked for, whether that was valid or not.
	at lsn

	// file is the open segment or nil, and name is its path in data.
	file fs.File
	name string
	// buffer has the valid page at the position loaded, or is empty.
	buffer []byte
	loaded lsn
}

func (r *walReader) close() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
	}
	r.file, r.name = nil, ""
}

// open makes file the segment that has a position, and reports whether there is one.
func (r *walReader) open(at lsn) bool {
	name := "pg_wal/" + r.history.walFile(at, r.segment)
	if name == r.name || r.err != nil {
		return r.err == nil
	}
	r.close()
	file, err := r.data.Open(name)
	if err == nil {
		r.file, r.name = file, name
	} else if !errors.Is(err, fs.ErrNotExist) {
		r.err = err
	}
	return err == nil
}

// load reads the page that begins at a position, and reports whether it belongs there. The server reuses old files,
// even those of a timeline that it has left.
func (r *walReader) load(page lsn) bool {
	if len(r.buffer) > 0 && r.loaded == page {
		return true
	}
	if cap(r.buffer) == 0 {
		r.buffer = make([]byte, r.page)
	}
	b := r.buffer[:r.page]
	r.buffer = b[:0] // The buffer counts as empty until the new page has proven valid.
	if !r.open(page) {
		return false
	}
	if err := readAt(r.file, b, int64(page%r.segment)); err != nil {
		if !errors.Is(err, io.EOF) {
			r.err = err
		}
		return false
	}
	if !r.belongsAt(b, page) {
		return false
	}
	r.buffer, r.loaded = b, page
	return true
}

// belongsAt reports whether the header of the page b is the one that this WAL has at a position.
func (r *walReader) belongsAt(b []byte, page lsn) bool {
	if native.Uint16(b[pageMagic:]) != r.magic || lsn(native.Uint64(b[pageAddress:])) != page {
		return false
	}
	// The page must be from the timeline that was current at its position: the last one that begins there or before.
	written := r.history.until(page + 1)
	if uint64(native.Uint32(b[pageTimeline:])) != written[len(written)-1].id {
		return false
	}
	beginsSegment := page%r.segment == 0
	return !beginsSegment || native.Uint64(b[pageSystem:]) == r.system
}

func readAt(file fs.File, b []byte, offset int64) error {
	random, ok := file.(io.ReaderAt)
	if !ok {
		return errors.ErrUnsupported
	}
	_, err := random.ReadAt(b, offset)
	return err
}

// content returns where the records of a page begin.
func (r *walReader) content(page lsn) lsn {
	if page%r.segment == 0 {
		return page + longPageHeader
	}
	return page + pageHeader
}

// rest returns how many bytes are left of the record with which the loaded page begins.
func (r *walReader) rest() lsn {
	if native.Uint16(r.buffer[pageFlags:])&pageContinues == 0 {
		return 0
	}
	return lsn(native.Uint32(r.buffer[pageRest:]))
}

// record is a complete record with the right checksum.
type record struct {
	// start is its first byte, and stop is the position after its last one. end also includes the padding after it, so
	// the next record follows there.
	start, stop, end lsn
	// manager is the part of PostgreSQL that has written it, and kind is its type within that part.
	manager, kind byte
}

func (r record) isShutdown() bool { return r.manager == walManager && r.kind == walShutdown }

// read returns the record at a position, or after the page header there. follows is given the record's start and its
// link to the previous record, and must accept that link. This tells the record from old data in a reused file.
//
// A record, and even its header, may span pages. Each pass of the loop takes the part that is on one page:
//
//  1. The first recordHeader bytes are collected in header. As soon as that is complete, the link is checked.
//  2. The bytes after the header are added to the checksum.
//  3. If the record goes on, the next page must say that it begins with exactly the bytes that are missing.
//
// PostgreSQL adds the header to the checksum last. r.at is advanced before each test, so that after a failure it tells
// which bytes were needed.
func (r *walReader) read(at lsn, follows func(start, previous lsn) bool) (rec record, ok bool) {
	page := at - at%r.page
	rec.start = max(at, r.content(page))
	r.at = rec.start + recordAlignment
	if at%recordAlignment != 0 || !r.load(page) {
		return rec, false
	}
	if at == page && r.rest() != 0 { // The page begins in the middle of a record.
		return rec, false
	}
	length := lsn(native.Uint32(r.buffer[rec.start-page+recordLength:]))
	if length < recordHeader {
		return rec, false
	}
	var header [recordHeader]byte
	var sum uint32
	for done, from := lsn(0), rec.start; ; from = r.content(page) {
		part := r.buffer[from-page : min(r.page, from-page+length-done)]
		n := copy(header[min(done, recordHeader):], part) // n bytes of this part belong to the header.
		r.at = from + lsn(n)
		done += lsn(len(part))
		completesHeader := n > 0 && done >= recordHeader
		if completesHeader && !follows(rec.start, lsn(native.Uint64(header[recordPrevious:]))) {
			return rec, false
		}
		r.at = from + lsn(len(part))
		sum = crc32.Update(sum, castagnoli(), part[n:])
		if done == length {
			break
		}
		page += r.page
		r.at = r.content(page)
		if !r.load(page) {
			return rec, false
		}
		if r.rest() == 0 && native.Uint16(r.buffer[pageFlags:])&pageOverwrites != 0 {
			return r.read(page, follows) // A crash has cut this record off, and the next one begins on this page.
		}
		if r.rest() != length-done {
			return rec, false
		}
	}
	rec.stop, rec.end, rec.manager = r.at, roundUp(r.at, recordAlignment), header[recordManager]
	rec.kind = header[recordInfo] & kindMask
	if rec.manager == walManager && rec.kind == walSwitch {
		rec.end = roundUp(rec.end, r.segment)
	}
	return rec, crc32.Update(sum, castagnoli(), header[:recordSum]) == native.Uint32(header[recordSum:])
}

// anyLink is for a position at which a record is known to begin.
func anyLink(start, previous lsn) bool { return previous < start }

// scan returns the last record that ends at limit or before, of the unbroken series from a position on.
func (r *walReader) scan(from, limit lsn, follows func(start, previous lsn) bool) (last record, found bool) {
	linked := func(_, previous lsn) bool { return previous == last.start }
	for from < limit {
		next, ok := r.read(from, follows)
		if !ok || next.end > limit {
			break
		}
		last, found = next, true
		from, follows = next.end, linked
	}
	return last, found
}

// last returns the last record that ends at limit or before. To avoid reading all WAL, it goes back page by page from
// near until it finds a record, and scans forward from there. It goes back no further than floor, where a record must
// begin.
func (r *walReader) last(floor, near, limit lsn) (record, bool) {
	// What is left in a reused file links to a position that is more than a segment back.
	recent := func(start, previous lsn) bool { return previous < start && start-previous <= r.segment }
	near -= near % r.page
	for page := near; page > floor; page -= r.page {
		if page != near && !r.open(page) { // The segments in front of a missing one are of no use.
			break
		}
		if !r.load(page) {
			continue
		}
		if first := roundUp(r.content(page)+r.rest(), recordAlignment); first < page+r.page {
			if last, found := r.scan(first, limit, recent); found {
				return last, true
			}
		}
	}
	return r.scan(floor, limit, anyLink)
}

// lastSegment returns the beginning of the last segment in the unbroken series after a position, or that position.
// The server completes and flushes each segment before it begins the next one.
func (r *walReader) lastSegment(at lsn) lsn {
	// next > at guards against an overflow.
	for next := at - at%r.segment + r.segment; next > at && r.load(next); next += r.segment {
		at = next
	}
	return at
}

// flush makes sure that a record is on the disk. A server that has died may only have written it.
func (r *walReader) flush(rec record) {
	if !r.open(rec.stop - 1) {
		return
	}
	if file, ok := r.file.(interface{ Sync() error }); ok {
		r.err = file.Sync()
	}
}
