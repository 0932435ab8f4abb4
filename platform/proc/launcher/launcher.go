// Package launcher lets this binary prepare a new process, and then replace itself with another program.
//
// In a process with Variable in its environment, the init function of launcher_linux.go takes over before main. It
// resets what the program must not inherit, such as a raised priority, and executes the program with the arguments of
// the process. This package imports only syscall, so that it is initialized before most others. That saves three
// quarters of the time of a launch.
package launcher

import "syscall"

// The variables that instruct a launcher. The program gets none of them.
const (
	// Variable is the path of the program.
	Variable = "HAOBOX_LAUNCH"
	// DirVariable is its working directory, or empty.
	DirVariable = "HAOBOX_LAUNCH_DIR"
	// ReportVariable is a file descriptor from 3 to 9, which the launcher reads as a single digit. It writes Executing
	// to the descriptor just before it executes the program, and the error number as one byte if anything fails. The
	// program does not inherit the descriptor.
	ReportVariable = "HAOBOX_LAUNCH_REPORT"
	// UnprotectVariable is set if the program is to lose the protection from the OOM killer.
	UnprotectVariable = "HAOBOX_LAUNCH_UNPROTECTED"
	// UserVariable has the user, the group and the supplementary groups of the program, each number followed by a
	// comma. If it is empty, the program keeps those of the launcher.
	UserVariable = "HAOBOX_LAUNCH_USER"
)

// Executing is the byte that a launcher reports when it is about to execute the program. No error has that number.
const Executing = 0

// Shell runs scripts that name no interpreter.
const Shell = "/bin/sh"

// scriptHead is how many bytes of a file tell a script from a program: what Linux reads, BINPRM_BUF_SIZE.
const scriptHead = 256

// IsScript reports whether Shell should run a file that the kernel has refused to execute. The head of the file must
// have no NUL byte, which rules out a binary for another processor. It must also have a visible character, because the
// shell would run an empty file and report success.
func IsScript(file string) bool {
	fd, err := syscall.Open(file, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer syscall.Close(fd)
	head := make([]byte, scriptHead)
	n, _ := syscall.Read(fd, head) // -1 after an error
	hasText := false
	for _, b := range head[:max(n, 0)] {
		if b == 0 {
			return false
		}
		hasText = hasText || b > ' '
	}
	return hasText
}
