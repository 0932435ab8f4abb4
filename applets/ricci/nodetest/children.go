//go:build linux

package nodetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Children lets a test prove that an action has started no program: the text is then the same before and after it.
//
// The text lists the running children of ricci's listener, its worker and fenced. It also has the number of page
// faults of their children that have ended. Every program causes some, so even a short run changes the text.
func (n *Node) Children() string {
	n.t.Helper()
	const parentField, childFaultsField = 4, 11 // These are ppid and cminflt in proc_pid_stat(5).
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	check(n.t, err)
	var text strings.Builder
	listener, worker := strconv.Itoa(n.listener.Process.Pid), strconv.Itoa(n.worker.Process.Pid)
	fenced := strings.TrimSpace(n.Read("/run/fenced.job"))
	for _, pid := range []string{listener, worker, fenced} {
		for _, file := range files {
			if statField(file, parentField) == pid {
				fmt.Fprintf(&text, "process %s runs %s\n", pid, filepath.Dir(file))
			}
		}
		faults := statField("/proc/"+pid+"/stat", childFaultsField)
		if faults == "" {
			n.t.Fatalf("process %s of node %s is gone", pid, n.Name)
		}
		fmt.Fprintf(&text, "the ended children of process %s had %s page faults\n", pid, faults)
	}
	return text.String()
}

// statField returns a field by its number in proc_pid_stat(5), from 3 on, or "" if the process is gone.
func statField(file string, number int) string {
	stat, _ := os.ReadFile(file) // A process that is gone has no fields.
	// Field 2 is the program's name in parentheses, which may contain spaces, so only the text after it is split.
	const firstAfterName = 3
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	i := number - firstAfterName
	if i >= len(fields) {
		return ""
	}
	return fields[i]
}
