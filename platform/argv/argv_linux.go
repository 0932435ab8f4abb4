// Package argv takes words out of the command line that other users see in /proc/PID/cmdline.
package argv

import (
	"os"
	"strings"
	"unsafe"
)

// Hide overwrites each argument of this process that is word, and returns a copy of word to use from then on.
// It only shortens the time for which others can see it, and a parent such as sudo still shows it.
func Hide(word string) string {
	word = strings.Clone(word)
	for _, arg := range os.Args {
		if arg == word { // The runtime makes no copy: this is the memory that the kernel shows.
			copy(unsafe.Slice(unsafe.StringData(arg), len(arg)), strings.Repeat("*", len(arg)))
		}
	}
	return word
}
