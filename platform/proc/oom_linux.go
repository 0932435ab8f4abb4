package proc

import (
	"os"
	"strings"
	"sync"
)

// scoreFile is this process's adjustment for the kernel's choice of what to end
// when memory is short, proc(5). What it starts inherits it.
const scoreFile = "/proc/self/oom_score_adj"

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
		text, _ := os.ReadFile(scoreFile)
		p.own = strings.TrimSpace(string(text))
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
