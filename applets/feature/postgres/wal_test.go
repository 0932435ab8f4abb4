package postgres

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"testing"
	"testing/fstest"
)

// testWAL writes a data folder with small pages and segments. TestReal_PositionsAreExact has the real thing.
type testWAL struct {
	files   fstest.MapFS
	history history
	// previous is the start of the last record, and ends has the ends of all.
	previous lsn
	ends     []lsn
}

const smallPage, smallSegment = minPage, 4 * minPage

var smallFormat = walFormat{system: 7, magic: 0xD110, page: smallPage, segment: smallSegment}

func newTestWAL() *testWAL {
	w := &testWAL{files: fstest.MapFS{}, history: parseHistory(1, ""), previous: 100, ends: []lsn{smallSegment}}
	control := make([]byte, controlSize)
	native.PutUint64(control[controlSystem:], smallFormat.system)
	native.PutUint64(control[controlCheckpoint:], smallSegment+longPageHeader)
	native.PutUint32(control[controlTimeline:], 1)
	native.PutUint32(control[288:], crc32.Checksum(control[:288], castagnoli()))
	w.files["global/pg_control"] = &fstest.MapFile{Data: control}
	return w.add(100, 0)
}

func (w *testWAL) end() lsn { return w.ends[len(w.ends)-1] }

// from returns the rest of the segment from a position on.
func (w *testWAL) from(at lsn) []byte {
	name := "pg_wal/" + w.history.walFile(at, smallSegment)
	if w.files[name] == nil {
		w.files[name] = &fstest.MapFile{Data: make([]byte, smallSegment)}
	}
	return w.files[name].Data[at%smallSegment:]
}

// beginPage writes the header of a page, and returns where its content begins.
func (w *testWAL) beginPage(at lsn, rest int) lsn {
	b := w.from(at)
	native.PutUint16(b[pageMagic:], smallFormat.magic)
	native.PutUint16(b[pageFlags:], uint16(min(rest, pageContinues)))
	native.PutUint32(b[pageTimeline:], uint32(w.history[len(w.history)-1].id))
	native.PutUint64(b[pageAddress:], uint64(at))
	native.PutUint32(b[pageRest:], uint32(rest))
	if at%smallSegment != 0 {
		return at + pageHeader
	}
	native.PutUint64(b[pageSystem:], smallFormat.system)
	native.PutUint32(b[pageSegmentSize:], smallSegment)
	native.PutUint32(b[pagePageSize:], smallPage)
	return at + longPageHeader
}

// add writes a record of walManager.
func (w *testWAL) add(length int, kind byte) *testWAL { return w.addOf(walManager, length, kind) }

func (w *testWAL) addOf(manager byte, length int, kind byte) *testWAL {
	rec, at := append(make([]byte, recordHeader), bytes.Repeat([]byte{'x'}, length-recordHeader)...), w.end()
	native.PutUint32(rec[recordLength:], uint32(length))
	native.PutUint64(rec[recordPrevious:], uint64(w.previous))
	rec[recordInfo], rec[recordManager] = kind, manager
	native.PutUint32(rec[recordSum:],
		crc32.Update(crc32.Checksum(rec[recordHeader:], castagnoli()), castagnoli(), rec[:recordSum]))
	if at%smallPage == 0 {
		at = w.beginPage(at, 0)
	}
	for w.previous = at; ; at = w.beginPage(at, len(rec)) {
		n := copy(w.from(at)[:smallPage-at%smallPage], rec)
		if rec, at = rec[n:], at+lsn(n); len(rec) == 0 {
			break
		}
	}
	if kind == walSwitch {
		at = roundUp(at, smallSegment)
	}
	w.ends = append(w.ends, roundUp(at, recordAlignment))
	return w
}

// promote begins the next timeline, without a record.
func (w *testWAL) promote() *testWAL {
	file, start, next := "", w.end()-w.end()%smallSegment, w.history[len(w.history)-1].id+1
	for i, t := range w.history {
		file += fmt.Sprintf("%d\t%v\n", t.id, min(w.history.end(i), w.end()))
	}
	old := w.from(start)[:w.end()-start]
	w.files["pg_wal/"+historyName(next)], w.history = &fstest.MapFile{Data: []byte(file)}, parseHistory(next, file)
	copy(w.from(start), old)
	return w
}

// TestWAL_Ends lets records end all over a page and a segment, and cuts them off at every offset.
func TestWAL_Ends(t *testing.T) {
	t.Parallel()
	for length := recordHeader; length < 2*smallSegment; length += recordAlignment + length/smallPage*16 {
		w := newTestWAL().add(length, 0).add(50, 0).add(recordHeader, byte(length/recordAlignment%2*walSwitch))
		for _, replayed := range append(w.ends[1:], 0) {
			if got, err := readExtent(w.files, replayed, w.end()); err != nil || got.end != w.end() || got.damaged {
				t.Fatalf("length %d, from %v: %+v, %v; want %v", length, replayed, got, err, w.end())
			}
		}
	}
	w := newTestWAL().add(smallPage-160, 0).add(50, 0).add(2*smallSegment, 0).add(60, 0).add(smallPage, 0)
	for at, i := w.end()-1, len(w.ends)-2; at >= w.ends[1]; at-- {
		if at < w.ends[i] {
			i--
		}
		if got, err := readFlushed(w.files, walExtent{}, at); err != nil || got.end != w.ends[i] {
			t.Fatalf("flushed up to %v: %v, %v; want %v", at, got.end, err, w.ends[i])
		}
		if at%recordAlignment != 0 {
			continue
		}
		copy(w.from(at), "leftover")
		if got, err := readExtent(w.files, 0, at); err != nil || got.end != w.ends[i] || got.damaged {
			t.Fatalf("received up to %v: %+v, %v; want %v", at, got, err, w.ends[i])
		}
	}
}

func TestWAL_Holding(t *testing.T) {
	t.Parallel()
	// Each case changes WAL that ends in its first page, and returns the end and the timeline that it should have.
	for name, change := range map[string]func(w *testWAL) (lsn, uint32){
		"a promotion":                  func(w *testWAL) (lsn, uint32) { return w.promote().add(40, 0).end(), 2 },
		"a promotion without a record": func(w *testWAL) (lsn, uint32) { return w.promote().end(), 1 },
		"a promotion after a switch": func(w *testWAL) (lsn, uint32) {
			return w.add(recordHeader, walSwitch).promote().add(40, 0).end(), 2
		},
		"the history of another instance": func(w *testWAL) (lsn, uint32) {
			w.files["pg_wal/00000002.history"] = &fstest.MapFile{Data: []byte("1 " + w.end().String())}
			return w.add(2*smallSegment, 0).end(), 1
		},
		"a timeline that forks before the checkpoint": func(w *testWAL) (lsn, uint32) {
			other := &testWAL{files: w.files, history: parseHistory(2, "1 0/1000"), ends: []lsn{smallSegment}}
			w.files["pg_wal/00000002.history"] = &fstest.MapFile{Data: []byte("1 0/1000")}
			other.add(500, 0)
			return w.end(), 1
		},
		"a reused segment of the old timeline": func(w *testWAL) (lsn, uint32) {
			old := newTestWAL().add(smallSegment, 0).add(50, 0)
			w.files["pg_wal/000000020000000000000002"] = old.files["pg_wal/000000010000000000000002"]
			return w.promote().add(40, 0).end(), 2
		},
		"a reused segment": func(w *testWAL) (lsn, uint32) {
			w.files["pg_wal/000000010000000000000002"] = w.files["pg_wal/000000010000000000000001"]
			return w.end(), 1
		},
		"a segment of another database": func(w *testWAL) (lsn, uint32) {
			end := w.add(recordHeader, walSwitch).end()
			w.add(50, 0).from(end)[pageSystem]++
			return end, 1
		},
		"an old record behind the end": func(w *testWAL) (lsn, uint32) {
			end := w.add(2*smallSegment, 0).end()
			w.previous = smallSegment
			w.add(50, 0)
			return end, 1
		},
		"a wrong checksum": func(w *testWAL) (lsn, uint32) {
			end := w.end()
			w.add(50, 0).add(50, 0).from(end)[30]++
			return end, 1
		},
		"the rest of a record is overwritten": func(w *testWAL) (lsn, uint32) {
			previous, page := w.previous, lsn(smallSegment+smallPage)
			w.add(smallPage, 0)
			w.previous, w.ends = previous, append(w.ends, page)
			native.PutUint16(w.add(400, 0).from(page)[pageFlags:], pageOverwrites)
			return w.end(), 1
		},
		"the label of a backup": func(w *testWAL) (lsn, uint32) {
			at := w.add(smallSegment, 0).end().String()
			w.files["backup_label"] = &fstest.MapFile{Data: []byte("START WAL LOCATION: " + at +
				" (file 000000010000000000000002)\nCHECKPOINT LOCATION: " + at + "\n")}
			w.files["pg_wal/000000010000000000000001"].Data = nil
			return w.add(50, 0).add(3*smallSegment, 0).end(), 1
		},
	} {
		w := newTestWAL()
		end, id := change(w)
		got, err := readExtent(w.files, 0, 0)
		if err != nil || got.end != end || got.position().Timeline().ID != id {
			t.Errorf("%s: %v, %v; want %v on timeline %d", name, got.position(), err, end, id)
		}
	}
}

// failingFS cannot open one file.
type failingFS struct {
	fs.FS
	name string
}

func (f failingFS) Open(name string) (fs.File, error) {
	if name == f.name {
		return nil, fs.ErrPermission
	}
	return f.FS.Open(name)
}

// TestWAL_Faults: what cannot be read is not taken for the end.
func TestWAL_Faults(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(smallSegment, 0).promote().add(40, 0).add(smallSegment, 0).add(50, 0).add(50, 0)
	for name := range w.files {
		if got, err := readExtent(failingFS{w.files, name}, 0, 0); err == nil && got.end != w.end() {
			t.Errorf("without %s, the WAL ends at %v, want %v", name, got.end, w.end())
		}
	}
	w.from(w.end() - 20)[0]++
	if got, err := readExtent(w.files, 0, w.end()); err != nil || !got.damaged {
		t.Errorf("a record that was received is wrong: %+v, %v", got, err)
	}
	maps.DeleteFunc(w.files, func(name string, _ *fstest.MapFile) bool { return isWALFile(name[len("pg_wal/"):]) })
	if _, err := readExtent(w.files, 0, 0); !errors.As(err, &missingWAL{}) {
		t.Errorf("without WAL: %v", err)
	}
	w.files["global/pg_control"].Data[controlCheckpoint]++
	if _, err := readExtent(w.files, 0, 0); !errors.Is(err, errControl) {
		t.Errorf("with a damaged control file: %v", err)
	}
}

func FuzzReadHolding(f *testing.F) {
	w := newTestWAL().add(smallPage, 0).add(recordHeader, walSwitch).promote().add(40, 0)
	f.Add(w.files["pg_wal/000000010000000000000001"].Data, w.from(2*smallSegment), "1 0/2000", "", uint64(w.end()))
	f.Add([]byte{}, w.from(2*smallSegment), "1 FFFFFFFF/FFFFFFF8", "CHECKPOINT LOCATION: FFFFFFFF/FFFFFFF8",
		uint64(noLimit))
	f.Fuzz(func(t *testing.T, first, second []byte, history, label string, at uint64) {
		files := fstest.MapFS{
			"global/pg_control": w.files["global/pg_control"], "backup_label": {Data: []byte(label)},
			"pg_wal/000000010000000000000001": {Data: first}, "pg_wal/000000020000000000000002": {Data: second},
			"pg_wal/00000002.history": {Data: []byte(history)},
		}
		_, _ = parseControl(first)
		_, _ = readExtent(files, lsn(at), lsn(at))
		if got, _ := readFlushed(files, walExtent{}, lsn(at)); got.end > lsn(at) {
			t.Errorf("%v is beyond %v", got.end, lsn(at))
		}
	})
}

func TestParseFormat(t *testing.T) {
	t.Parallel()
	for sizes, want := range map[[2]uint32]bool{
		{minPage, minPage}: true, {maxPage, maxSegment}: true, {minPage / 2, maxPage}: false,
		{minPage, 3 * minPage}: false, {minPage, 2 * maxSegment}: false, {2 * maxPage, maxSegment}: false,
	} {
		var header [longPageHeader]byte
		native.PutUint32(header[pagePageSize:], sizes[0])
		native.PutUint32(header[pageSegmentSize:], sizes[1])
		if _, ok := parseFormat(header); ok != want {
			t.Errorf("pages of %d and segments of %d bytes: want %t", sizes[0], sizes[1], want)
		}
	}
}

func (w *testWAL) reader(data fs.FS) *walReader {
	return &walReader{walFormat: smallFormat, history: w.history, data: data}
}

// Each case spoils a record that goes on in the second page, although its checksum stays right.
func TestWALReader_Refuses(t *testing.T) {
	t.Parallel()
	const page = smallSegment + smallPage
	for name, spoil := range map[string]func(header []byte){
		"another version":            func(b []byte) { b[pageMagic]++ },
		"another address":            func(b []byte) { b[pageAddress+1]++ },
		"another timeline":           func(b []byte) { b[pageTimeline]++ },
		"no continuation":            func(b []byte) { native.PutUint16(b[pageFlags:], 0) },
		"the rest of another record": func(b []byte) { b[pageRest]++ },
	} {
		w := newTestWAL().add(smallPage, 0)
		spoil(w.from(page))
		if _, ok := w.reader(w.files).read(w.ends[1], anyLink); ok {
			t.Errorf("%s is taken", name)
		}
	}
	// A record that follows a torn one counts only if the server has marked its page.
	w := newTestWAL().add(smallPage, 0)
	w.ends = append(w.ends, page)
	if _, ok := w.add(50, 0).reader(w.files).read(w.ends[1], anyLink); ok {
		t.Error("a page without the mark overwrites a record")
	}
	native.PutUint16(w.from(page)[pageFlags:], pageContinues)
	native.PutUint32(w.from(page)[pageRest:], 50)
	if _, ok := w.reader(w.files).read(page, anyLink); ok {
		t.Error("the rest of a record is taken for a record")
	}
	w = newTestWAL()
	w.ends = append(w.ends, w.end()+4)
	if _, ok := w.add(50, 0).reader(w.files).read(w.ends[2], anyLink); ok {
		t.Error("a record that is not aligned is taken")
	}
}

func TestWALReader_Reads(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(smallPage, 0).addOf(transactionManager, 48, walSwitch)
	native.PutUint16(w.from(smallSegment + smallPage)[pageFlags:], pageContinues|pageOverwrites)
	if rec, ok := w.reader(w.files).scan(smallSegment, noLimit, anyLink); !ok || rec.end != w.ends[2]+48 {
		t.Errorf("a page that continues overwrites nothing, and a commit ends no segment: %+v", rec)
	}
}

// A record links to an earlier one. That is asked once, as soon as the header is whole.
func TestWALReader_Links(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(smallPage, 0)
	for _, ahead := range []lsn{0, 8} {
		end := w.end()
		w.previous = end + ahead
		r := w.add(recordHeader, 0).reader(w.files)
		if _, ok := r.read(end, anyLink); ok {
			t.Errorf("a link %d bytes ahead is taken", ahead)
		}
		if last, _ := r.last(smallSegment, end, noLimit); last.end != end {
			t.Errorf("with a link %d bytes ahead, the WAL ends at %v", ahead, last.end)
		}
		w.ends = w.ends[:len(w.ends)-1]
	}
	asked := 0
	w.reader(w.files).read(w.ends[1], func(_, _ lsn) bool { asked++; return true })
	if asked != 1 {
		t.Errorf("asked %d times", asked)
	}
}

// The search for the last record stays between its floor and the first missing segment.
func TestWALReader_Last(t *testing.T) {
	t.Parallel()
	// The third record links to one that begins exactly a segment earlier. No record begins at noRecord.
	const noRecord = smallSegment + longPageHeader + 8
	w := newTestWAL().add(smallSegment-3*pageHeader-longPageHeader, 0).add(50, 0)
	for name, tc := range map[string]struct{ floor, near, want lsn }{
		"in the last segment":           {w.ends[2] - smallPage, w.end(), w.end()},
		"in the segment after the last": {noRecord, 3 * smallSegment, w.end()},
		"two segments after it":         {noRecord, 4 * smallSegment, 0},
	} {
		if last, _ := w.reader(w.files).last(tc.floor, tc.near, noLimit); last.end != tc.want {
			t.Errorf("%s: %v, want %v", name, last.end, tc.want)
		}
	}
}

// The data in a long record may look like a record, where a search that overlooks the page headers would begin.
func TestWALReader_LastSkipsLongRecords(t *testing.T) {
	t.Parallel()
	const second = smallSegment + smallPage
	w := newTestWAL().add(3*smallPage, 0)
	w.ends = append(w.ends, w.end()-2*pageHeader)
	w.add(recordHeader, 0)
	if last, _ := w.reader(w.files).last(smallSegment, second, noLimit); last.end != w.ends[1] {
		t.Errorf("the WAL ends at %v, want %v", last.end, w.ends[1])
	}
}

// An error is kept, nothing is read after it, and a page is read only once.
func TestWALReader_Files(t *testing.T) {
	t.Parallel()
	const second = "pg_wal/000000010000000000000002"
	w := newTestWAL().add(50, 0).add(smallSegment, 0)
	data := &spyFS{MapFS: w.files, errs: map[string]error{}}
	r := w.reader(data)
	r.load(smallSegment)
	buffer := &r.buffer[0]
	data.errs["read "+firstSegment] = fs.ErrInvalid
	if !r.load(smallSegment) || r.load(smallSegment+smallPage) || r.load(2*smallSegment) ||
		&r.buffer[:1][0] != buffer {
		t.Error("a page is read again, or after an error, or into another buffer")
	}
	if r.flush(record{stop: smallSegment + 1}); !errors.Is(r.err, fs.ErrInvalid) {
		t.Errorf("after a flush, the error is %v", r.err)
	}
	data.errs = map[string]error{"sync " + second: fs.ErrInvalid}
	r = w.reader(data)
	if r.flush(record{stop: 2 * smallSegment}); r.err != nil {
		t.Error("a record that ends with its segment is flushed in the next")
	}
	if err := readAt(struct{ fs.File }{}, nil, 0); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a file without ReadAt: %v", err)
	}
}

// Positions come from files, and may be near the largest number.
func TestWALReader_LastSegmentDoesNotWrap(t *testing.T) {
	t.Parallel()
	w := newTestWAL()
	w.beginPage(0, 0)
	if got := w.reader(w.files).lastSegment(noLimit); got != noLimit {
		t.Errorf("got %v", got)
	}
}
