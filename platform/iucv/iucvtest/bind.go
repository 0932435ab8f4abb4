//go:build linux && system

// This file lets a program use AF_IUCV without z/VM. It intercepts the program's calls of bind and connect with
// seccomp_unotify(2), and binds their sockets to the loopback device, where the Relay listens.

package iucvtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// On s390x, Go calls bind and connect through socketcall(2). These are its number, and those of the two calls.
const (
	socketcall  = 102
	callBind    = 2
	callConnect = 3
)

// nameless is the user id that selects the loopback device, whose permanent address is all zeros.
const nameless = "\x00\x00\x00\x00\x00\x00\x00\x00"

// notification is struct seccomp_notif of Linux.
type notification struct {
	id            uint64
	thread, flags uint32
	call, arch    uint32
	address       uint64
	args          [6]uint64
}

// response is struct seccomp_notif_resp of Linux.
type response struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

// Start starts cmd as a program of a guest, whose name has only capital letters and digits. The caller waits for
// cmd. Its children cannot use AF_IUCV.
func (r *Relay) Start(cmd *exec.Cmd, guest string) error {
	started := make(chan error)
	go func() {
		// The filter is this thread's and its child's. The thread stays locked, so that it ends with the goroutine.
		runtime.LockOSThread()
		calls, err := intercept()
		if err != nil {
			started <- err
			return
		}
		err = cmd.Start()
		if err == nil {
			pid := cmd.Process.Pid
			r.running.Go(func() { r.answer(calls, pid, guest) })
		} else {
			unix.Close(calls)
		}
		started <- err
	}()
	return <-started
}

// intercept makes each bind and connect of this thread and its children wait for an answer on the returned file.
func intercept() (int, error) {
	const number, firstArgument = 0, 20 // in struct seccomp_data; the latter is the low half on s390x
	// jumpIf takes the numbers of instructions to skip if the loaded word has the value, and if it has not. So bind
	// and connect reach the first result, and all other calls the second.
	filter := program([]unix.SockFilter{
		load(number), jumpIf(socketcall, 0, 4),
		load(firstArgument), jumpIf(callBind, 1, 0), jumpIf(callConnect, 0, 1),
		result(unix.SECCOMP_RET_USER_NOTIF), result(unix.SECCOMP_RET_ALLOW),
	})
	// With the second flag, a signal cannot make a program repeat a call that is being answered.
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
		uintptr(unsafe.Pointer(filter)))
	if errno != 0 {
		return -1, os.NewSyscallError("seccomp", errno)
	}
	return int(fd), nil
}

// answer answers the calls of a process until it or the test has ended.
func (r *Relay) answer(calls, pid int, guest string) {
	defer unix.Close(calls)
	// ready polls for a short time only, so the loop notices the end of the test.
	for events := int16(0); events&unix.POLLHUP == 0 && r.t.Context().Err() == nil; events = ready(calls) {
		var n notification
		if events&unix.POLLIN == 0 || ioctl(calls, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n)) != 0 {
			continue
		}
		reply := response{id: n.id}
		done, err := r.bind(n, pid, guest)
		errno := unix.EIO
		switch {
		case err != nil:
			errors.As(err, &errno) // An error without a number leaves EIO.
			reply.errno = -int32(errno)
		case !done:
			reply.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
		}
		ioctl(calls, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&reply)) // It fails if the process was killed.
	}
}

// bind binds the socket of a call to the loopback device, if it is one of AF_IUCV. It reports whether that has
// completed the call; otherwise the kernel goes on with it.
func (r *Relay) bind(n notification, pid int, guest string) (done bool, err error) {
	// socketcall has two arguments: which call it is, and a pointer to the arguments of that call.
	var args [2]uint64 // the socket, and where its address is
	var address unix.RawSockaddrIUCV
	if err := peek(n.thread, n.args[1], &args); err != nil {
		return false, err
	}
	// The address of another family may be shorter, so a read that fails is no error.
	if peek(n.thread, args[1], &address) != nil || address.Family != unix.AF_IUCV {
		return false, nil
	}
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(process)
	socket, err := unix.PidfdGetfd(process, int(args[0]), 0)
	if err != nil {
		return false, err
	}
	defer unix.Close(socket)
	if n.args[0] == callBind {
		name := unsafe.String((*byte)(unsafe.Pointer(&address.Name)), nameLength)
		return true, unix.Bind(socket, &unix.SockaddrIUCV{UserID: nameless, Name: name})
	}
	// The call is a connect. The kernel chooses the program name, as it does under z/VM, and by that name the Relay
	// later finds out which guest is connecting.
	if err := unix.Bind(socket, &unix.SockaddrIUCV{UserID: nameless}); err != nil {
		return false, err
	}
	bound, err := unix.Getsockname(socket)
	if err != nil {
		return false, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.clients[bound.(*unix.SockaddrIUCV).Name] = &Path{Client: guest}
	return false, nil
}

// peek reads a value from the memory of a thread.
func peek[T any](thread uint32, address uint64, value *T) error {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", thread))
	if err != nil {
		return err
	}
	defer memory.Close()
	_, err = memory.ReadAt(unsafe.Slice((*byte)(unsafe.Pointer(value)), unsafe.Sizeof(*value)), int64(address))
	return err
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) unix.Errno {
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument))
	return errno
}
