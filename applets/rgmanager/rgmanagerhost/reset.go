//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/internal/daemon"
)

// checkReset tells rgmanager's core whether the watchdog is about to reset this node, so that the node takes no
// services until then. That is so when qdiskd, the daemon of the quorum disk, has armed the watchdog and died. If that
// cannot be read, the core keeps the last value, which is h.resetDue.
func (h *daemonHost) checkReset() {
	// Without a quorum disk there is nothing to check, unless an earlier warning has yet to be withdrawn.
	if h.d.Conf().Quorumd == nil && !h.resetDue {
		return
	}
	due, err := daemon.ResetDue(h.d.Env.FS)
	if err == nil && due != h.resetDue {
		h.resetDue = due
		h.Step(executor.ResetDue(due))
	}
}
