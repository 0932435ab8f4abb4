package phasim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ksys"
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
	s.Config.BusyChecks = 48 // An hour instead of a day keeps the test short.
	s.Watch = func(*Sim) {
		if _, _, failed := s.PowerHA.Group(); failed {
			h.fail("the group is in ERROR")
		}
		if slices.ContainsFunc(s.procs, func(p *proc) bool { return p.ended && p.out.Len() == 0 }) {
			h.fail("a script was killed")
		}
	}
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
	h.awaitService(5 * time.Minute)
	h.apply("n1", "vmr fail-start 1000", 0)
	h.apply("n1", "vmr crash", 0)
	h.apply("n2", "vmr hang", 0)
	h.wait(time.Hour)
	if r := h.sim.Status(); r.Result != ksys.HealthFail {
		h.fail("status:\n%s", r.Table())
	}
	_, advice, _ := strings.Cut(h.lastAlert("n1"), ", or run ")
	command, _, _ := strings.Cut(advice, " on the group leader, and then shut it down")
	admin := &site{history: h}
	admin.types("n1", command)
	admin.types("n1", "shutdown -F")
	h.wait(shutdownTime)
	h.awaitService(10 * time.Minute)
}

// lastAlert returns the newest message in the error log of a node.
func (h *history) lastAlert(node string) string {
	all := h.sim.World.Node(node).ErrorLog
	if len(all) == 0 {
		h.fail("the error log of %s is empty", node)
	}
	return all[len(all)-1]
}

// A daemon that only seems to work is restarted after a day. A person is told long before.
func TestSpinningDaemonIsReported(t *testing.T) {
	t.Parallel()
	h := unattended(t, 1)
	h.awaitService(5 * time.Minute)
	h.apply("n1", "vmr spin", 0)
	h.wait(30 * time.Minute)
	if early := h.sim.World.Node("n1").ErrorLog; len(early) > 0 {
		h.fail("half an hour of work is reported: %q", early)
	}
	h.wait(time.Hour)
	if alert := h.lastAlert("n1"); !strings.Contains(alert, "stopsrc -c") {
		h.fail("the error log says %q", alert)
	}
}

// unattended returns a history of two nodes in which no operator helps.
func unattended(t *testing.T, seed uint64) *history {
	t.Helper()
	h := newHistory(t, seed, 2, []ksys.Policy{ksys.PolicyPaper, ksys.PolicyStrict}[seed%2], seed/2%2 == 0)
	t.Cleanup(h.sim.Close)
	h.sim.Watch = nil
	return h
}

// The monitor takes over from a start script that failed, with each policy and start mode.
func TestDaemonFailsFromTheStart(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		h := unattended(t, seed)
		h.apply("n1", []string{"vmr fail-start 10", "vmr stuck-stopping 400"}[seed/4], 0)
		h.awaitService(15 * time.Minute)
	}
}

// The daemons of both nodes fail at any moment, also during a start or a takeover.
func TestWhatIf_FaultsDuringTakeover(t *testing.T) {
	t.Parallel()
	faults := []string{"vmr crash", "vmr crash", "vmr hang", "vmr fail-start 3"}
	for i := range uint64(*seeds) {
		h := unattended(t, *firstSeed+i)
		for range 4 {
			for range h.n(30) {
				h.apply(h.nodes[h.n(2)], faults[h.n(len(faults))], 0)
				h.wait(time.Duration(h.n(1<<h.n(9))) * time.Second)
			}
			h.awaitService(time.Hour)
			h.apply(h.sim.World.Parts[0].Leader, "node reboot 60", 0)
		}
	}
}

// The group survives a time in which its node cannot name the leader, and follows one that another node names.
func TestLeaderUnknownForAWhile(t *testing.T) {
	t.Parallel()
	for _, fault := range [][2]string{
		{"*", "leader unknown"}, {"n1", "configrm down"}, {"n1", "cmd lssrc timeout"}, {"*", "domain offline"},
		{"n1", "domain pending"},
	} {
		h := unattended(t, 1)
		h.awaitService(5 * time.Minute)
		h.apply(fault[0], fault[1], time.Hour)
		h.wait(30 * time.Minute)
		h.apply("n1", "vmr crash", 0)
		h.wait(30 * time.Minute)
		h.awaitService(10 * time.Minute)

		h.apply("n1", "configrm down", 0)
		h.apply("n1", "leader move n2", 0)
		h.awaitService(15 * time.Minute)
	}
}

// The peer domain may lack quorum just when the group has to move. Nothing would start a group in ERROR again.
func TestLapseOfQuorumDuringAStart(t *testing.T) {
	t.Parallel()
	for _, lapse := range []time.Duration{30 * time.Second, time.Minute, 90 * time.Second} {
		for _, fault := range []string{"domain pending", "leader unknown"} {
			h := unattended(t, 1)
			h.awaitService(5 * time.Minute)
			h.apply("n2", fault, lapse)
			h.apply("n1", "node crash", 0)
			h.awaitService(10 * time.Minute)

			h = unattended(t, 1)
			h.awaitService(5 * time.Minute)
			h.apply("n1", fault, lapse)
			(&site{history: h}).types("n1", "clmgr offline node WHEN=now MANAGE=move")
			h.wait(10 * time.Minute)
			if h.sim.World.Node("n1").VMR().State != stateActive {
				h.fail("nobody stands in after %q for %v", fault, lapse)
			}
		}
	}
}

func TestStandbyThatCannotTakeOverIsReported(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]string{"vmr crash": "run startsrc", "domain offline": "not online there"} {
		h := unattended(t, 1)
		h.awaitService(5 * time.Minute)
		h.apply("n2", fault, 0)
		h.wait(65 * time.Minute)
		if r := h.sim.Status(); r.Result == ksys.HealthOK || !strings.Contains(h.lastAlert("n1"), want) {
			h.fail("%s: the error log has %q, and status:\n%s", fault, h.lastAlert("n1"), r.Table())
		}
	}
}

// A node that cannot rule out another leader stops its daemon.
func TestLeaderUnknownInASplit(t *testing.T) {
	t.Parallel()
	for _, faults := range [][]string{
		{"domain pending", "split n1|n2"}, {"domain pending", "clcomd down"},
		{"leader unknown", "clcomd down"}, {"leader unknown", "cmd cl_rsh garbage"},
		{"leader unknown", "cmd clRGinfo timeout"}, {"leader unknown", "split n1|n2"},
	} {
		h := unattended(t, 1)
		h.awaitService(5 * time.Minute)
		for _, fault := range faults {
			h.apply("n1", fault, 0)
		}
		h.wait(15 * time.Minute)
		if h.sim.World.Node("n1").VMR().State != stateDown {
			h.fail("the daemon still runs after %q", faults)
		}
	}
}

func TestRestartsOfAHealthyDaemonInADay(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]int{"vmr busy": 0, "vmr no-status": 5} {
		h := unattended(t, 1)
		h.awaitService(5 * time.Minute)
		pids := map[int]bool{}
		h.sim.Watch = func(s *Sim) { pids[s.World.Node("n1").VMR().PID] = true }
		h.apply("n1", fault, 24*time.Hour)
		h.wait(24 * time.Hour)
		delete(pids, 0)
		if got := len(pids) - 1; got != want {
			h.fail("%s: %d restarts, want %d", fault, got, want)
		}
		// One answer ends the backoff.
		h.awaitService(5 * time.Minute)
		h.apply("n1", "vmr hang", 0)
		h.awaitService(10 * time.Minute)
	}
}
