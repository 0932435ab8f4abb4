package fencing

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// owingRig returns five nodes, of which node 1 has switched node 5 off, and is about to switch it on.
func owingRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 5)
	r.fail(5)
	r.endWith("1: fence 5", Result{OK: true, LogonOwed: true})
	r.want("1: fence 5")
	return r
}

func (r *rig) wantOwed(id cluster.NodeID, want bool) {
	r.t.Helper()
	if got := r.cores[0].findRecord(id).LogonOwed; got != want || slices.Contains(r.owed, id) != want {
		r.t.Errorf("node %d is owed a logon: %v; the disk has %v", id, got, r.owed)
	}
}

func TestLogon_EndsWithItsAttempt(t *testing.T) {
	t.Parallel()
	r := owingRig(t)
	r.wantOwed(5, true)
	r.tell(1, LogonEnded{Node: 5, OK: true})
	r.wait(time.Hour)
	r.want()
	r.wantOwed(5, false)
}

func TestLogon_IsRepeated(t *testing.T) {
	t.Parallel()
	r := owingRig(t)
	r.tell(1, LogonEnded{Node: 5})
	for range maxSwitchOns {
		r.after(switchOnPause, "1: on 5")
		r.end("1: on 5", false)
	}
	r.wait(time.Hour)
	r.want()
	r.wantLog(1, "switch it on by hand")
	r.wantOwed(5, false)
}

// TestLogon_OutlivesTheMaster: the next master does not know which orders are open, so its agent has to wait for them.
func TestLogon_OutlivesTheMaster(t *testing.T) {
	t.Parallel()
	r := owingRig(t)
	r.quit(1, cluster.Left)
	r.want("2: on 5")
	if want := r.core(2).cfg.lateOffLimit(); r.lastFence.OpenOff != want {
		t.Errorf("the agent waits %v for open orders, want %v", r.lastFence.OpenOff, want)
	}
	r.end("2: on 5", true)
	r.wantOwed(5, false)
}

func TestLogon_OutlivesTheLastDaemon(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 2, func(c *Config) { c.CleanStart = true })
	r.disk = []Event{OwedLogons{Nodes: []cluster.NodeID{2}}}
	r.boot(1)
	r.want("1: on 2")
}

func TestLogon_NotForANodeThatWasRemoved(t *testing.T) {
	t.Parallel()
	r := owingRig(t)
	r.tell(1, LogonEnded{Node: 5})
	r.cfg.Nodes = r.cfg.Nodes[:4]
	r.tellAll(Reconfigured{r.cfg})
	r.wait(time.Hour)
	r.want()
	r.wantOwed(5, false)
}

func TestLogon_NotForANodeThatIsBack(t *testing.T) {
	t.Parallel()
	r := owingRig(t)
	r.tell(1, LogonEnded{Node: 5})
	r.boot(5)
	r.wait(time.Hour)
	r.want()
	r.wantOwed(5, false)
}
