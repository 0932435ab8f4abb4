// This file lets a daemon start programs even when it has run out of file descriptors or threads. It holds /dev/null
// open a number of times, and closes those descriptors when a start fails for lack of them.

package proc

import (
	"errors"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// The sizes of the reserve are our choice. Starting a program takes about ten descriptors for a moment, and three
// while it runs. Go needs a thread for each system call that blocks, and ends the process if it cannot create one.
const (
	spareFiles   = 32
	spareThreads = 8
)

// reserve holds descriptors that are released only when the process has no others.
type reserve struct {
	mu    sync.Mutex
	files []*os.File
	size  int // 0 for a process that keeps none
}

var spare reserve

// Reserve keeps descriptors and threads for starting programs when this process
// has no others left. Daemons call it once.
func Reserve() {
	spare.mu.Lock()
	spare.size = spareFiles
	spare.fill()
	spare.mu.Unlock()
	// Go never ends an idle thread. So force it to create some now: each goroutine holds one until all have one.
	var locked, ended sync.WaitGroup
	locked.Add(spareThreads)
	for range spareThreads {
		ended.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked.Done()
			locked.Wait()
		})
	}
	ended.Wait()
}

// fill opens what is missing, as far as possible.
func (r *reserve) fill() {
	for len(r.files) < r.size {
		f, err := os.Open(os.DevNull)
		if err != nil {
			return
		}
		r.files = append(r.files, f)
	}
}

// start calls do, and once more with the reserve if there were no descriptors. The second call holds the lock, so
// that no other start refills the reserve meanwhile.
func (r *reserve) start(do func() error) error {
	err := do()
	if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.files) == 0 {
		r.fill() // The reserve was used up. Refill it for the next time, as far as possible.
		return err
	}
	for _, f := range r.files {
		f.Close()
	}
	r.files = r.files[:0]
	defer r.fill()
	return do()
}
