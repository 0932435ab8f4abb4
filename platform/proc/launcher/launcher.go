// Package launcher lets this binary stand in for another program until the kernel has loaded that.
//
// A process with Variable in its environment does not get as far as main. It changes what a program must not inherit,
// and then executes that program with its own arguments. Packages are initialized as soon as their imports are, so
// this one imports only syscall. That saves three quarters of the time.
package launcher

import "syscall"

// The variables that instruct a launcher. The program gets none of them.
const (
	// Variable is the path of the program.
	Variable = "HAOBOX_LAUNCH"
	// DirVariable is its working directory, or empty.
	DirVariable = "HAOBOX_LAUNCH_DIR"
	// ReportVariable is a descriptor from 3 to 9. The launcher writes Executing to it just before it executes the
	// program, and the error number as one byte if anything fails. The program does not inherit it.
	ReportVariable = "HAOBOX_LAUNCH_REPORT"
	// UnprotectVariable is set if the program is to lose the protection from the OOM killer.
	UnprotectVariable = "HAOBOX_LAUNCH_UNPROTECTED"
)

// Executing is the report of a launcher that has done its part.
const Executing = 0

// Shell runs scripts that name no interpreter.
const Shell = "/bin/sh"

// scriptHead is how many bytes of a file tell a script from a program: what Linux reads, BINPRM_BUF_SIZE.
const scriptHead = 256

// IsScript reports whether a file begins with text. A program for another
// machine does not, and neither does an empty file, which the shell would call a success.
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
