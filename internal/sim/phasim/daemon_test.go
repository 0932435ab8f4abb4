package phasim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/ksys"
)

// TestWhatIf_DaemonFaults runs random histories in which the leader's daemon keeps failing, and no operator helps.
// The group never ends in ERROR, a daemon that works is never restarted, and one that has failed always is.
func TestWhatIf_DaemonFaults(t *testing.T) {
	t.Parallel()
	for i := range uint64(*seeds) {
		seed := *firstSeed + i
		policy := []ksys.Policy{ksys.PolicyPaper, ksys.PolicyStrict}[seed/2%2]
		newHistory(t, seed, 2+int(seed%2), policy, seed/4%2 == 0).runDaemonFaults()
	}
}

func (h *history) runDaemonFaults() {
	s, w := h.sim, h.sim.World
	defer s.Close()
	// An administrator may have chosen these. The shortest interval that phaksyssetup allows kills a late monitor.
	s.PowerHA.Settings.RestartCount = h.n(4)
	s.PowerHA.Settings.Interval = []time.Duration{46 * time.Second, time.Minute}[h.n(2)]
	w.defineMonitor(s.PowerHA.Settings)
	s.Watch = func(*Sim) {
		if _, _, failed := s.PowerHA.Group(); failed {
			h.fail("the group is in ERROR")
		}
		if slices.ContainsFunc(s.procs, func(p *proc) bool { return p.ended && p.out.Len() == 0 }) {
			h.fail("a script was killed")
		}
	}
	s.Online()
	h.awaitService(5 * time.Minute)
	for range 12 {
		h.wait(time.Duration(h.n(200)) * time.Second)
		n := w.Node(w.Parts[0].Leader)
		h.hinderMonitor(n.Name)
		h.awaitService(h.daemonFault(n))
	}
}

func (h *history) wait(d time.Duration) { h.sim.RunUntil(h.sim.World.Now+d.Milliseconds(), nil) }

// hinderMonitor injects up to three faults that the monitor has to put up with.
func (h *history) hinderMonitor(node string) {
	faults := []string{"cmd lssrc slow 4", "cmd lssrc slow 9", "cmd lsrpdomain timeout", "cmd clmgr timeout",
		"cmd clRGinfo timeout", "cmd ps timeout", "cmd stopsrc slow 9", "fs full", "fs readonly"}
	for range h.n(4) {
		h.apply(node, faults[h.n(len(faults))], time.Duration(1+h.n(600))*time.Second)
	}
	h.sim.at(h.sim.World.Now+int64(h.n(300))*1000, func() {
		if h.n(3) == 0 {
			delete(h.sim.files[node], ksys.CounterFile)
		} else {
			h.apply(node, fmt.Sprint("clock jump ", h.n(8000)-4000), 0)
		}
	})
}

// daemonFault injects a fault into the leader's daemon, and returns how long its repair may take.
func (h *history) daemonFault(n *Node) time.Duration {
	survives := func(what string, d time.Duration) {
		pid := n.VMR().PID
		h.apply(n.Name, what, d)
		h.wait(d)
		if n.VMR().PID != pid || n.VMR().State != stateActive {
			h.fail("the daemon was stopped during %v of %q", d, what)
		}
	}
	switch h.n(9) {
	case 0:
		survives("vmr hang", 2*time.Minute)
	case 1:
		survives("vmr busy", 40*time.Minute)
	case 2:
		survives("vmr busy", 10*time.Minute)
		h.apply(n.Name, "vmr hang", 0)
	case 3:
		// It hangs in the kernel, where not even SIGKILL ends it for a while.
		h.apply(n.Name, "vmr stuck-stopping 900", 0)
		h.apply(n.Name, "vmr hang", 0)
	case 4:
		h.apply(n.Name, "vmr hang", 0)
	case 5:
		h.apply(n.Name, "vmr spin", 0)
		return 80 * time.Minute
	case 6:
		h.apply(n.Name, fmt.Sprint("vmr fail-start ", 1+h.n(15)), 0)
		h.apply(n.Name, "vmr crash", 0)
	default:
		h.apply(n.Name, "vmr crash", 0)
		return 8 * time.Minute
	}
	return 30 * time.Minute
}

// awaitService runs until the monitor has checked a working daemon on the leader.
func (h *history) awaitService(limit time.Duration) {
	s, w := h.sim, h.sim.World
	h.wait(0)
	calls, good := len(s.Calls), 0
	s.RunUntil(w.Now+limit.Milliseconds(), func() bool {
		n := w.Node(w.Parts[0].Leader)
		switch {
		case n == nil || n.VMR().State != stateActive || w.silent(n):
			good = 0
		case slices.Contains(s.Calls[calls:], n.Name+" longrunmonksys 0"):
			good++
		}
		calls = len(s.Calls)
		return good == 2 // The first call may have begun before the daemon worked.
	})
	if good < 2 {
		h.fail("KSYS is not working on the leader after %v", limit)
	}
}

// KSYS cannot run on the leader, and the standby's daemon hangs. Following the monitor's advice brings it back.
func TestLeaderCannotRunTheDaemon(t *testing.T) {
	t.Parallel()
	h := newHistory(t, 1, 2, ksys.PolicyPaper, false)
	defer h.sim.Close()
	h.sim.Watch = nil // no operator
	h.sim.Online()
	h.awaitService(5 * time.Minute)
	h.apply("n1", "vmr fail-start 1000", 0)
	h.apply("n1", "vmr crash", 0)
	h.apply("n2", "vmr hang", 0)
	h.wait(time.Hour)
	if r := h.sim.Status(); r.Result != ksys.HealthFail {
		h.fail("status:\n%s", r.Table())
	}
	h.apply("n1", "node crash", 0)
	h.awaitService(5 * time.Minute)
}

// With PowerHA's default of a start in the background, the monitor also takes over from a start script that failed.
func TestDaemonFailsFromTheStart(t *testing.T) {
	t.Parallel()
	h := newHistory(t, 1, 2, ksys.PolicyPaper, true)
	defer h.sim.Close()
	h.sim.Watch = nil // no operator
	h.apply("n1", "vmr fail-start 10", 0)
	h.sim.Online()
	h.awaitService(15 * time.Minute)
}
