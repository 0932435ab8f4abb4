package postgres

import (
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"testing"
	"testing/fstest"
)

const firstSegment = "pg_wal/000000010000000000000001"

// spyFS counts what is done with the files of a data folder, and lets some of it fail.
type spyFS struct {
	fstest.MapFS
	// errs has the error for "open NAME", "read NAME" and "sync NAME".
	errs               map[string]error
	open, syncs, opens int
}

func (s *spyFS) Open(name string) (fs.File, error) {
	if err := s.errs["open "+name]; err != nil {
		return nil, err
	}
	file, err := s.MapFS.Open(name)
	if err != nil {
		return nil, err
	}
	s.open++
	s.opens++
	return spyFile{file, s, name}, nil
}

type spyFile struct {
	fs.File
	fs   *spyFS
	name string
}

func (f spyFile) Close() error { f.fs.open--; return nil }
func (f spyFile) Sync() error  { f.fs.syncs++; return f.fs.errs["sync "+f.name] }

func (f spyFile) ReadAt(b []byte, at int64) (int, error) {
	if err := f.fs.errs["read "+f.name]; err != nil {
		return 0, err
	}
	return io.NewSectionReader(f.File.(io.ReaderAt), 0, smallSegment).ReadAt(b, at)
}

func (w *testWAL) put(name, text string) *testWAL {
	w.files[name] = &fstest.MapFile{Data: []byte(text)}
	return w
}

// checkpointAt moves the checkpoint to the end of the WAL, as the label of a backup does.
func (w *testWAL) checkpointAt() *testWAL {
	return w.put("backup_label", "START WAL LOCATION: 0/1028 (file "+w.history.walFile(w.end(), smallSegment)+")\n"+
		"CHECKPOINT LOCATION: "+w.end().String()+"\n")
}

func TestParseControl_AnySize(t *testing.T) {
	t.Parallel()
	file := native.AppendUint32(make([]byte, controlFields), crc32.Checksum(make([]byte, controlFields), castagnoli()))
	if _, err := parseControl(file); err != nil {
		t.Error(err)
	}
}

func TestReadCheckpoint(t *testing.T) {
	t.Parallel()
	const name = "(file 000000020000000000000002)"
	usual := checkpoint{system: 7, timeline: 1, at: 0x1028}
	for label, want := range map[string]checkpoint{
		"START WAL LOCATION: 0/2000 " + name + "\nCHECKPOINT LOCATION: 0/2100\nLABEL: x\n": {7, 2, 0x2100, 0x2000},
		"LABEL: " + name:                      usual,
		"START WAL LOCATION: 0/2000 (file 2)": usual,
	} {
		if got, err := readCheckpoint(newTestWAL().put("backup_label", label).files); got != want || err != nil {
			t.Errorf("%q: %+v, %v; want %+v", label, got, err, want)
		}
	}
}

// Files that do not belong to the WAL of this database do not change its end.
func TestReadExtent_OtherFiles(t *testing.T) {
	t.Parallel()
	const earlier = "pg_wal/000000010000000000000000"
	header := func(offset int) string {
		b := newTestWAL().from(smallSegment)
		b[offset] ^= 1
		b[pageMagic]++
		return string(b)
	}
	for name, change := range map[string]func(w *testWAL){
		"a partial segment":       func(w *testWAL) { w.put(earlier+".partial", header(pageFlags)) },
		"a name of that length":   func(w *testWAL) { w.put("pg_wal/00000001000000000000000-", header(pageFlags)) },
		"another database":        func(w *testWAL) { w.put(earlier, header(pageSystem)) },
		"a damaged header":        func(w *testWAL) { w.put(earlier, header(pagePageSize)) },
		"a name of digits":        func(w *testWAL) { w.put("pg_wal/1", "") },
		"a history without an ID": func(w *testWAL) { w.put("pg_wal/FFFFFFFFF.history", "") },
		"an unrelated history":    func(w *testWAL) { w.put("pg_wal/00000005.history", "4 0/2000") },
	} {
		w := newTestWAL().add(50, 0)
		change(w)
		data := &spyFS{MapFS: w.files, errs: map[string]error{
			"open pg_wal/1": fs.ErrPermission, "open pg_wal/FFFFFFFFF.history": fs.ErrPermission,
		}}
		if got, err := readExtent(data, 0, 0); err != nil || got.end != w.end() {
			t.Errorf("%s: %v, %v; want %v", name, got.end, err, w.end())
		}
	}
}

func TestReadExtent_Errors(t *testing.T) {
	t.Parallel()
	for step, tc := range map[string]struct{ err, want error }{
		"open global/pg_control":               {fs.ErrPermission, fs.ErrPermission},
		"open pg_wal/00000002.history":         {fs.ErrPermission, fs.ErrPermission},
		"open pg_wal/000000010000000000000000": {fs.ErrNotExist, nil}, // The server has just removed it.
		"open " + firstSegment:                 {fs.ErrPermission, fs.ErrPermission},
		"read pg_wal/000000020000000000000001": {fs.ErrInvalid, fs.ErrInvalid},
		"read pg_wal/000000020000000000000002": {io.EOF, nil},
		"sync pg_wal/000000020000000000000001": {fs.ErrInvalid, fs.ErrInvalid},
	} {
		w := newTestWAL().promote().add(40, 0).put("pg_wal/000000010000000000000000", "")
		data := &spyFS{MapFS: w.put("pg_wal/000000020000000000000002", "").files, errs: map[string]error{step: tc.err}}
		if _, err := readExtent(data, 0, 0); !errors.Is(err, tc.want) || data.open != 0 {
			t.Errorf("%s: %v, want %v; %d files are open", step, err, tc.want, data.open)
		}
	}
	w := newTestWAL()
	w.from(w.end() - 20)[0]++
	if _, err := readExtent(w.files, 0, 0); !errors.As(err, &missingWAL{}) {
		t.Errorf("with a damaged checkpoint: %v", err)
	}
}

func TestReadExtent_History(t *testing.T) {
	t.Parallel()
	old := newTestWAL().promote().add(smallSegment, 0).checkpointAt().add(50, 0)
	delete(old.files, "pg_wal/000000020000000000000001")
	for name, tc := range map[string]struct {
		w         *testWAL
		timelines int
	}{
		"a checkpoint long after a promotion": {old, 2},
		"a timeline that no promotion begins": {newTestWAL().promote().addOf(transactionManager, 40, 0), 1},
	} {
		if got, err := readExtent(tc.w.files, 0, 0); err != nil || len(got.history) != tc.timelines {
			t.Errorf("%s: %v, %v", name, got.history, err)
		}
	}
	// The timeline forks where the checkpoint begins, so it does not have that.
	w := newTestWAL().checkpointAt().promote().add(40, 0)
	w.history, w.ends, w.previous = w.history[:1], w.ends[:2], smallSegment+longPageHeader
	if got, err := readExtent(w.add(90, 0).files, 0, 0); err != nil || got.end != w.end() {
		t.Errorf("a fork at the checkpoint: %v, %v", got.position(), err)
	}
	// An older history does not matter, even if the newest one is missing.
	w = newTestWAL().promote().add(40, 0).promote().add(40, 0).checkpointAt().add(50, 0)
	delete(w.files, "pg_wal/00000003.history")
	data := &spyFS{MapFS: w.files, errs: map[string]error{"open pg_wal/00000002.history": fs.ErrPermission}}
	if _, err := readExtent(data, 0, 0); errors.Is(err, fs.ErrPermission) {
		t.Error(err)
	}
}

// A position counts only when it is on the disk, and the standby vouches for what it has received.
func TestReadExtent_Flushes(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(48, 0)
	for received, want := range map[lsn]int{0: 1, w.end() - 1: 1, w.end(): 0} {
		data := &spyFS{MapFS: w.files}
		if _, err := readExtent(data, 0, received); err != nil || data.syncs != want {
			t.Errorf("received up to %v: %d syncs, %v", received, data.syncs, err)
		}
	}
}

func TestReadExtent_Damaged(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(48, 0).add(48, 0)
	w.from(w.end() - 8)[0]++
	for _, tc := range []struct {
		replayed, received lsn
		damaged            bool
	}{{0, w.end(), true}, {0, w.end() - 1, false}, {w.end(), w.end(), false}} {
		if got, err := readExtent(w.files, tc.replayed, tc.received); err != nil || got.damaged != tc.damaged {
			t.Errorf("%+v: %+v, %v", tc, got, err)
		}
	}
}

// A primary is asked twice a second, so only the segment with the position is read.
func TestReadFlushed_ReadsOneSegment(t *testing.T) {
	t.Parallel()
	w := newTestWAL().add(smallPage, 0).add(50, 0).add(recordHeader, walSwitch)
	end := w.end()
	data := &spyFS{MapFS: w.add(50, 0).files}
	got, err := readFlushed(data, walExtent{walFormat: smallFormat, history: w.history}, end)
	if err != nil || got.end != end || data.opens != 1 {
		t.Errorf("%v, %v after %d files; want %v", got.end, err, data.opens, end)
	}
}

// A reader that has outlasted its time limit must end.
func TestDataFolder_EndsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := (dataFolder{ctx, "/"}).Open("none"); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
