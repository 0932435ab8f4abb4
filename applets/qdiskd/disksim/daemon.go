package disksim

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
)

// Process is a process of qdiskd, provided by the surrounding simulation.
type Process interface {
	// Alive reports whether the process exists, even if it is frozen.
	Alive() bool
	// After calls do after d if the process is alive by then; while the
	// machine is frozen it waits.
	After(d time.Duration, do func())
	// Exit ends the process abruptly.
	Exit()
	Log(quorumdisk.Log)
	// Fenced takes the result of Member.Fence.
	Fenced(quorumdisk.Fenced)
}

// Daemon is one run of qdiskd on a simulated machine. It embeds the real daemon and implements its World, which is the
// disk, the clock and the cluster engine. m is the simulated node, and m.c its cluster. All of it runs in the one
// goroutine of the simulation.
type Daemon struct {
	*qdiskd.Daemon
	m       *Member
	process Process
	engine  cluster.Engine
	master  int      // the master in the daemon's last report, or 0
	stopped bool     // only the daemon is paused, as by SIGSTOP, while its machine runs
	backlog []func() // what it has to do when it is continued
	// looks is true if it looks at Member.Network, and sawRouter once it has found a router there.
	looks, sawRouter bool
	watchdog         watchdog
	// maintenanceEnd is when maintenance mode ends, as the daemon was last told.
	maintenanceEnd time.Duration
	// fencing has, for each node that it is asked to fence, the boot that must end.
	fencing map[int]uint64
}

// Start starts the daemon, which opens the disk and joins the group. It fails if
// the engine is unusable.
func (m *Member) Start(process Process, engine cluster.Engine) (*Daemon, error) {
	d := &Daemon{m: m, process: process, engine: engine, fencing: map[int]uint64{}}
	s := m.Setup
	s.Incarnation = quorumdisk.Incarnation(m.Clock.Wall()) // A clock that is stuck gives the same one again.
	m.c.runs++
	s.Run, s.Boot = m.c.runs, m.Host.Boot()
	s.HardWatchdog = s.Watchdog > 0 && !m.Softdog
	// The previous daemon has left in its block whether the node belonged to the working part of the cluster.
	if last := m.c.Disk.blocks.Node(s.Node); last.Err == nil {
		s.LastStanding = last.Status.Rank.Standing
	}
	s.WatchdogKeptOpen = s.Fencing && s.HardWatchdog && !m.NoSystemd
	m.Port.Open(process)
	d.Daemon = qdiskd.New(d, s)
	d.arm() // It starts the watchdog.
	if len(s.Heuristics) > 0 {
		process.After(time.Second, d.tick)
	}
	if m.Network != nil {
		d.looks = true
		process.After(time.Duration(m.c.Rand.Int64N(int64(time.Second))), d.watchNetwork)
	}
	err := d.Daemon.Start()
	d.watchdog.armed = d.watchdog.armed && err == nil
	return d, err
}

// tick looks after the heuristics every second.
func (d *Daemon) tick() {
	d.run(d.Tick)
	d.process.After(time.Second, d.tick)
}

// Master returns the node that the daemon considers master, or 0.
func (d *Daemon) Master() int { return d.master }

// run does something in the daemon now, or when it is no longer stopped. It then checks the simulation's invariants.
func (d *Daemon) run(do func()) {
	if !d.process.Alive() {
		return
	}
	if d.stopped {
		d.backlog = append(d.backlog, do)
		return
	}
	d.recordActualState()
	do()
	d.m.c.Check()
}

// Deliver delivers an event to the daemon, or queues it while the daemon is paused.
func (d *Daemon) Deliver(ev quorumdisk.Event) { d.run(func() { d.Step(ev) }) }

// SetMaintenance tells the daemon for how much longer maintenance mode lasts.
func (d *Daemon) SetMaintenance(left time.Duration) {
	d.run(func() {
		d.maintenanceEnd = d.m.c.Sim.Now() + left
		d.Step(quorumdisk.Maintenance{Left: left})
	})
}

// resume continues the daemon, as SIGCONT does.
func (d *Daemon) resume() {
	d.stopped = false
	late := d.backlog
	d.backlog = nil
	for _, do := range late {
		d.run(do)
	}
}

// Now returns the simulated time, and what the machine's own clock shows.
func (d *Daemon) Now() quorumdisk.Time {
	return quorumdisk.Time{Mono: d.m.c.Sim.Now(), Wall: d.m.Clock.Wall()}
}

// After calls do while the process lives.
func (d *Daemon) After(t time.Duration, do func()) (cancel func()) {
	canceled := false
	d.process.After(t, func() {
		if !canceled {
			d.run(do)
		}
	})
	return func() { canceled = true }
}

// Engine returns the node's engine. Views are dropped: the daemon does not use them, and they arrive in the middle of
// a ring change, when the invariants that run checks do not hold.
func (d *Daemon) Engine() cluster.Engine {
	return cluster.Via{Engine: d.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		switch ev.(type) {
		case cluster.View:
		case cluster.Message:
			d.whenEngineAnswers(func() { deliver(ev) })
		default:
			d.run(func() { deliver(ev) })
		}
	}}
}

// Read reads all blocks. For a Member that is Impatient, all nodes seem to be outside the working cluster, so it never
// keeps the disk reserved for one of them. A daemon that does not look at its own network does not see what the nodes
// say of theirs.
func (d *Daemon) Read(done func(*quorumdisk.Blocks)) {
	d.m.Port.Read(func(b *quorumdisk.Blocks) {
		for i := range b {
			if d.m.Impatient {
				b[i].Status.Rank = quorumdisk.Rank{Standing: quorumdisk.StandingOutside}
			}
			if !d.looks {
				b[i].Status.Reach = quorumdisk.ReachUnknown
			}
		}
		d.run(func() { done(b) })
	})
}

// Write writes a block.
func (d *Daemon) Write(w quorumdisk.WriteBlock, done func(error)) {
	if cluster.NodeID(w.Node) != d.m.ID { // Only an eviction writes the block of another node.
		d.m.c.Stats.Evictions++
	}
	d.m.Port.Write(w, func(err error) {
		d.run(func() {
			if err == nil && cluster.NodeID(w.Node) == d.m.ID {
				d.watchdog.wroteAt = d.m.c.Sim.Now()
			}
			done(err)
		})
	})
}

// device is the engine's part for the votes of the disk.
func (d *Daemon) device() cluster.Device { return d.engine.(cluster.Device) }

// checkEngineError checks the result of a call of the engine. The only allowed error is that the engine is gone.
func (d *Daemon) checkEngineError(what string, err error) error {
	if err != nil && !errors.Is(err, cluster.ErrLost) {
		d.m.c.Violate("%s qdiskd: %s: %v", d.m.Name, what, err)
	}
	return err
}

// Register makes the device known. An engine that hangs confirms that late.
func (d *Daemon) Register(_ time.Duration, done func(error)) {
	err := d.checkEngineError("register", d.device().RegisterDevice(context.Background(), d.m.c.name))
	d.process.After(time.Millisecond, func() { d.whenEngineAnswers(func() { done(err) }) })
}

// Vote polls the engine's quorum device. An engine that hangs confirms that late.
func (d *Daemon) Vote(p quorumdisk.Poll, done func(error)) {
	err := d.device().PollDevice(context.Background(), d.m.c.name, p.Cast, p.Ring)
	if errors.Is(err, cluster.ErrWrongRing) {
		err = nil // The ring has just changed, which is no fault of the daemon.
	}
	// done is left out for a vote that was cast without an error, because the daemon ignores that confirmation.
	if d.checkEngineError("vote", err) != nil || !p.Cast {
		d.process.After(0, func() { d.whenEngineAnswers(func() { done(err) }) })
	}
}

// maxHeuristic is the longest run of a heuristic that does not hang.
const maxHeuristic = 300 * time.Millisecond

// Run runs a heuristic, which may fail or hang. program is always one of Setup.Heuristics. ended is called at most
// once.
func (d *Daemon) Run(program string, _ time.Duration, ended func(error)) (kill func()) {
	i := slices.IndexFunc(d.m.Setup.Heuristics, func(h quorumdisk.Heuristic) bool { return h.Program == program })
	over := false
	end := func(after time.Duration, err error) {
		d.After(after, func() {
			if !over {
				over = true
				ended(err)
			}
		})
	}
	if !d.m.hangs[i] {
		var err error
		if d.m.fails[i] {
			err = errors.New("it failed")
		}
		end(time.Duration(1+d.m.c.Rand.Int64N(int64(maxHeuristic))), err)
	}
	return func() { end(time.Millisecond, context.Canceled) }
}

// Leave takes the node out of the cluster.
func (d *Daemon) Leave() error {
	d.m.Host.LeaveCluster()
	return nil
}

// Log adds a line to the simulation's log.
func (d *Daemon) Log(level slog.Level, text string) {
	d.process.Log(quorumdisk.Log{Level: level, Text: text})
}

// Do carries out an action of the daemon.
func (d *Daemon) Do(a quorumdisk.Action) {
	m, c := d.m, d.m.c
	switch a := a.(type) {
	case quorumdisk.Alive:
		d.feed()
	case quorumdisk.Fenced:
		d.fenced(a)
		d.process.Fenced(a)
	case quorumdisk.Unregister:
		// checkEngineError reports a violation itself, and the daemon expects no result.
		_ = d.checkEngineError("unregister", d.device().UnregisterDevice(context.Background(), c.name))
	case quorumdisk.Kill:
		target := c.Member(cluster.NodeID(a.Node))
		if target == nil {
			break
		}
		d.Log(quorumdisk.Notice, "kill "+target.Name+": evicted")
		// The request to leave reaches only a node in the same ring. The real daemon sends it after a round trip
		// through the ring, so its earlier messages have arrived.
		if _, ring := c.Sim.Ring(m.ID); slices.Contains(ring, target.ID) {
			c.Sim.After(RuleGrace/2, target.Host.LoseEngine)
		}
	case quorumdisk.Publish:
		if a.Report.Master == a.Report.Node && d.master != a.Report.Node {
			c.Stats.Masters++
		}
		d.master = a.Report.Master
		m.Host.Publish(a.Report)
	case quorumdisk.Reboot:
		m.Host.Reboot(a.Reason)
	}
}

// End ends the process, and has it started again after 1 to 21 s. The watchdog stays armed, unless the daemon has left
// in order.
func (d *Daemon) End(int, string) {
	d.watchdog.armed = d.watchdog.armed && !d.Left()
	d.closeWatchdog()
	if d.process.Alive() {
		d.process.After(0, d.process.Exit)
		d.m.Host.StartDaemon(time.Second + time.Duration(d.m.c.Rand.Int64N(int64(20*time.Second))))
	}
}

// kill ends the daemon abruptly.
func (d *Daemon) kill() {
	d.Close()
	d.closeWatchdog()
	d.process.Exit()
}
