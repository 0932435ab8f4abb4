package executor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// foreigner is the state of a rgmanager that knows other versions.
type foreigner struct{ oldest, newest uint8 }

func (foreigner) Apply(cluster.Member, []byte)  {}
func (foreigner) Snapshot() []byte              { return []byte("state") }
func (foreigner) Restore([]byte, bool)          {}
func (foreigner) Changed(cluster.View, bool)    {}
func (foreigner) Dropped([]byte)                {}
func (f foreigner) Versions() (uint8, uint8)    { return f.oldest, f.newest }
func (foreigner) Refused() []byte               { return nil }
func (foreigner) Agreed(cluster.Agreement)      {}
func (foreigner) Sum() uint64                   { return 0 }
func (foreigner) Differed(all []cluster.Member) {}

// release030 knows the versions that release 0.3.0 knows.
var release030 = foreigner{oldest: 8, newest: 8}

// startForeigner runs a rgmanager of release030 on a node, until the engine is closed.
func startForeigner(t *testing.T, p *play, id cluster.NodeID) cluster.Engine {
	t.Helper()
	e, err := p.sim.Engine(id)
	if err != nil {
		t.Fatal(err)
	}
	var replica *cluster.Replica
	var group cluster.Group
	event := func(ev cluster.Event) {
		send, err := replica.Step(ev)
		if err != nil {
			t.Error(err)
		}
		for _, b := range send {
			if err := group.Send(b); err != nil {
				t.Error(err)
			}
		}
	}
	if group, err = e.Join(executor.Group, event); err != nil {
		t.Fatal(err)
	}
	replica = cluster.NewReplica(release030, group.Self())
	p.sim.Run(time.Second)
	return e
}

// TestCore_RefusesRelease030: such a rgmanager is named. It may be running a service, so nobody starts that.
func TestCore_RefusesRelease030(t *testing.T) {
	t.Parallel()
	p := newPlay(t)
	p.run(`nodes a b c
rm
<service name="web"><script name="s" file="/s"/></service>
end
boot a
start b
start c
wait 1m`)
	startForeigner(t, p, 1)
	p.run("wait 1m\nshow")
	out := p.out.String()
	for _, line := range []string{
		"b | rgmanager on a cannot join: its release does not support protocol version 10; " + cluster.UpdateAdvice,
		"service:web      -      stopped",
	} {
		if !strings.Contains(out, line) {
			t.Errorf("no %q in\n%s", line, out)
		}
	}
}

// TestCore_OutsideForgets: a node has left in order and come back while this rgmanager was refused. It may be running
// services when its own rgmanager restarts.
func TestCore_OutsideForgets(t *testing.T) {
	t.Parallel()
	p := newPlay(t)
	p.run(`nodes a b c
rm
<service name="web"><script name="s" file="/s"/></service>
end
boot a
boot c`)
	a := startForeigner(t, p, 1)
	p.run("start b\nwait 5s")
	b := p.procs["b"]
	b.Step(executor.NodeSafe{Node: 3, Ring: b.Core().Status().Ring, Left: true})
	c := startForeigner(t, p, 3)
	a.Close()
	c.Close()
	p.run("wait 5s\nstart a\nwait 1m")
	if out := p.out.String(); !b.Core().Ready() || strings.Contains(out, "start script:s") {
		t.Errorf("it does not work, or has started the service\n%s", out)
	}
}

// TestCore_Outside: a rgmanager that has no version in common with the others touches
// no service. It checks those that its predecessor left running, says when one fails,
// and adopts them as soon as it may.
func TestCore_Outside(t *testing.T) {
	t.Parallel()
	p := newPlay(t)
	p.run(`nodes a b two_node
rm
<service name="web"><script name="s" file="/s"/></service>
<service name="db"><script name="d" file="/d"/></service>
end
boot a`)
	e := startForeigner(t, p, 1)
	p.kept["b"] = []api.SavedService{{Name: "service:db", Started: true, Epoch: 1},
		{Name: "service:web", Started: true, Epoch: 1}}
	p.run("start b\nbreak script:d on b\nwait 2m")
	b := p.procs["b"]
	if b == nil || b.Core().Ready() {
		t.Fatalf("it ended, or works\n%s", p.out.String())
	}
	for _, line := range []string{"b | The other rgmanagers use protocol version 8, but this one supports 9 to 10",
		"b | Service service:db failed, but this rgmanager cannot restart it"} {
		if n := strings.Count(p.out.String(), line); n != 1 {
			t.Errorf("%d times %q", n, line)
		}
	}
	if strings.Contains(p.out.String(), ". start") || strings.Contains(p.out.String(), ". stop") {
		t.Error("it touched a service")
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	p.sim.Crash(1)
	p.run("wait 5s\nfence a\nshow")
	out := p.out.String()
	for _, line := range []string{"service:web      b      started", "service:db       b      started"} {
		if !strings.Contains(out, line) {
			t.Errorf("no %q", line)
		}
	}
	if strings.Contains(out, "start script:s") || strings.Contains(out, "stop script:s") {
		t.Error("it restarted a service that was well")
	}
	if t.Failed() {
		t.Log(out)
	}
}
