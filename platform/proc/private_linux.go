package proc

import "syscall"

// private adds what platform.Cmd.Private says.
func private(a *syscall.SysProcAttr) error {
	a.Cloneflags = syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWIPC |
		syscall.CLONE_NEWUTS
	a.Pdeathsig = syscall.SIGKILL
	return nil
}
