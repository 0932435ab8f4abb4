//go:build linux && system

package phasim_test

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/testskip"
)

// These are struct seccomp_notif and struct seccomp_notif_resp of linux/seccomp.h.
type (
	notification struct {
		id         uint64
		thread, _  uint32
		_, _, _, _ uint32
		args       [6]uint64
	}
	response struct {
		id    uint64
		_     int64
		errno int32
		flags uint32
	}
)

// answerAsAIX gives all programs that this test starts the fsync of AIX, which refuses a descriptor that is not open
// for writing. It returns the number of calls that were refused.
func answerAsAIX(t *testing.T) *atomic.Int64 {
	t.Helper()
	testskip.IfForeign(t, "an emulator cannot filter system calls")
	runtime.LockOSThread() // The filter belongs to this thread, which now ends with the test.
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Fatalf("seccomp: %v", errno)
	}
	refused, done := new(atomic.Int64), make(chan struct{})
	go func() {
		defer close(done)
		defer unix.Close(int(listener))
		for t.Context().Err() == nil {
			const milliseconds = 50
			ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
			unix.Poll(ready, milliseconds)
			if ready[0].Revents&unix.POLLIN != 0 {
				answerFsync(listener, refused)
			}
		}
	}()
	t.Cleanup(func() { <-done })
	return refused
}

// answerFsync ignores errors: a caller that a signal has interrupted asks again.
func answerFsync(listener uintptr, refused *atomic.Int64) {
	var call notification
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV,
		uintptr(unsafe.Pointer(&call)))
	if errno != 0 {
		return
	}
	answer := response{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	// The mode of the link tells how the descriptor was opened.
	link, err := os.Lstat(fmt.Sprintf("/proc/%d/fd/%d", call.thread, call.args[0]))
	if err == nil && link.Mode()&0o200 == 0 {
		answer = response{id: call.id, errno: -int32(unix.EBADF)}
		refused.Add(1)
	}
	unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&answer)))
}

func TestSetupOnAIX(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	refused := answerAsAIX(t)
	for _, command := range []string{
		"phaksyssetup --yes --type ha --nodes ksys7001,ksys7002 --disk hdisk5", "phaksyssetup fix-type",
		"ksysstatus", "ksysstatus --selftest", "phaksyssetup remove --yes --cluster-name ksys7001_cluster",
	} {
		if out, code := l.on("ksys7001", strings.Fields(command)...); code != 0 {
			t.Fatalf("%s: exit status %d\n%s", command, code, out)
		}
	}
	if refused.Load() == 0 {
		t.Error("no fsync was refused, so this proves nothing")
	}
}
