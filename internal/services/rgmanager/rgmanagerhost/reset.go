//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/executor"
)

// checkReset tells the core whether the watchdog is about to reset this node. Without an answer, the last one stays.
func (m *machine) checkReset() {
	if m.d.Conf().Quorumd == nil && !m.resetDue {
		return
	}
	due, err := daemon.ResetDue(m.d.Env.FS)
	if err == nil && due != m.resetDue {
		m.resetDue = due
		m.Step(executor.ResetDue(due))
	}
}
