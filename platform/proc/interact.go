package proc

import (
	"fmt"
	"os"
	"os/exec"
)

// Interact runs a shell command with which a person works, such as an editor, and waits for its end. args become $1
// and so on. It has that person's umask, and shares the terminal and the process group of this process. If standard
// output is no terminal, the command writes to standard error.
func Interact(environ []string, command string, args ...string) error {
	// The shell sets the umask, because a change in this process would hit its other goroutines.
	script := fmt.Sprintf("umask %04o; %s", callersUmask, command)
	cmd := exec.Command(shell, append([]string{"-c", script, "sh"}, args...)...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = environ, os.Stdin, os.Stderr, os.Stderr
	if IsTerminal(os.Stdout) {
		cmd.Stdout = os.Stdout
	}
	return cmd.Run()
}
