//go:build linux

package executor

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	sys "golang.org/x/sys/unix"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// fleet is a cluster of cores whose messages arrive at once and whose agents succeed.
type fleet struct {
	conf     Config // shared, to save memory: only a service's owner touches its tree
	cores    []*Core
	now      time.Time
	ring     cluster.RingID
	messages []cluster.Message
	agents   []func()
	spent    map[*Core]time.Duration // in Step
	largest  int                     // message, in bytes
}

// newFleet starts a cluster whose services are in one failover domain of all nodes.
func newFleet(t testing.TB, nodes, services int) *fleet {
	var members, domain string
	for i := 1; i <= nodes; i++ {
		members += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"/>`, i)
		domain += fmt.Sprintf(`<failoverdomainnode name="n%d"/>`, i)
	}
	conf := strings.NewReplacer(`<clusternode name="lnxa" nodeid="1"/>`, members, "<service ", `<service domain="d" `,
		"<rm>", `<rm><failoverdomains><failoverdomain name="d">`+domain+`</failoverdomain></failoverdomains>`).
		Replace(manyIPs(services))
	f := &fleet{conf: parse(t, conf), now: time.Unix(1000, 0), spent: map[*Core]time.Duration{}}
	var joined []cluster.Change
	for i := range nodes {
		joined = append(joined, f.boot(cluster.NodeID(i+1)))
	}
	f.newRing(joined, nil)
	f.finish(t)
	return f
}

func (f *fleet) boot(id cluster.NodeID) cluster.Change {
	c := New(
		Options{Self: cluster.Member{Node: id, Instance: uint32(f.ring.Seq + 1)}, SkipInit: true, Pause: time.Hour})
	f.cores = slices.Insert(f.cores, int(id-1), c)
	f.step(c, f.conf)
	return cluster.Change{Member: c.self, Reason: cluster.Joined}
}

// threadTime returns the processor time of this thread, which other work hardly changes.
func threadTime() time.Duration {
	var ts sys.Timespec
	_ = sys.ClockGettime(sys.CLOCK_THREAD_CPUTIME_ID, &ts) // every Linux has this clock
	return time.Duration(ts.Nano())
}

func (f *fleet) step(c *Core, ev Event) {
	began := threadTime()
	actions := c.Step(f.now, ev)
	f.spent[c] += threadTime() - began
	for _, a := range actions {
		switch a := a.(type) {
		case Send:
			f.messages = append(f.messages, cluster.Message{Group: Group, From: c.self, Payload: a.Payload})
			f.largest = max(f.largest, len(a.Payload))
		case RunAgent:
			f.agents = append(f.agents, func() { f.step(c, AgentEnded{ID: a.ID}) })
		}
	}
}

// send gives events to all cores, and then the messages that follow from them.
func (f *fleet) send(events ...Event) {
	for i := 0; i < len(events); i++ {
		for _, c := range f.cores {
			f.step(c, events[i])
		}
		for _, m := range f.messages {
			events = append(events, Engine{m})
		}
		f.messages = nil
	}
}

func (f *fleet) newRing(joined, left []cluster.Change) {
	f.ring = cluster.RingID{Node: f.cores[0].self.Node, Seq: f.ring.Seq + 4}
	m, v := cluster.Membership{Ring: f.ring}, cluster.View{Group: Group, Ring: f.ring, Joined: joined, Left: left}
	for _, c := range f.cores {
		m.Members, v.Members = append(m.Members, c.self.Node), append(v.Members, c.self)
	}
	f.send(Engine{m}, Engine{cluster.Quorum{Ring: f.ring, Quorate: true}}, Engine{v})
}

// finish lets all agents end, and checks that every service has started.
func (f *fleet) finish(t testing.TB) {
	for len(f.agents) > 0 {
		agents := f.agents
		f.agents = nil
		for _, end := range agents {
			end()
		}
		f.send(Tick{})
	}
	if got, want := f.count(api.ServiceStarted), len(f.conf.Set.Tree); got != want {
		t.Fatalf("%d of %d services have started", got, want)
	}
}

// count returns how many services are in a state on a working node.
func (f *fleet) count(state api.ServiceState) (n int) {
	s := f.cores[0].st
	for _, r := range s.Records {
		if r.State == state && !s.OwnerLost(r) {
			n++
		}
	}
	return n
}

// slowest returns the most time that a core has spent, in milliseconds.
func (f *fleet) slowest() (ms float64) {
	for _, d := range f.spent {
		ms = max(ms, d.Seconds()*1000)
	}
	return ms
}

// BenchmarkScale loses one of 32 nodes that run 10,000 services, and lets it join again.
// It reports the median processor time that the slowest core needs: until each service of the lost
// node has a new owner, until all are started, and until the joiner works.
func BenchmarkScale(b *testing.B) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	f := newFleet(b, 32, 10000)
	times := map[string][]float64{"ms/cold-start": {f.slowest()}}
	note := func(unit string) { times[unit] = append(times[unit], f.slowest()) }
	for i := 0; b.Loop(); i = (i + 1) % 32 {
		f.now = f.now.Add(time.Second)
		f.send(HypervisorWatching(true)) // every service gets a successor
		f.finish(b)
		lost := f.cores[i].self
		f.cores = slices.Delete(f.cores, i, i+1)
		clear(f.spent)
		f.newRing(nil, []cluster.Change{{Member: lost, Reason: cluster.Failed}})
		f.send(NodeSafe{Node: lost.Node, Ring: f.ring.Seq})
		note("ms/decided")
		if n := f.count(api.ServiceStarting); n < 300 || len(f.agents) != n {
			b.Fatalf("%d services are starting, with %d agents", n, len(f.agents))
		}
		f.finish(b)
		note("ms/started")
		joiner := f.boot(lost.Node)
		clear(f.spent)
		f.newRing([]cluster.Change{joiner}, nil)
		note("ms/joined")
		if !f.cores[i].Ready() {
			b.Fatal("the node has not joined")
		}
	}
	for unit, all := range times {
		slices.Sort(all)
		b.ReportMetric(all[len(all)/2], unit)
	}
	b.ReportMetric(float64(f.largest)/(1<<20), "MiB/state")
}
