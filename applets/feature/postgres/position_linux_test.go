package postgres

import (
	"errors"
	"os"
	"strings"
	"testing"
)

// An instance without data has the empty position. One whose data cannot be read has none, which is not the same.
func TestPosition_EmptyOrUnknown(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		prepare      func(*fakeNode)
		known, empty bool
	}{
		"data":       {nothing, true, false},
		"no data":    {func(f *fakeNode) { f.remove(fakeData) }, true, true},
		"unreadable": {func(f *fakeNode) { f.on("list " + fakeData).fail(broken) }, false, false},
		"no WAL":     {func(f *fakeNode) { f.remove(fakeData + "/pg_wal") }, false, false},
	} {
		withFakeNode(t, func(f *fakeNode) {
			tc.prepare(f)
			f.must("demote")
			at := f.report.Position
			if (at != nil) != tc.known || tc.known && at.Empty() != tc.empty || (f.log.String() == "") != tc.known {
				t.Errorf("%s: %v\n%s", name, at, f.log)
			}
		})
	}
}

// A server that somebody else has started is not asked how far it is.
func TestPosition_OfAForeignServer(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		byHandStarted(f)
		f.replayed = 0x9000
		if own, err := f.parts("reach").replay.extent(f.ctx); err != nil || own.end != f.wal.end() {
			t.Errorf("%v, %v", own.end, err)
		}
	})
}

// A running server may be rewriting a file, so a fault that this explains gets another try. No other does.
func TestPosition_Retries(t *testing.T) {
	t.Parallel()
	for file, retried := range map[string]bool{"global/pg_control": true, firstSegment: true, "pg_wal": false} {
		tries, w := 0, commonWAL()
		_, err := retryExtent(func() (walExtent, error) {
			data := &spyFS{MapFS: commonWAL().files}
			if tries++; tries == 1 && retried {
				data.MapFS = w.put(file, "x").files
			} else if tries == 1 {
				data.errs = map[string]error{"sync " + firstSegment: os.ErrInvalid}
			}
			return readExtent(data, 0, 0)
		})
		if (err == nil) != retried || tries > 2 {
			t.Errorf("%s: %v after %d tries", file, err, tries)
		}
	}
}

func TestReadAll_UnreadableIsNotDamaged(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		wal := f.parts("promote").wal
		own, _ := wal.readExtent(f.ctx, 0, 0)
		f.remove(fakeData + "/global")
		if err := wal.readAll(f.ctx, own); !errors.Is(err, os.ErrNotExist) ||
			strings.Contains(err.Error(), "damaged") {
			t.Error(err)
		}
	})
}
