package proc

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// treeRounds bounds how often stopTree and KillMarked look for new processes. A process that is stopped cannot fork,
// so each round gets at least one generation further.
const treeRounds = 64

// Tree lists a process, first, and then all its descendants, including those in groups and sessions of their own. The
// list may be outdated when it is returned. StopTree prevents that.
func Tree(leader int) []int { return append([]int{leader}, descendants(leader)...) }

// StopTree stops a process and all its descendants (SIGSTOP), so that none can
// fork, and returns them.
func StopTree(leader int) []int {
	return stopTree(leader, Tree, func(pid int) {
		_ = syscall.Kill(pid, syscall.SIGSTOP) // it may have ended meanwhile
	})
}

// stopTree stops the known processes and lists the tree again, until the list has no new one. Counting them would not
// do: one process may end while another one forks.
func stopTree(leader int, list func(leader int) []int, stop func(pid int)) []int {
	found := []int{leader}
	for range treeRounds {
		stopped := map[int]bool{}
		for _, pid := range found {
			stop(pid)
			stopped[pid] = true
		}
		now := list(leader)
		if !slices.ContainsFunc(now, func(pid int) bool { return !stopped[pid] }) {
			break
		}
		found = now
	}
	return found
}

// KillTree kills a process group and all descendants of its leader, including those in groups and sessions of their
// own (setsid, timeout, su). They are stopped first, because a process whose parent is gone could no longer be found.
// A process that has already left the group and become a child of init is not a descendant, and survives.
func KillTree(leader int) error {
	found := StopTree(leader)
	err := syscall.Kill(-leader, syscall.SIGKILL)
	for _, pid := range found[1:] { // found[0] is the leader, which is killed with its group.
		killErr := syscall.Kill(pid, syscall.SIGKILL)
		if err == nil && !errors.Is(killErr, syscall.ESRCH) {
			err = killErr
		}
	}
	return err
}

// eachProcess calls f with the text of /proc/PID/file for every process where it can be read.
func eachProcess(file string, f func(pid int, text string)) {
	dir, err := os.Open("/proc")
	if err != nil {
		return
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return
	}
	for _, name := range names {
		pid, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if text, err := platform.ReadKernelFile("/proc/" + name + "/" + file); err == nil {
			f(pid, string(text))
		}
	}
}

// descendants lists the processes below one.
func descendants(leader int) []int {
	children := map[int][]int{}
	eachProcess("stat", func(pid int, stat string) {
		parent := platform.ParentPID(stat)
		children[parent] = append(children[parent], pid)
	})
	out := children[leader]
	for i := 0; i < len(out); i++ {
		out = append(out, children[out[i]]...)
	}
	return out
}

// KillMarked kills all processes that were started with the variable mark
// (KEY=value) in their environment, stopped or not, with all their descendants.
// It leaves this process alone, and those whose environment it may not read.
func KillMarked(mark string) {
	for range treeRounds {
		found := markedProcesses(mark)
		if len(found) == 0 {
			return
		}
		for _, pid := range found {
			for _, p := range StopTree(pid) {
				_ = syscall.Kill(p, syscall.SIGKILL) // it may have ended meanwhile
			}
		}
		time.Sleep(killedPause) // A killed process stays in /proc for a moment.
	}
}

// markedProcesses lists the other processes that were started with the variable mark in their environment. A zombie
// has no environment (proc(5)), so it is not listed.
func markedProcesses(mark string) (out []int) {
	eachProcess("environ", func(pid int, environ string) {
		if pid != os.Getpid() && slices.Contains(strings.Split(environ, "\x00"), mark) {
			out = append(out, pid)
		}
	})
	return out
}
