package proc

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
)

// scoreFile is this process's adjustment for the kernel's choice of what to end
// when memory is short, proc(5). What it starts inherits it.
const scoreFile = "/proc/self/oom_score_adj"

// readScore returns the adjustment in a file, or "".
func readScore(file string) string {
	text, _ := os.ReadFile(file)
	return strings.TrimSpace(string(text))
}

// unprotect takes the adjustment from a child that has just been started.
func unprotect(pid int) {
	_ = writeExisting("/proc/"+strconv.Itoa(pid)+"/oom_score_adj", "0") // It may have ended meanwhile.
}

// unprotect takes this process's adjustment from the processes of the group that have inherited it. Each round meets
// those that were started during the last one.
func (g *cgroup) unprotect() {
	own := oomProtection.score()
	if own == "" || own == "0" {
		return
	}
	for range emptyRounds {
		pids, _ := os.ReadFile(filepath.Join(g.dir, "cgroup.procs"))
		changed := false
		for pid := range strings.FieldsSeq(string(pids)) {
			file := "/proc/" + pid + "/oom_score_adj"
			score := readScore(file)
			if score == own {
				_ = writeExisting(file, "0") // It may have ended meanwhile.
			}
			// One that has ended may have left a child.
			changed = changed || score == own || score == ""
		}
		if !changed {
			return
		}
	}
}

// protection is this process's adjustment, if it has one, while some programs are
// started that must not have it.
type protection struct {
	mu    sync.Mutex
	users int
	own   string
}

var oomProtection protection

// score returns this process's adjustment, also while it is without it.
func (p *protection) score() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.users > 0 {
		return p.own
	}
	return readScore(scoreFile)
}

// without calls start while this process has no adjustment of its own, so that what it starts has none either. The
// kernel may choose this process meanwhile, so it is only for what starts servers without a control group: nothing
// else shows what that has started.
func (p *protection) without(start func() error) error {
	p.mu.Lock()
	if p.users == 0 {
		p.own = readScore(scoreFile)
		if p.own == "0" || writeExisting(scoreFile, "0") != nil {
			p.own = ""
		}
	}
	p.users++
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.users--
		if p.users == 0 && p.own != "" {
			_ = writeExisting(scoreFile, p.own) // what this process may raise it may lower again
		}
	}()
	return start()
}

// writeExisting writes to a file of the kernel. Unlike os.WriteFile, it creates none.
func writeExisting(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}
