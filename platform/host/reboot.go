//go:build linux

package host

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Reboot reboots at once: nothing is stopped, nothing is written back. It
// returns only if the kernel does not do it. It asks by sysrq first
// (Documentation/admin-guide/sysrq.rst, "b"), because reboot(2) may wait for
// devices.
func Reboot() error {
	sysrqErr := os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0)
	// The write returns only if the kernel lacks sysrq, or does not let this process use it.
	if err := unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART); err != nil {
		return fmt.Errorf("reboot this machine: %w (and by sysrq: %v)", err, sysrqErr)
	}
	return nil
}
