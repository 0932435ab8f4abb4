package executor

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
)

const hardWeb = `<service name="web" domain="d" hardrecovery="1"/>`

// fenceDevices defines the device that the fence methods of the tests name.
const fenceDevices = `<fencedevices><fencedevice name="d" agent="fence_apc"/></fencedevices>`

// fenceable returns three nodes with fence methods. Node 1 cannot stop web.
func fenceable(t *testing.T, services string) *rig {
	r := emptyRig(t, 3, services)
	for _, id := range []string{"1", "2", "3"} {
		r.conf = strings.Replace(r.conf, `nodeid="`+id+`"/>`,
			`nodeid="`+id+`"><fence><method name="m"><device name="d"/></method></fence></clusternode>`, 1)
	}
	r.conf = strings.Replace(r.conf, "</clusternodes>", "</clusternodes>"+fenceDevices, 1)
	r.boot(1, 2, 3)
	r.did, r.fails["1: stop web"] = nil, true
	return r
}

func TestHardRecovery(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"relocate", "restart"} {
		r := fenceable(t, hardWeb)
		r.ask(3, kind, "web", 0)
		r.fail(1)
		r.want("1: stop web", "1: reboot") // and no start before it is off
		r.fence(1)
		r.wantState(2, "web started on 2")
	}
}

func TestHardRecovery_Not(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, services string
		meanwhile      func(r *rig)
	}{
		{"without the attribute", web, func(*rig) {}},
		{"on the last node of its domain", strings.Replace(hardWeb, `"d"`, `"only1"`, 1), func(*rig) {}},
		{"while the others are on standby", hardWeb, func(r *rig) {
			r.request(3, state.Standby{Node: 2})
			r.request(3, state.Standby{Node: 3})
		}},
		{"if the others would lose quorum", hardWeb, func(r *rig) { r.fail(3); r.fence(3) }},
		{"in maintenance mode", hardWeb, func(r *rig) {
			r.send(3, Client{ID: 99, Request: state.BeginMaintenance{Until: 9999}})
		}},
		{"while locked", hardWeb, func(r *rig) { r.request(3, state.Lock{}) }},
		{"without a fence method", hardWeb, func(r *rig) { r.proc(1).conf.current.Config.NodeByID(1).Methods = nil }},
	} {
		r := fenceable(t, tc.services)
		r.slow["1: stop web"] = true
		r.ask(2, "restart", "web", 0)
		tc.meanwhile(r)
		r.end("1: stop web")
		r.wantState(2, "web failed")
		r.ask(2, "disable", "web", 0)
		if slices.Contains(r.did, "1: reboot") {
			t.Errorf("node 1 is fenced %s", tc.name)
		}
	}
}

// Of two nodes that ask at the same time, one stays: the third would have no quorum.
func TestHardRecovery_OneAtATime(t *testing.T) {
	t.Parallel()
	r := fenceable(t, hardWeb+strings.Replace(hardWeb, "web", "db", 1))
	r.ask(3, "relocate", "db", 2)
	r.fails["2: stop db"], r.slow["2: stop db"], r.slow["1: stop web"] = true, true, true
	r.ask(3, "restart", "web", 0)
	r.ask(3, "restart", "db", 0)
	r.did, r.still = nil, true
	r.end("1: stop web")
	r.end("2: stop db")
	r.resume()
	r.want("1: reboot")
	r.wantState(3, "web stopping on 1", "db failed")
}

// A node is not fenced again and again for a service that never holds there, until a person asks for that node.
func TestHardRecovery_NotAgainAndAgain(t *testing.T) {
	t.Parallel()
	r := fenceable(t, hardWeb)
	r.fails["1: start web"], r.fails["2: start web"], r.fails["3: start web"] = true, true, true
	r.ask(3, "restart", "web", 0)
	reboots := 0
	for range 6 {
		if slices.Contains(r.did, "1: reboot") {
			reboots, r.did = reboots+1, nil
			r.fail(1)
			r.fence(1)
			r.boot(1)
		}
		r.wait(record.RetryAfter)
	}
	if reboots != 2 {
		t.Errorf("node 1 was fenced %d times, want 2", reboots)
	}
	r.wantState(2, "web stopped")
	clear(r.fails)
	r.ask(3, "enable", "web", 1)
	r.wantState(2, "web started on 1")
}

func TestHardRecovery_OfferAfterAFailedCheck(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, recovery string
		change         func(c *Core)
	}{
		{"", "fence", func(*Core) {}},
		{"with another policy", "relocate", func(*Core) {}},
		{"without a fence method", "fence", func(c *Core) { c.Config().NodeByID(1).Methods = nil }},
		{"for a service that is gone", "fence", func(c *Core) { clear(c.st.Records) }},
	} {
		p := fenceable(t, web).proc(1)
		l := p.services.get("service:web")
		tc.change(p.Core)
		p.reports.reportFailure(l, state.ReportMsg{Recovery: tc.recovery})
		if offers := l.Report().Code == state.CodeFence; offers != (tc.name == "") {
			t.Errorf("%q: the node offers to be fenced: %t", tc.name, offers)
		}
	}
}

// A standby that cannot follow its primary is given up. Fencing its node would not help.
func TestRecoveryFence_NotForAnInstanceThatGivesUp(t *testing.T) {
	t.Parallel()
	p := fenceable(t, `<service name="web" domain="d" recovery="fence"/>`).proc(1)
	l := p.services.get("service:web")
	for code, want := range map[int32]int32{0: state.CodeFence, state.CodeGiveUp: state.CodeGiveUp} {
		p.reports.failInstance(l, "it is broken", code)
		if got := l.Report().Code; got != want {
			t.Errorf("the code %d is reported as %d, want %d", code, got, want)
		}
	}
}

func TestHardRecovery_NotAfterARemovalFromTheFile(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Core){
		"nothing":     func(*Core) {},
		"the service": func(c *Core) { clear(c.conf.tree) },
		"the node":    func(c *Core) { c.self.Node = 9 },
	} {
		p := fenceable(t, hardWeb).proc(1)
		change(p.Core)
		if offers := p.worker.wantsFencing(p.services.get("service:web")); offers != (name == "nothing") {
			t.Errorf("%s is removed, and the node offers to be fenced: %t", name, offers)
		}
	}
}
