package proc

import (
	"context"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// scoreFile is this process's adjustment for the kernel's choice of what to end
// when memory is short, proc(5). What it starts inherits it.
const scoreFile = "/proc/self/oom_score_adj"

// firstSearch is how long a program runs before unprotect looks for its children. Our choice: most checks have ended
// by then, and the search reads all of /proc.
const firstSearch = 250 * time.Millisecond

// readScore returns the adjustment in a file, or "".
func readScore(file string) string {
	text, _ := os.ReadFile(file)
	return strings.TrimSpace(string(text))
}

// unprotect takes the adjustment from a program that has just been started, while this process keeps its own. A child
// that the program is just starting still inherits it, so the search for those repeats until ctx is done.
func unprotect(ctx context.Context, leader int) {
	file := func(pid int) string { return "/proc/" + strconv.Itoa(pid) + "/oom_score_adj" }
	inherited := readScore(file(leader))
	if inherited == "" || inherited == "0" {
		return
	}
	_ = writeExisting(file(leader), "0") // It may have ended meanwhile.
	go func() {
		for pause := firstSearch; ; pause *= 2 {
			select {
			case <-ctx.Done():
				return
			case <-time.After(pause):
			}
			for _, pid := range descendants(leader) {
				if readScore(file(pid)) == inherited {
					_ = writeExisting(file(pid), "0")
				}
			}
		}
	}()
}

// protection is this process's adjustment, if it has one, while some programs are
// started that must not have it.
type protection struct {
	mu    sync.Mutex
	users int
	own   string
}

var oomProtection protection

// without calls start while this process has no adjustment of its own, so that
// what it starts has none either. It cannot be taken from the child in time: that
// may have started others by then.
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
