// Package phrase formats numbers, durations, flags and lists for messages.
package phrase

import (
	"fmt"
	"strings"
)

// Count returns "1 node" or "2 nodes". The noun must form its plural with an s.
func Count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// Bit returns 1 for true and 0 for false, which is how the original tools print a flag.
func Bit(on bool) int {
	if on {
		return 1
	}
	return 0
}

// Names joins up to eight names with commas, and counts the rest: "a, ..., h and 2 more".
func Names(names []string) string {
	const most = 8
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// Clauses joins up to four texts with semicolons, and counts the rest: "a; b; c; d; and 2 more".
func Clauses(texts []string) string {
	const most = 4
	if len(texts) > most {
		return fmt.Sprintf("%s; and %d more", strings.Join(texts[:most], "; "), len(texts)-most)
	}
	return strings.Join(texts, "; ")
}

// Size formats a number of bytes. It moves to the next unit only from 10 of those on, so that two digits are left.
func Size(bytes uint64) string {
	unit := 0
	for ; bytes >= 10<<10 && unit < 4; unit++ {
		bytes >>= 10
	}
	return fmt.Sprint(bytes, " ", [...]string{"B", "KiB", "MiB", "GiB", "TiB"}[unit])
}
