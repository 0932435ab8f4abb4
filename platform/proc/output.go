package proc

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// drain copies descriptor 3 to its output until the last writer has gone. It runs in
// the background, so that it is nobody's child. Unlike cat, tee goes on reading when
// the disk is full.
const drain = "exec tee /dev/null <&3 3<&- &"

// outputBuffer is how many bytes are read from a program at a time. Ours: most print a line or nothing.
const outputBuffer = 4096

// outputPipe is a pipe from a program to a writer of this process.
type outputPipe struct {
	r, w *os.File
	// open gets whether the pipe still had writers when the copying ended.
	open chan bool
}

// outputPipes are the pipes of a platform.Cmd with LateOutput.
type outputPipes []outputPipe

// connect puts pipes in the place of the command's writers.
func connect(c *exec.Cmd) (list outputPipes, err error) {
	same := c.Stdout == c.Stderr
	for _, to := range []*io.Writer{&c.Stdout, &c.Stderr} {
		if _, file := (*to).(*os.File); file || *to == nil {
			continue
		}
		o := outputPipe{open: make(chan bool, 1)}
		if o.r, o.w, err = os.Pipe(); err != nil {
			list.started()
			list.close(nil)
			return nil, err
		}
		go func(to io.Writer) {
			// a File would bring its own
			_, err := io.CopyBuffer(to, struct{ io.Reader }{o.r}, make([]byte, outputBuffer))
			o.open <- errors.Is(err, os.ErrDeadlineExceeded)
		}(*to)
		*to, list = o.w, append(list, o)
		if same {
			c.Stderr = o.w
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

// close reads the rest, for outputGrace at most. A pipe that somebody still holds then
// goes to a process that reads it into the file of later, unless later is nil.
func (list outputPipes) close(later func() platform.File) {
	end := time.Now().Add(outputGrace)
	for _, o := range list {
		_ = o.r.SetReadDeadline(end) // pipes have deadlines
	}
	for _, o := range list {
		if <-o.open && later != nil {
			_ = spare.start(func() error { return handOver(o.r, later()) }) // the program itself has done its work
		}
		o.r.Close()
	}
}

// handOver starts the process that reads a pipe from now on. log may be nil.
func handOver(pipe *os.File, log platform.File) error {
	c := exec.Command(shell, "-c", drain)
	c.Env, c.Dir, c.ExtraFiles = []string{"PATH=/usr/bin:/bin"}, "/", []*os.File{pipe}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if log != nil {
		defer log.Close()
	}
	if f, real := log.(*os.File); real {
		c.Stdout = f
	}
	return c.Run()
}
