package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
)

// detachedVariable tells a process that it is the daemon that Detach started. It reports that it is ready by writing
// one byte to the pipe detachedFD.
const detachedVariable = "HAOBOX_DETACHED"

// detachedFD is the descriptor that the first of exec.Cmd.ExtraFiles gets.
const detachedFD = 3

// Detach starts this program again with the same arguments as a daemon: in a
// session of its own, without a terminal. It returns 0 as soon as the daemon calls the function ready that Detached
// has given it. If the daemon exits before that, code is its exit status.
func Detach(args []string) (code int, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return 1, err
	}
	defer r.Close()
	c := exec.Command("/proc/self/exe")
	c.Args = args
	c.Env = append(os.Environ(), detachedVariable+"=1")
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	c.ExtraFiles = []*os.File{w}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = c.Start()
	w.Close()
	if err != nil {
		return 1, fmt.Errorf("start the daemon: %w", err)
	}
	n, _ := r.Read(make([]byte, 1)) // If the daemon exits first, the pipe is closed, and nothing is read.
	if n == 1 {
		return 0, nil // The daemon outlives this process, so it is not waited for.
	}
	err = c.Wait()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() > 0 { // It is -1 if a signal has ended the daemon.
		return exit.ExitCode(), nil
	}
	if err != nil {
		return 1, err
	}
	return 0, nil
}

// StartSelf starts this program under a name, in a session of its own, and does not wait for it. Its output is thrown
// away.
func StartSelf(name, input string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	defer w.Close()
	c := exec.Command("/proc/self/exe")
	c.Args, c.Stdin, c.SysProcAttr = []string{name}, r, &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		return err
	}
	_, err = w.WriteString(input)
	return err
}

// Detached reports whether this process was started by Detach. ready, which is
// never nil, lets Detach return. It also redirects standard input, output and error to /dev/null, together with the
// given copies of them. Otherwise a caller that reads the starter's output to its end would wait until the daemon
// exits.
func Detached() (is bool, ready func(copies ...*os.File)) {
	if os.Getenv(detachedVariable) != "1" {
		return false, func(...*os.File) {}
	}
	_ = os.Unsetenv(detachedVariable) // not for our children
	syscall.CloseOnExec(detachedFD)
	return true, func(copies ...*os.File) {
		// All of this is best effort: the daemon can do its work even if a step fails.
		pipe := os.NewFile(detachedFD, "ready")
		_, _ = pipe.Write([]byte{1})
		pipe.Close()
		_ = os.Chdir("/")
		null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
		if err != nil {
			return
		}
		defer null.Close()
		for fd := range 3 {
			_ = syscall.Dup3(int(null.Fd()), fd, 0)
		}
		for _, f := range copies {
			_ = syscall.Dup3(int(null.Fd()), int(f.Fd()), syscall.O_CLOEXEC)
		}
	}
}
