//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/executor"
)

// checkReset tells the core whether the watchdog is about to reset this node, so that the node takes no services until
// then. If that cannot be read, the core keeps the last value.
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
