//go:build linux && system

package postgres

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

var (
	sh       = agentstest.Run
	private  = agentstest.Private
	put      = agentstest.Put
	appendTo = agentstest.AppendTo
	until    = agentstest.Until
	pidOf    = agentstest.PIDOf
)

func TestMain(m *testing.M) {
	platformtest.Contain()
	passwordGrace /= 5
	os.Exit(m.Run())
}

func inside(t *testing.T) bool {
	t.Helper()
	return agentstest.Inside(t, false)
}

// room makes empty run-time folders, and the loopback addresses of the nodes.
func room(t *testing.T) {
	t.Helper()
	private(t, "/etc/cluster", "/run/cluster", "/var/log/cluster", "/tmp/room", "/var/lib/haobox")
	sh(t, "chmod", "750", "/etc/cluster") // as the package makes it
	sh(t, "ip", "link", "set", "lo", "up")
}

func alive(pid int) bool { return agents.Alive(&agents.Call{Env: host.Env()}, pid) }

// running returns the processes of a program.
func running(program string) (pids []int) {
	for _, p := range agents.Processes(&agents.Call{Env: host.Env()}) {
		if exe, _ := os.Readlink(agents.ProcFile(p.PID, "exe")); filepath.Base(exe) == program && alive(p.PID) {
			pids = append(pids, p.PID)
		}
	}
	return pids
}
