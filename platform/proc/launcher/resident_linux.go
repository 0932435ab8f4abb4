// This file is a launcher that stays. It starts one program after the other as its own child, so a daemon that runs
// thousands of scripts pays only once for the start of Go's run time.
//
// Its standard input is a socket of the type SOCK_SEQPACKET. A request is the result of Request.Encode, with the
// program's three standard descriptors, and that of its control group if it has one. The launcher replies with the ID
// of the process, and when that has ended, with its wait status. If it cannot be started, the only reply is the error
// number, negated.

package launcher

import (
	"syscall"
	"unsafe"
)

// ResidentVariable makes a process a resident launcher.
const ResidentVariable = "HAOBOX_LAUNCH_RESIDENT"

// These are sizes in bytes.
const (
	// MaxRequest is our choice: the environment of an agent has a few hundred.
	MaxRequest = 32 << 10
	// ReplySize is that of a number, whose lowest byte comes first.
	ReplySize = 4
)

// standardFiles is the number of a program's standard descriptors, and maxArgs the most arguments that a request can
// count in its first byte.
const standardFiles, maxArgs = 3, 255

// Request describes a program.
type Request struct {
	Path, Dir string
	Args, Env []string
}

// Encode returns the message for a request, or nil if no message can hold it.
func (r Request) Encode() []byte {
	message := []byte{byte(len(r.Args))}
	for _, words := range [][]string{{r.Path, r.Dir}, r.Args, r.Env} {
		for _, word := range words {
			terminated, err := syscall.ByteSliceFromString(word)
			if err != nil {
				return nil
			}
			message = append(message, terminated...)
		}
	}
	if len(r.Args) == 0 || len(r.Args) > maxArgs || len(message) > MaxRequest {
		return nil
	}
	return message
}

// decode undoes Encode.
func decode(message []byte) (r Request, ok bool) {
	words := splitWords(message[1:])
	end := 2 + int(message[0])
	if end == 2 || end > len(words) {
		return r, false
	}
	return Request{Path: words[0], Dir: words[1], Args: words[2:end], Env: words[end:]}, true
}

// serve answers requests until the daemon closes the socket.
func serve() {
	unprotect()
	dropPriority()
	message, control := make([]byte, MaxRequest), make([]byte, syscall.CmsgSpace((standardFiles+1)*4))
	for {
		awaitRequest()
		n, controlSize, _, _, err := syscall.Recvmsg(syscall.Stdin, message, control, syscall.MSG_CMSG_CLOEXEC)
		if errnoOf(err) == syscall.EINTR {
			continue
		}
		if err != nil || n == 0 {
			return
		}
		pid, err := spawn(message[:n], descriptors(control[:controlSize]))
		if err != nil {
			reply(-int(errnoOf(err)))
			continue
		}
		reply(pid)
		status, err := awaitChild(pid)
		if err != nil {
			return
		}
		reply(int(status))
	}
}

// awaitRequest returns when the socket can be read. This wait and the next are hidden from Go's scheduler, which has
// nothing else to run here. Its monitor would otherwise wake up dozens of times for each program.
func awaitRequest() {
	const readable = 1 // POLLIN
	socket := struct { // struct pollfd
		fd             int32
		events, result int16
	}{fd: int32(syscall.Stdin), events: readable}
	for errno := syscall.EINTR; errno == syscall.EINTR; { // The read shows any other error.
		_, _, errno = syscall.RawSyscall6(syscall.SYS_PPOLL, uintptr(unsafe.Pointer(&socket)), 1, 0, 0, 0, 0)
	}
}

// awaitChild returns when a child has ended.
func awaitChild(pid int) (status syscall.WaitStatus, err error) {
	errno := syscall.EINTR
	for errno == syscall.EINTR {
		_, _, errno = syscall.RawSyscall6(syscall.SYS_WAIT4, uintptr(pid), uintptr(unsafe.Pointer(&status)),
			0, 0, 0, 0)
	}
	if errno != 0 {
		return 0, errno
	}
	return status, nil
}

// descriptors returns those that have come with a request.
func descriptors(control []byte) []int {
	messages, err := syscall.ParseSocketControlMessage(control)
	if err != nil || len(messages) != 1 {
		return nil
	}
	files, _ := syscall.ParseUnixRights(&messages[0]) // Without them, spawn refuses.
	return files
}

// spawn starts the program of a request in a process group of its own, and closes the descriptors.
func spawn(message []byte, files []int) (pid int, err error) {
	attr := &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setpgid: true}}
	for i, fd := range files {
		defer syscall.Close(fd)
		if i < standardFiles {
			attr.Files = append(attr.Files, uintptr(fd))
		} else {
			attr.Sys.UseCgroupFD, attr.Sys.CgroupFD = true, fd
		}
	}
	r, ok := decode(message)
	if !ok || len(files) < standardFiles {
		return 0, syscall.EINVAL
	}
	attr.Dir, attr.Env = r.Dir, r.Env
	pid, err = syscall.ForkExec(r.Path, r.Args, attr)
	if errnoOf(err) == syscall.ENOEXEC && IsScript(r.Path) {
		return syscall.ForkExec(Shell, append([]string{Shell, r.Path}, r.Args[1:]...), attr)
	}
	return pid, err
}

func reply(n int) {
	// If the daemon is gone, the next request shows that.
	_, _ = syscall.Write(syscall.Stdin, []byte{byte(n), byte(n >> 8), byte(n >> 16), byte(n >> 24)})
}
