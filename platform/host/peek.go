//go:build linux

package host

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Peek returns the size of a file and the time of its last change. It uses a raw system call, because an ordinary one
// wakes the monitor thread of Go's run time, which costs more than the call itself. Other goroutines may have to wait
// meanwhile, so the file must be in memory, as those in /run are. ok is false after any error.
func Peek(file string) (size int64, changed time.Time, ok bool) {
	const wanted = unix.STATX_SIZE | unix.STATX_MTIME
	name, err := unix.BytePtrFromString(file)
	if err != nil {
		return 0, changed, false
	}
	var st unix.Statx_t
	folder := unix.AT_FDCWD // The constant is negative, so only a variable can be converted to uintptr.
	_, _, errno := unix.RawSyscall6(unix.SYS_STATX, uintptr(folder), uintptr(unsafe.Pointer(name)), 0, wanted,
		uintptr(unsafe.Pointer(&st)), 0)
	return int64(st.Size), time.Unix(st.Mtime.Sec, int64(st.Mtime.Nsec)), errno == 0 && st.Mask&wanted == wanted
}

// Touch sets the modification time of a file to now. It is as cheap as Peek, and only for the same files. It ignores
// errors, so an old time proves nothing.
func Touch(file string) {
	name, err := unix.BytePtrFromString(file)
	if err != nil {
		return
	}
	folder := unix.AT_FDCWD
	_, _, _ = unix.RawSyscall6(unix.SYS_UTIMENSAT, uintptr(folder), uintptr(unsafe.Pointer(name)), 0, 0, 0, 0)
}
