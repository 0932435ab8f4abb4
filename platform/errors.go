package platform

import (
	"errors"
	"os"
	"syscall"
)

// shortages are what the kernel answers when a process, or the whole machine,
// has no descriptors, processes or memory left, or when it lost messages.
var shortages = [...]error{syscall.EMFILE, syscall.ENFILE, syscall.EAGAIN, syscall.ENOMEM, syscall.ENOBUFS}

// noAnswerError is an error that NoAnswer has marked.
type noAnswerError struct{ error }

func (s noAnswerError) Unwrap() error { return s.error }

// NoAnswer marks an error as "no answer": the program that knows the answer is restarting, hangs or is missing.
// Unknown reports true for the result. NoAnswer(nil) is nil.
func NoAnswer(err error) error {
	if err == nil {
		return nil
	}
	return noAnswerError{err}
}

// Unknown reports whether an error leaves the question open: descriptors, processes
// or memory ran out, or no answer came (NoAnswer). The caller should ask again, and
// treat it as neither success nor failure.
func Unknown(err error) bool {
	// EAGAIN from connect means that the server's queue is full. That is an answer, and not a shortage here.
	var call *os.SyscallError
	backlogFull := errors.As(err, &call) && call.Syscall == "connect" && call.Err == error(syscall.EAGAIN)
	if backlogFull {
		return errors.As(err, new(noAnswerError))
	}
	for _, s := range shortages {
		if errors.Is(err, s) {
			return true
		}
	}
	return errors.As(err, new(noAnswerError))
}

// Full reports whether an error only says that there is no space left, no inode or
// no quota.
func Full(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
