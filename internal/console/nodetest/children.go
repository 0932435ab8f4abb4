//go:build linux

package nodetest

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Children describes the processes that ricci's listener, its worker and fenced have started: those that run, and
// the page faults of those that have ended. No program runs without faults, so each new one changes the text.
func (n *Node) Children() string {
	n.t.Helper()
	const parentField, childFaultsField = 4, 11
	files, err := filepath.Glob("/proc/[0-9]*/stat")
	check(n.t, err)
	var text strings.Builder
	for _, pid := range []string{
		strconv.Itoa(n.listener.Process.Pid), strconv.Itoa(n.worker.Process.Pid),
		strings.TrimSpace(n.Read("/run/fenced.job")),
	} {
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
	stat, _ := os.ReadFile(file)
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) <= number-3 {
		return ""
	}
	return fields[number-3]
}
