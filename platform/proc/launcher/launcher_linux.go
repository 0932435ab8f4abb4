// This file takes over a process that a daemon has started as a launcher. It prepares the process, and replaces it
// with the program. It imports only syscall, so that it runs before most other packages are initialized. The files
// that it opens are closed by the exec, or by the exit after a failure.

package launcher

import "syscall"

// exitFailed is the exit status of a launcher that could not execute its program, as with env(1).
const exitFailed = 126

// ordinaryPriority is what the system call getpriority returns for the nice value 0. More is a higher priority.
const ordinaryPriority = 20

// init never returns in a launcher, and does nothing in any other process. It runs on the main thread, whose nice
// value the program gets.
func init() {
	if take(ResidentVariable) != "" {
		serve()
		syscall.Exit(0)
	}
	path := take(Variable)
	if path == "" {
		return
	}
	descriptor := take(ReportVariable) // It is one digit, which can be parsed without strconv.
	if len(descriptor) != 1 {
		syscall.Exit(exitFailed)
	}
	report := int(descriptor[0] - '0')
	syscall.CloseOnExec(report)
	errno := errnoOf(launch(path, report))
	_, _ = syscall.Write(report, []byte{byte(errno)}) // Nobody else could be told.
	syscall.Exit(exitFailed)
}

// errnoOf returns the number of an error of package syscall, or 0.
func errnoOf(err error) syscall.Errno {
	//nolint:errorlint // Package syscall wraps nothing, and this package imports no other.
	errno, _ := err.(syscall.Errno)
	return errno
}

// take removes a variable from the environment, and returns its value.
func take(name string) string {
	value, _ := syscall.Getenv(name)
	_ = syscall.Unsetenv(name) // It never fails on Linux.
	return value
}

// launch executes the program at path, and tells the daemon so on the descriptor report. It returns only if it fails,
// and its error is then a syscall.Errno.
func launch(path string, report int) error {
	args, err := ownArguments()
	if err != nil {
		return err
	}
	if take(UnprotectVariable) != "" {
		unprotect()
	}
	if dir := take(DirVariable); dir != "" {
		err = syscall.Chdir(dir)
	}
	if err != nil {
		return err
	}
	dropPriority()
	if user := take(UserVariable); user != "" {
		err = become(user)
	}
	if err != nil {
		return err
	}
	_, _ = syscall.Write(report, []byte{Executing}) // The program runs even if the daemon has ended.
	err = syscall.Exec(path, args, syscall.Environ())
	if errnoOf(err) != syscall.ENOEXEC || !IsScript(path) {
		return err
	}
	// Like execvp(3), run a script without a "#!" line with the shell.
	return syscall.Exec(Shell, append([]string{Shell, path}, args[1:]...), syscall.Environ())
}

// dropPriority ends a raised priority of this thread.
func dropPriority() {
	if priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0); priority > ordinaryPriority {
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 0) // Anybody may lower a priority.
	}
}

// become gives this process the IDs of UserVariable for good.
func become(user string) error {
	var ids []int
	id := 0
	for _, c := range user {
		switch {
		case c == ',':
			ids, id = append(ids, id), 0
		case c >= '0' && c <= '9':
			id = 10*id + int(c-'0')
		default:
			return syscall.EINVAL
		}
	}
	if len(ids) < 2 {
		return syscall.EINVAL
	}
	if err := syscall.Setgroups(ids[2:]); err != nil {
		return err
	}
	if err := syscall.Setgid(ids[1]); err != nil {
		return err
	}
	return syscall.Setuid(ids[0])
}

// unprotect takes away this process's adjustment for the OOM killer, proc(5). Errors are ignored: raising the
// adjustment is always allowed, so one that cannot be reset does not protect the process.
func unprotect() {
	fd, err := syscall.Open("/proc/self/oom_score_adj", syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err == nil {
		_, _ = syscall.Write(fd, []byte("0"))
		syscall.Close(fd)
	}
}

// ownArguments returns what os.Args would have. In /proc/self/cmdline, each argument ends with a NUL byte.
func ownArguments() (args []string, err error) {
	fd, err := syscall.Open("/proc/self/cmdline", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var text []byte
	for block := make([]byte, syscall.Getpagesize()); ; {
		n, err := syscall.Read(fd, block)
		if n <= 0 {
			return splitWords(text), err
		}
		text = append(text, block[:n]...)
	}
}

// splitWords returns the words of a text in which each ends with a NUL byte.
func splitWords(text []byte) (words []string) {
	begin := 0
	for i, b := range text {
		if b == 0 {
			words, begin = append(words, string(text[begin:i])), i+1
		}
	}
	return words
}
