//go:build linux

// This file keeps a daemon running when its machine is short of memory or
// processor time: locked memory and real-time scheduling.

package proc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// memoryIsLocked says that LockMemory has succeeded.
var memoryIsLocked atomic.Bool

// LockMemory locks what this process uses in memory, now and later, page by
// page as it is touched (mlockall(2), MCL_ONFAULT): the Go run time reserves
// far more than it uses.
func LockMemory() error {
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("lock the memory: %w", err)
	}
	memoryIsLocked.Store(true)
	return nil
}

// TrimMemory returns memory to the kernel that was needed only during startup: the free part of the heap, and the
// read-only pages of the program, which are loaded from its file again when they are touched. Call it before
// LockMemory.
func TrimMemory() error {
	debug.FreeOSMemory()
	fixed, err := fixedAddress()
	if err != nil || !fixed {
		return err
	}
	return forProgramPages("give back pages of the program", "r-", unix.SYS_MADVISE, unix.MADV_DONTNEED)
}

// LockProgram reads the whole program from its file, and locks it in memory. Code that runs for the first time then
// does not wait for a disk. All processes of the same file share these pages. Call it after LockMemory.
func LockProgram() error {
	return forProgramPages("lock the program in memory", "r", unix.SYS_MLOCK, 0)
}

// forProgramPages makes the system call call(address, length, argument) for each mapping of the program whose
// permissions begin with mode. what describes the purpose in an error.
func forProgramPages(what, mode string, call, argument uintptr) error {
	text, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return fmt.Errorf("list the mappings: %w", err)
	}
	exe, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("find the program: %w", err)
	}
	for line := range strings.Lines(string(text)) {
		// 00400000-00a1b000 r-xp 00000000 fe:00 1234   /usr/sbin/haobox
		f := strings.Fields(line)
		ofProgram := len(f) >= 6 && strings.Join(f[5:], " ") == exe
		if !ofProgram || !strings.HasPrefix(f[1], mode) {
			continue
		}
		var from, to uintptr
		if n, err := fmt.Sscanf(f[0], "%x-%x", &from, &to); err != nil || n != 2 {
			continue
		}
		if _, _, errno := unix.Syscall(call, from, to-from, argument); errno != 0 {
			return fmt.Errorf("%s: %w", what, errno)
		}
	}
	return nil
}

// fixedAddress reports whether the program was linked for a fixed address (ET_EXEC in elf(5)). Otherwise the loader
// has applied relocations to some read-only pages, and discarding those pages would lose them.
func fixedAddress() (bool, error) {
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return false, err
	}
	defer f.Close()
	const typeOffset = 16 // The field e_type of the ELF header is here, and has two bytes.
	var head [typeOffset + 2]byte
	if _, err := io.ReadFull(f, head[:]); err != nil {
		return false, err
	}
	const etExec = 2
	return binary.NativeEndian.Uint16(head[typeOffset:]) == etExec, nil
}

// Policy is a class of scheduling (sched(7)).
type Policy int

// These are SCHED_OTHER, which is the default, and the real-time policies SCHED_RR and SCHED_FIFO.
const (
	SchedOther Policy = iota
	SchedRR
	SchedFIFO
)

// Schedule gives all threads of this process a policy; priority is 1 to 99 for
// SchedRR and SchedFIFO, a nice value for SchedOther. Programs that it starts get the
// ordinary one again (SCHED_RESET_ON_FORK), and so do threads that the Go run
// time starts later: call it again now and then.
func Schedule(p Policy, priority int) error {
	attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Flags: unix.SCHED_FLAG_RESET_ON_FORK}
	switch p {
	case SchedRR:
		attr.Policy, attr.Priority = unix.SCHED_RR, uint32(max(priority, 1))
	case SchedFIFO:
		attr.Policy, attr.Priority = unix.SCHED_FIFO, uint32(max(priority, 1))
	default:
		attr.Policy, attr.Nice = unix.SCHED_NORMAL, int32(priority)
	}
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return fmt.Errorf("list the threads: %w", err)
	}
	for _, e := range tasks {
		tid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		// A thread may have ended meanwhile.
		if err := unix.SchedSetAttr(tid, &attr, 0); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("set the scheduling of a thread: %w", err)
		}
	}
	return nil
}

// Demote lowers the real-time priority of another process's main thread to most, if
// it has a higher one.
func Demote(pid, most int) error {
	attr, err := unix.SchedGetAttr(pid, 0)
	if err == nil && outranks(attr, most) {
		attr.Priority = uint32(most)
		err = unix.SchedSetAttr(pid, attr, 0)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) { // it may have ended
		return fmt.Errorf("lower the priority of process %d: %w", pid, err)
	}
	return nil
}

// outranks reports whether a thread has a real-time priority above the given one.
func outranks(attr *unix.SchedAttr, priority int) bool {
	realTime := attr.Policy == unix.SCHED_RR || attr.Policy == unix.SCHED_FIFO
	return realTime && int(attr.Priority) > priority
}
