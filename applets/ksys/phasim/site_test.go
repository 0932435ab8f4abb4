package phasim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ksys"
)

// serviceWithin is the time that docs/guides/ksys.md promises for a pair, and half of it for each node. It counts from
// the last event, or from when PowerHA runs the group again.
const serviceWithin = 10 * time.Minute

// site is a story of an administrator's ordinary operations, mixed with crashes and hangs. It has the default
// settings, and nobody repairs anything.
type site struct {
	*history
	// fresh is the process of the leader's daemon if that has started since its node became the leader. Only such a
	// process has the current configuration, and resumes a recovery. known is the last process that was seen there.
	fresh, known int
	// ledUntil has the time at which the node of each fresh process lost the leadership.
	ledUntil map[int]int64
	wrong    string
}

func newSite(t testing.TB, seed uint64) *site {
	const background = true // That is PowerHA's default, and phaksyssetup leaves it.
	nodes := 2 + int(seed%5/4)
	return siteOf(newHistory(t, seed, nodes, ksys.PolicyPaper, background))
}

func siteOf(h *history) *site {
	s := &site{history: h, ledUntil: map[int]int64{}}
	s.sim.Done, s.sim.Watch = nil, func(*Sim) { s.watch() }
	s.watch()
	return s
}

func (s *site) watch() {
	w := s.sim.World
	n := w.Node(w.Parts[0].Leader)
	switch {
	case n == nil: // An election that confirms the leader changes nothing.
		return
	case n.Name != s.leader:
		s.ledUntil[s.fresh] = w.Now
		s.leader, s.fresh, s.known = n.Name, 0, n.VMR().PID
		// No script can see a leadership that leaves and returns between two calls of the monitor.
		if left, led := s.ledUntil[s.known]; led && w.Now-left <= s.sim.PowerHA.Settings.Stabilization.Milliseconds() {
			s.fresh = s.known
		}
	case n.VMR().PID != s.known:
		s.fresh, s.known = n.VMR().PID, n.VMR().PID
	}
}

// serves reports whether the leader's daemon works with the current configuration, and PowerHA watches over it.
func (s *site) serves() bool {
	w := s.sim.World
	n := w.Node(w.Parts[0].Leader)
	_, online, _ := w.PowerHA.Group()
	return online && n != nil && n.VMR().State == stateActive && n.VMR().PID == s.fresh && !w.silent(n)
}

// expectService records a fault unless KSYS serves after the promised time.
func (s *site) expectService() {
	s.wait(serviceWithin / 2 * time.Duration(len(s.nodes)))
	if !s.serves() && s.wrong == "" {
		s.wrong = fmt.Sprintf("no KSYS at T+%d:\n%s%s", s.sim.World.Now/1000, s.sim.Status().Table(),
			strings.Join(s.sim.Trace[max(len(s.sim.Trace)-70, 0):], "\n"))
	}
}

// types runs a command on a node, and waits until PowerHA has done it.
func (s *site) types(node, command string) {
	w := s.sim.World
	s.sim.trace("%s# %s", node, command)
	a := w.Exec(Call{Node: node, Argv: strings.Fields(command)})
	if a.Code != 0 {
		s.sim.trace("%s", a.Stderr)
	}
	s.sim.RunUntil(w.Now+serviceWithin.Milliseconds(), w.settled)
}

func (s *site) pause() { s.wait(time.Duration(s.n(1<<s.n(11))) * time.Second) }

// fault lets something happen to the leader or to another node.
func (s *site) fault() {
	node, other := s.nodes[s.n(len(s.nodes))], s.nodes[s.n(len(s.nodes))]
	switch s.n(5) {
	case 0:
		s.apply(node, "vmr crash", 0)
	case 1:
		s.apply(node, "vmr hang", 0)
	case 2:
		s.apply(node, "leader move "+other, 0)
	case 3:
		s.apply(node, []string{"fs full", "fs readonly"}[s.n(2)], time.Duration(1+s.n(60))*time.Minute)
	}
	s.pause()
}

// operation plays one thing that an administrator does, from its beginning to its end.
func (s *site) operation() {
	w := s.sim.World
	i := s.n(len(s.nodes))
	node, other := s.nodes[i], s.nodes[(i+1)%len(s.nodes)]
	bringBack := func() {
		if s.n(2) == 0 {
			s.types(node, "clmgr online node WHEN=now MANAGE=auto")
			return
		}
		s.reboot(node)
	}
	switch s.n(9) {
	case 0, 1:
		s.types(node, "clmgr offline node WHEN=now MANAGE=move")
		s.fault()
		s.expectService() // A patch may take hours.
		bringBack()
	case 2:
		s.types(node, "clmgr offline node WHEN=now MANAGE="+[]string{"offline", "unmanage"}[s.n(2)])
		s.fault()
		bringBack()
	case 3:
		s.types(node, "clmgr move resource_group ksysRG NODE="+other)
	case 4:
		class := []string{"resource_group ksysRG", "cluster"}[s.n(2)]
		s.types(node, "clmgr offline "+class)
		calls := len(s.sim.Calls)
		s.fault()
		startsKSYS := func(call string) bool { return strings.Contains(call, " startksys ") }
		if slices.ContainsFunc(s.sim.Calls[calls:], startsKSYS) {
			s.fail("a start after clmgr offline %s", class)
		}
		s.types(node, "clmgr online "+class)
	case 5:
		s.types(node, "clmgr verify cluster")
		s.types(node, "clmgr sync cluster")
	case 6:
		s.reboot(node)
	case 7:
		s.apply(node, "node crash", 0)
		s.fault()
		s.expectService()
		w.boot(w.Node(node))
		s.wait(joinTime)
	}
	s.fault()
}

func (s *site) reboot(node string) {
	s.types(node, "shutdown -Fr")
	s.wait(shutdownTime + rebootTime + joinTime)
}

// play returns what went wrong, or "".
func (s *site) play() string {
	defer s.sim.Close()
	s.expectService()
	for range 6 {
		s.operation()
		s.expectService()
	}
	return s.wrong
}

// TestSites takes -seeds and -seed, as TestWhatIf does.
func TestSites(t *testing.T) {
	t.Parallel()
	for i := range uint64(*seeds) {
		if wrong := newSite(t, *firstSeed+i).play(); wrong != "" {
			t.Errorf("seed %d: %s", *firstSeed+i, wrong)
		}
	}
}

// The stories can fail: the scripts of the paper do not get through them.
func TestSites_PaperScripts(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"stopksys"}, {"startksys"}, {"longrunmonksys"}, {"startupmonksys"}} {
		failed := false
		for seed := uint64(0); seed < 200 && !failed; seed++ {
			s := newSite(t, seed)
			usePaperScripts(s.sim, names...)
			failed = s.play() != ""
		}
		if !failed {
			t.Errorf("no story fails with the paper's %s", names)
		}
	}
}

// usePaperScripts replaces scripts with a literal version of what the paper says of them. It says nothing of waiting,
// so they look once a second.
func usePaperScripts(sim *Sim, names ...string) {
	const limit = ksys.QueryLimit
	leads := func(s *ksys.Script, ctx context.Context) bool {
		o, _ := s.Commands.Run(ctx, limit, "lssrc", "-ls", "IBM.ConfigRM")
		name, id, _ := ksys.ParseLeader(o.Stdout)
		return s.Self.Is(name, id)
	}
	stop := func(s *ksys.Script, ctx context.Context) int {
		s.Commands.StopDaemon(ctx, limit, "")
		for range 60 {
			if s.Commands.Daemon(ctx, limit).State == ksys.DaemonDown {
				return 0
			}
			s.Env.Clock.Sleep(ctx, time.Second)
		}
		return 1
	}
	status := map[bool]int{true: 0, false: 1}
	paper := map[string]func(*ksys.Script, context.Context) int{
		"stopksys": func(s *ksys.Script, ctx context.Context) int {
			s.Store.Remove(ksys.FlagFile)
			return stop(s, ctx)
		},
		"startupmonksys": func(s *ksys.Script, _ context.Context) int {
			_, _, err := s.Store.Read(ksys.FlagFile)
			s.Store.Create(ksys.FlagFile, nil)
			return status[err == nil]
		},
		"startksys": func(s *ksys.Script, ctx context.Context) int {
			isLeader := leads(s, ctx)
			if isLeader && s.Commands.Daemon(ctx, limit).State == ksys.DaemonActive {
				stop(s, ctx)
			}
			s.Commands.StartDaemon(ctx, limit)
			return status[isLeader]
		},
		"longrunmonksys": func(s *ksys.Script, ctx context.Context) int {
			s.Store.Remove(ksys.FlagFile)
			return status[leads(s, ctx) && s.Commands.Daemon(ctx, limit).State == ksys.DaemonActive]
		},
	}
	for _, name := range names {
		sim.scripts[name] = paper[name]
	}
}

// BenchmarkOutage reports the mean simulated time from a fault at a random moment until KSYS serves again. The
// paper's scripts never repair a hang, which counts as an hour.
func BenchmarkOutage(b *testing.B) {
	for _, fault := range []string{"node crash", "vmr crash", "vmr hang"} {
		for _, scripts := range []string{"haobox", "paper"} {
			b.Run(fault+"/"+scripts, func(b *testing.B) {
				var total int64
				seed := uint64(0)
				for ; b.Loop(); seed++ {
					total += outage(b, seed, fault, scripts == "paper")
				}
				b.ReportMetric(float64(total)/1000/float64(seed), "simulated-s")
			})
		}
	}
}

func outage(t testing.TB, seed uint64, fault string, paper bool) int64 {
	s := siteOf(newHistory(t, seed, 2, ksys.PolicyPaper, true))
	defer s.sim.Close()
	if paper {
		usePaperScripts(s.sim, ksys.Scripts()...)
	}
	s.wait(serviceWithin + time.Duration(s.n(60000))*time.Millisecond)
	w := s.sim.World
	began, old := w.Now, s.fresh
	s.apply("n1", fault, 0)
	s.sim.RunUntil(began+time.Hour.Milliseconds(), func() bool { return s.fresh != 0 && s.fresh != old })
	return w.Now - began
}
