package smapid

import (
	"context"
	"io/fs"
	"testing"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/platform"
)

// endingFS ends the daemon during a write.
type endingFS struct {
	platform.FS
	end    context.CancelFunc
	writes int
}

func (f *endingFS) WriteFile(string, []byte, fs.FileMode) error {
	f.end()
	f.writes++
	return nil
}

func TestSaveStates_EndDuringWrite(t *testing.T) {
	t.Parallel()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	files := &endingFS{end: end}
	d := &Daemon{
		cfg:    Config{Setup: Setup{StateFile: "state"}, FS: files},
		server: zvmtest.Start(t, zvmtest.Config("A")).Server, dirty: make(chan struct{}, 1),
	}
	d.requestSave()
	d.saveStates(ctx)
	if files.writes != 2 {
		t.Errorf("the state was written %d times, want once more after the end", files.writes)
	}
}
