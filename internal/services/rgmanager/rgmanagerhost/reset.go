//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/executor"
)

// checkReset tells the core whether the watchdog is about to reset this node. Without an answer, the last one stays.
func (h *daemonHost) checkReset() {
	if h.d.Conf().Quorumd == nil && !h.resetDue {
		return
	}
	due, err := daemon.ResetDue(h.d.Env.FS)
	if err == nil && due != h.resetDue {
		h.resetDue = due
		h.Step(executor.ResetDue(due))
	}
}
