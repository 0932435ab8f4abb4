package proc

import (
	"os"
	"os/exec"
)

// Interact runs a program with which a person works, such as an editor, and waits for its end. It shares the
// terminal and the process group of this process. If standard output is no terminal, the program writes to standard
// error.
func Interact(args, environ []string) error {
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environ, os.Stdin, os.Stderr, os.Stderr
	if IsTerminal(os.Stdout) {
		cmd.Stdout = os.Stdout
	}
	return cmd.Run()
}
