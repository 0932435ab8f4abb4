// This file copies the output of a program through pipes. A program may leave a daemon running that inherits a pipe
// and never closes it. So after the program's end, the copying goes on only for outputGrace. A pipe that is still open
// then can be handed to a separate process, which keeps reading it, so that the daemon gets no SIGPIPE.

package proc

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"reflect"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// drain is a shell script that copies descriptor 3 to its output until the last writer has gone. It runs tee in
// the background, so that the shell exits at once, and tee is not a child of this process. Unlike cat, tee goes on
// reading when the disk is full.
const drain = "exec tee /dev/null <&3 3<&- &"

// outputBuffer is how many bytes are read from a program at a time. Our choice: most print a line or nothing.
const outputBuffer = 4096

// pipeCapacity is the most bytes that a pipe holds: 16 pages of 64 KiB, see pipe(7).
const pipeCapacity = 1 << 20

// outputPipe is a pipe from a program to a writer of this process.
type outputPipe struct {
	r, w *os.File
	// done gets the result of copyTo.
	done chan error
}

// errStillOpen says that a pipe still had writers when the copying ended.
var errStillOpen = errors.New("the pipe is still open")

// copyTo copies until the pipe has no writer left, or until its deadline.
func (o outputPipe) copyTo(to io.Writer) error {
	// The wrapper hides the file's WriteTo, which would bring its own buffer.
	_, err := io.CopyBuffer(to, struct{ io.Reader }{o.r}, make([]byte, outputBuffer))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = o.copyRest(to)
	}
	if !errors.Is(err, errStillOpen) {
		o.r.Close() // after an error the program gets SIGPIPE, and does not wait for a reader
	}
	return err
}

// copyRest copies what is in the pipe now, without waiting for more. The deadline also passes
// while this process gets no processor, and must not cut off what the program itself wrote.
func (o outputPipe) copyRest(to io.Writer) error {
	raw, err := o.r.SyscallConn()
	if err != nil {
		return err
	}
	// The extra byte leaves room for the read that finds the end of a full pipe.
	rest, size, atEnd := make([]byte, pipeCapacity+1), 0, false
	err = raw.Control(func(fd uintptr) {
		for size < len(rest) && !atEnd {
			n, err := syscall.Read(int(fd), rest[size:])
			if err != nil { // The pipe is empty, but has a writer. The read does not block.
				return
			}
			size, atEnd = size+n, n == 0
		}
	})
	if err == nil && size > 0 {
		_, err = to.Write(rest[:size])
	}
	if err == nil && !atEnd {
		return errStillOpen
	}
	return err
}

// outputPipes are the pipes of one program. Those of os/exec would drop what is unread after WaitDelay.
type outputPipes []outputPipe

// connect puts pipes in the place of the command's writers, and starts a goroutine that copies each. A writer that is
// nil or a file needs no pipe. The caller must call started after the attempt to start the command, and close after
// the command has ended.
func connect(c *exec.Cmd) (list outputPipes, err error) {
	// One writer for both streams gets one pipe, which keeps their order. Without Comparable, == could panic.
	same := reflect.ValueOf(c.Stdout).Comparable() && c.Stdout == c.Stderr
	for _, to := range []*io.Writer{&c.Stdout, &c.Stderr} {
		if _, file := (*to).(*os.File); file || *to == nil {
			continue
		}
		o := outputPipe{done: make(chan error, 1)}
		if o.r, o.w, err = os.Pipe(); err != nil {
			list.started()
			_ = list.close(nil) // nothing was written
			return nil, err
		}
		go func(to io.Writer) { o.done <- o.copyTo(to) }(*to)
		*to, list = o.w, append(list, o)
		if same {
			c.Stderr = o.w // That is a file, so the next round skips it.
		}
	}
	return list, nil
}

// started closes the ends that only the program needs.
func (list outputPipes) started() {
	for _, o := range list {
		o.w.Close()
	}
}

// close waits up to outputGrace for the rest of the output, and closes the pipes. If a pipe still has a writer and
// later is not nil, a new process copies that pipe to the file that later opens. The error is that of a destination.
func (list outputPipes) close(later func() platform.File) (err error) {
	end := time.Now().Add(outputGrace)
	for _, o := range list {
		_ = o.r.SetReadDeadline(end) // it fails only for a pipe that is closed already
	}
	for _, o := range list {
		if result := <-o.done; !errors.Is(result, errStillOpen) {
			err = errors.Join(err, result)
		} else if later != nil {
			// spare frees descriptors if there are none. After an error, the remaining writer gets SIGPIPE, but the
			// result of the program itself is still valid.
			_ = spare.start(func() error { return handOver(o.r, later()) })
		}
		o.r.Close()
	}
	return err
}

// handOver starts the process that reads a pipe from now on. If log is nil or not a file of the operating system,
// the output is discarded.
func handOver(pipe *os.File, log platform.File) error {
	c := exec.Command(shell, "-c", drain)
	c.Env, c.Dir, c.ExtraFiles = []string{"PATH=/usr/bin:/bin"}, "/", []*os.File{pipe}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if log != nil {
		defer log.Close()
	}
	if f, ok := log.(*os.File); ok {
		c.Stdout = f
	}
	const unprotected = false // It does not ask to give up this process's protection from the OOM killer.
	launched, err := startCommand(c, unprotected)
	if err != nil {
		return err
	}
	return errors.Join(c.Wait(), launched.finish())
}
