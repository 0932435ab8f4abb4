package postgres

import (
	"bytes"
	"errors"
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

// promote begins timeline 2, without a record.
func (w *testWAL) promote() *testWAL {
	file, start := "1\t"+w.end().String()+"\n", w.end()-w.end()%smallSegment
	old := w.from(start)[:w.end()-start]
	w.files["pg_wal/00000002.history"], w.history = &fstest.MapFile{Data: []byte(file)}, parseHistory(2, file)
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
		"the history of another copy": func(w *testWAL) (lsn, uint32) {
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
