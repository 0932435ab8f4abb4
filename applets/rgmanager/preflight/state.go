package preflight

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// A node whose disk is full, read-only or hanging cannot save the cluster's settings, and corosync cannot save its
// ring number there. This file finds that out early with a small test write, and reports it as a shortfall: something
// that the node lacks to run services.

const (
	// minRoom is how many bytes must be free in each of stateFolders. Our choice: enough for the settings and for a
	// cluster.conf of ordinary size.
	minRoom = 64 << 10
	// writeWait is how long a check waits for a test write. It then goes on, and a later one takes the result. Our
	// choice.
	writeWait = 2 * time.Second
	// writeLimit is how long that write may take, beside a pause of the storage. Our choice: corosync writes its ring
	// number while a new ring forms, and the others give it about this long by default.
	writeLimit = 10 * time.Second
	// corosyncFolder is corosync's default state_dir.
	corosyncFolder = "/var/lib/corosync"
)

var (
	// diskFolders are where haobox and corosync keep what must outlive a boot.
	diskFolders = []string{path.Dir(api.SettingsFile), corosyncFolder}
	// stateFolders are all that they write to. The readiness check demands minRoom in each.
	stateFolders = append([]string{api.SocketDir}, diskFolders...)
)

// StateCheck proves that this node can write the cluster's state. The zero value is ready. It is for one goroutine at
// a time, and outlives a change of the configuration, because a write may.
//
// A child process does the writing. A process cannot end while one of its threads waits for a disk, so a daemon that
// wrote by itself could not be restarted. A folder has one write at a time.
type StateCheck struct {
	writes map[string]*testWrite
	// passed counts the checks in a row whose writes have all succeeded.
	passed int
}

// testWrite is a write into a folder. fault is its result, and must not be read before done is closed.
type testWrite struct {
	startedAt time.Time
	// waits counts the checks that have waited for it in vain. It is 0 once one has taken the result.
	waits int
	done  chan struct{}
	fault string
}

// Check returns a shortfall if the state cannot be written. pause is how long the storage may pause. unfinished says
// that a write is still under way, so that the next check should come soon.
func (c *StateCheck) Check(
	ctx context.Context, env platform.Env, pause time.Duration,
) (found []api.Shortfall, unfinished bool) {
	if c.writes == nil {
		c.writes = map[string]*testWrite{}
	}
	folders := c.dueFolders(env.FS)
	faults := make([]string, len(folders))
	var all sync.WaitGroup
	for i, folder := range folders {
		w := c.writes[folder]
		if w == nil {
			w = &testWrite{startedAt: env.Clock.Now(), done: make(chan struct{})}
			c.writes[folder] = w
			go func() { w.fault = writeTo(ctx, env, folder); close(w.done) }()
		}
		all.Go(func() { faults[i] = w.await(ctx, env.Clock, folder, writeLimit+pause) })
	}
	all.Wait()
	for folder, w := range c.writes {
		if w.waits == 0 { // Its result has been taken.
			delete(c.writes, folder)
		}
	}
	if fault := cmp.Or(faults...); fault != "" {
		found = []api.Shortfall{{Text: fault}}
	}
	unfinished = len(c.writes) > 0
	c.passed++
	if found != nil || unfinished {
		c.passed = 0
	}
	return found, unfinished
}

// dueFolders returns the folders to write to. While all is well, those on one file system take turns, because a write
// to either shows whether the disk answers.
func (c *StateCheck) dueFolders(files platform.FS) []string {
	if c.passed == 0 || !shareFileSystem(files, diskFolders) {
		return diskFolders
	}
	return []string{diskFolders[c.passed%len(diskFolders)]}
}

// shareFileSystem reports whether some folders exist, and are all on the same file system.
func shareFileSystem(files platform.FS, folders []string) bool {
	devices := map[uint64]bool{}
	for _, folder := range folders {
		info, err := files.Stat(folder)
		if err != nil {
			return false
		}
		stat, known := info.Sys().(*syscall.Stat_t)
		if !known {
			return false
		}
		devices[uint64(stat.Dev)] = true
	}
	return len(devices) == 1
}

// await waits for the write for up to writeWait, and returns its fault. A write that is still under way is a fault
// only once it is older than limit, and has been waited for twice: a single wait may have ended because this node was
// paused.
func (w *testWrite) await(ctx context.Context, clock platform.Clock, folder string, limit time.Duration) string {
	late, stop := clock.After(writeWait)
	defer stop()
	select {
	case <-w.done:
		w.waits = 0
		return w.fault
	case <-late:
	case <-ctx.Done():
	}
	w.waits++
	if w.waits < 2 || clock.Now().Sub(w.startedAt) < limit {
		return ""
	}
	return "the cluster's state cannot be written to " + folder + ": its disk does not answer"
}

// writeTo writes a small file through to the disk, and returns why that has failed. It returns "" for a folder that
// does not exist, and if it could not try.
func writeTo(ctx context.Context, env platform.Env, folder string) string {
	if _, err := env.FS.Stat(folder); err != nil {
		return ""
	}
	const script = `cd "$1" || exit 0
dd if=/dev/zero of=.write-test bs=512 count=1 conv=fsync status=none; s=$?; rm -f .write-test; exit $s`
	var out bytes.Buffer
	res, err := env.Runner.Run(ctx, platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", script, "sh", env.FS.Path(folder)}, Stderr: &out,
		Env: []string{"PATH=/usr/bin:/bin", "LC_ALL=C"},
		// Without a grace period, ending the program would begin with SIGSTOP. It would stay stopped if the daemon
		// ended just then.
		Grace: writeWait,
	})
	if err != nil || res.ExitCode != 1 { // That is how dd fails. The shell has other statuses.
		return ""
	}
	message, _, _ := strings.Cut(out.String(), "\n")
	why := message[strings.LastIndex(message, ":")+1:] // Such as " No space left on device".
	return fmt.Sprintf("the cluster's state cannot be written to %s:%s", folder, why)
}
