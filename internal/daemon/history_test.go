//go:build linux

package daemon

import (
	"context"
	"fmt"
	"io/fs"
	"reflect"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// badDisk is a file system on which the history hangs until works is closed, and is full
// for one write.
type badDisk struct {
	platform.FS
	works  chan struct{}
	writes atomic.Int32
}

var historyFile = history.File("fenced", "ZCLUSTER")

func (b *badDisk) Open(name string) (platform.File, error) {
	if name == historyFile.Path {
		<-b.works
	}
	return b.FS.Open(name)
}

func (b *badDisk) WriteFile(name string, data []byte, perm fs.FileMode) error {
	if name == historyFile.Path && b.writes.Add(1) == 1 {
		return syscall.ENOSPC
	}
	return b.FS.WriteFile(name, data, perm)
}

// TestHistory_BadDisk: the history answers while its disk hangs or is full, and loses nothing.
func TestHistory_BadDisk(t *testing.T) {
	t.Parallel()
	env := newEnv(t, 1, "")
	joined := func(second int64) api.Event {
		return api.Event{
			Time: time.Unix(second, 0).UTC(), Kind: api.EventJoined, ID: fmt.Sprint(second), Node: "CNODE1",
		}
	}
	var before history.Log
	before.Add(joined(1))
	text, _ := before.Unsaved()
	if err := historyFile.Write(env.FS, text); err != nil {
		t.Fatal(err)
	}
	disk := &badDisk{FS: env.FS, works: make(chan struct{})}
	env.Env.FS = disk
	var h *History
	signals, ended := launch(t, env, Config{}, func(_ context.Context, d *Daemon) error {
		h = d.OpenHistory()
		d.Events.Publish(joined(2))
		return nil
	})
	if got, err := h.Events(t.Context(), api.EventQuery{}); !reflect.DeepEqual(got, []api.Event{joined(2)}) {
		t.Errorf("while the disk hangs: %v, %v", got, err)
	}
	close(disk.works)
	platformtest.Eventually(t, "both events are saved", func() error {
		h.flush() // in place of the next try
		var saved history.Log
		text, _ := historyFile.Read(disk)
		saved.Load(text)
		if got := saved.Events(api.EventQuery{}); !reflect.DeepEqual(got, []api.Event{joined(1), joined(2)}) {
			return fmt.Errorf("the file has %v", got)
		}
		return nil
	})
	signals <- syscall.SIGTERM
	<-ended
}
