package platform

import (
	"strconv"
	"strings"
)

// This file parses the texts of proc(5).

// StatFields returns the fields of /proc/PID/stat from the third on: state, parent,
// process group and so on. The second field, the name, may hold blanks and parentheses.
func StatFields(stat string) []string {
	return strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
}

// ParentPID returns the parent in the text of /proc/PID/stat, or 0.
func ParentPID(stat string) (pid int) {
	if f := StatFields(stat); len(f) > 1 {
		pid, _ = strconv.Atoi(f[1])
	}
	return pid
}

// Cgroup returns the control group in the text of /proc/PID/cgroup, or "" if the
// machine has no version 2 of cgroups(7).
func Cgroup(text string) string {
	_, rest, _ := strings.Cut("\n"+text, "\n0::")
	group, _, _ := strings.Cut(rest, "\n")
	return group
}

// UnescapePath decodes the octal escapes, such as \040, in a path from the table of
// mounts or of exports.
func UnescapePath(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
