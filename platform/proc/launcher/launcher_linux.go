package launcher

import "syscall"

// exitFailed is the exit status of a launcher that could not execute its program, as with env(1).
const exitFailed = 126

// ordinaryPriority is what the system call getpriority returns for the nice value 0. More is a higher priority.
const ordinaryPriority = 20

// init runs on the main thread, whose nice value the program gets.
func init() {
	path := take(Variable)
	if path == "" {
		return
	}
	descriptor := take(ReportVariable)
	if len(descriptor) != 1 {
		syscall.Exit(exitFailed)
	}
	report := int(descriptor[0] - '0')
	syscall.CloseOnExec(report)
	//nolint:errorlint // Package syscall wraps nothing, and this package imports no other.
	errno, _ := launch(path, report).(syscall.Errno)
	_, _ = syscall.Write(report, []byte{byte(errno)}) // Nobody else could be told.
	syscall.Exit(exitFailed)
}

// take removes a variable from the environment, and returns its value.
func take(name string) string {
	value, _ := syscall.Getenv(name)
	_ = syscall.Unsetenv(name) // It never fails on Linux.
	return value
}

// launch returns only if it fails.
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
	if priority, _ := syscall.Getpriority(syscall.PRIO_PROCESS, 0); priority > ordinaryPriority {
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 0) // Anybody may lower a priority.
	}
	_, _ = syscall.Write(report, []byte{Executing}) // The program runs even if the daemon has ended.
	err = syscall.Exec(path, args, syscall.Environ())
	//nolint:errorlint // as above
	if err != syscall.ENOEXEC || !IsScript(path) {
		return err
	}
	return syscall.Exec(Shell, append([]string{Shell, path}, args[1:]...), syscall.Environ())
}

// unprotect takes away this process's adjustment for the OOM killer, proc(5). Where that is not allowed, the
// adjustment is no protection.
func unprotect() {
	fd, err := syscall.Open("/proc/self/oom_score_adj", syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err == nil {
		_, _ = syscall.Write(fd, []byte("0"))
	}
}

// ownArguments is os.Args.
func ownArguments() (args []string, err error) {
	fd, err := syscall.Open("/proc/self/cmdline", syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	var word []byte
	for block := make([]byte, syscall.Getpagesize()); ; {
		n, err := syscall.Read(fd, block)
		if n <= 0 {
			return args, err
		}
		for _, b := range block[:n] {
			if b == 0 {
				args, word = append(args, string(word)), word[:0]
			} else {
				word = append(word, b)
			}
		}
	}
}
