// Package argv takes secrets out of the command line that other users see in /proc/PID/cmdline.
package argv

import (
	"os"
	"runtime"
	"strings"
	"unsafe"
)

// shown are the original arguments. The runtime makes no copy of them, so these strings point into the writable memory
// that the kernel shows as /proc/PID/cmdline.
var shown = os.Args

// init gives the program copies, so that no string that it uses changes when Hide overwrites the originals.
func init() {
	os.Args = make([]string, len(shown))
	for i, arg := range shown {
		os.Args[i] = strings.Clone(arg)
	}
}

// Hide overwrites a secret at the end of each argument of this process, as in --password=SECRET. It works only on
// Linux, and does nothing for an empty secret. It only shortens the time for which others can see it, and a parent
// such as sudo still shows it.
func Hide(secret string) {
	if runtime.GOOS != "linux" {
		return
	}
	for i, arg := range shown {
		if i > 0 && strings.HasSuffix(arg, secret) {
			memory := unsafe.Slice(unsafe.StringData(arg), len(arg))
			copy(memory[len(arg)-len(secret):], strings.Repeat("*", len(secret)))
		}
	}
}
