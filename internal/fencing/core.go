package fencing

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Limits and defaults.
const (
	// defaultOverrideTime is override_time of fenced(8).
	defaultOverrideTime = 3 * time.Second
	// defaultRetryMax bounds the pause between attempts. Our choice: the pause
	// doubles from override_time, and a z/VM that was down for a minute is asked
	// again soon after it is back.
	defaultRetryMax = 30 * time.Second
	// processGrace is how long a node whose fence daemon failed may take to come
	// back with a new one before it is killed. The original waits as long in a
	// cluster of two. It ends when the node itself leaves the cluster: nothing
	// will come back then.
	processGrace = 5 * time.Second
	// loggedRetries are the attempts logged in full.
	loggedRetries = 4
	// stillEvery is how often a victim that cannot be fenced is in the log: 600
	// retries of the original's 3 s.
	stillEvery = 30 * time.Minute
	// lateOff is how long after an attempt that ran out of time the node may still be
	// switched off. Our choice: a guest of z/VM was seen to need 40 s for a logoff, and
	// the agent waits for 20.
	lateOff = time.Minute
	// externalLimit is how long the word of fence_node waits for its node to be
	// called failed. Our choice: longer than any token, and short, because nothing
	// but the ring tells lives of a node apart.
	externalLimit = time.Minute
	// compareEvery is how often the members compare their states. Our choice: a
	// difference is a fault of the program, and a daemon at rest should sleep.
	compareEvery = time.Minute
	// defaultCheckDelay is fence_check_delay.
	defaultCheckDelay = 5 * time.Second
)

// Core decides for the fence daemon of one node; its shell acts. It has no clock,
// starts nothing and waits for nothing. It is not safe for concurrent use. Each
// part has a file that holds its steps.
type Core struct {
	cfg      Config
	self     cluster.Member
	replica  *cluster.Replica
	st       *state
	now      time.Time
	next     time.Time // see Next
	out      []Action  // of this step
	sent     sent
	revision uint64
	over     bool // the daemon has ended

	engine   engineView  // membership.go
	sync     replication // replica.go
	join     joining     // join.go
	race     raceInput   // race.go
	change   change      // change.go
	work     work        // fence.go
	early    early       // early.go
	external []external  // manual.go
	decision Decision    // disarm.go: the one on this node's disk
	logins   logins      // login.go
	proving  proving     // prove.go
	said     logged      // log.go
}

// New returns the core of the daemon that is the member self of Group.
func New(cfg Config, self cluster.Member) *Core {
	c := &Core{
		cfg: cfg.withDefaults(), self: self, st: &state{}, engine: engineView{since: map[cluster.NodeID]uint64{}},
	}
	c.proving.tries = map[cluster.NodeID]try{}
	c.replica = cluster.NewReplica((*machine)(c), self)
	return c
}

// Step takes an event at a time and returns what to do. Times must not go
// backwards.
func (c *Core) Step(now time.Time, ev Event) []Action {
	c.detectPause(now)
	c.now, c.next = now, time.Time{}
	before := c.shown()
	if !c.over {
		c.take(ev)
		c.decide()
		c.actEarly()
		c.advanceLogins()
	}
	if c.shown() != before {
		c.revision++
	}
	if len(c.work.jobs) > 0 {
		c.wake(c.now.Add(c.cfg.Unheard / 4)) // to notice a pause
	}
	out := c.out
	c.out = nil
	return out
}

// shown is what Info and Nodes show beside the state.
type shown struct {
	ready, blocked bool
	wait           api.DomainPhase
	master         cluster.NodeID
	ring           uint64
}

func (c *Core) shown() shown {
	return shown{c.ready(), c.change.blocked, c.change.wait, c.change.master, c.engine.ring}
}

// Next is when Step is to be called with a Tick at the latest; zero for never.
func (c *Core) Next() time.Time { return c.next }

func (c *Core) take(ev Event) {
	switch ev := ev.(type) {
	case Cluster:
		c.engineEvent(ev.Event)
	case Join:
		c.join.wanted, c.join.leave = true, false
	case Leave:
		c.join.wanted, c.join.leave, c.join.busy = false, true, ev.Busy
	case Before:
		c.join.before = ev.Nodes
	case Ended:
		c.ended(ev)
		c.endedEarly(ev)
		c.switchedOn(ev)
	case Vote:
		c.vote(ev)
	case Unfenced:
		c.unfenced(ev.Result)
	case Ack:
		c.ack(ev.Name)
	case External:
		c.external = append(c.external, external{ev.Node, ev.Ring, c.now.Add(externalLimit)})
	case Weight:
		c.race.weight = ev.Weight
	case QuorumDisk:
		c.race.disk = ev.Master
	case Disarm:
		if c.MayDisarm() == nil {
			c.send(command{kind: kindDisarm, until: ev.Until, by: ev.By})
		}
	case Decision:
		c.decision = ev
	case WantLogin:
		c.logins.waiting = append(c.logins.waiting, ev)
	case LoginEnded:
		c.loginEnded(ev)
	case Proving:
		c.beginProof(ev.Node)
	case ProveAgain:
		clear(c.proving.tries)
	case Proved:
		c.tellProof(ev.Proof)
	case Proofs:
		c.proving.saved, c.sent.oldProofs = slices.Clone(ev), false
	case Check:
		c.work.checkPID = ev.PID
	case Reconfigured:
		c.revision++
		c.cfg = ev.Config.withDefaults()
	}
}

// end stops everything.
func (c *Core) end(err error) {
	c.dropJobs()
	c.setOverride(false)
	c.over, c.sync.usable = true, false
	c.revision++
	c.out = append(c.out, Exit{err})
}

func (c *Core) decide() {
	c.logNotes()
	if !c.ready() {
		if c.sync.stale {
			c.dropJobs()
			c.setOverride(false)
			if c.sync.usable && !c.over && !c.sent.stale && c.st.victim(c.self.Node) == nil {
				c.sent.stale = true
				c.send(command{kind: kindStale})
			}
		}
		return
	}
	c.shareDecision()
	c.advanceJoin()
	c.tellExternal()
	c.advanceChange()
	c.shareProofs()
	c.compare()
	c.setOverride(
		slices.ContainsFunc(c.work.jobs, func(j *job) bool { return j.attempt > 0 && !j.running && j.done == nil }))
}

// ready says that this node knows the state of the domain and may act on it.
func (c *Core) ready() bool { return c.sync.usable && !c.sync.stale && !c.over }

func (c *Core) mine() *member {
	if m := c.st.member(c.self.Node); m != nil && m.instance == c.self.Instance {
		return m
	}
	return nil
}

// wake asks for a Tick.
func (c *Core) wake(at time.Time) {
	if c.next.IsZero() || at.Before(c.next) {
		c.next = at
	}
}

func (c *Core) name(id cluster.NodeID) string {
	for _, n := range c.cfg.Nodes {
		if n.ID == id {
			return n.Name
		}
	}
	if v := c.st.victim(id); v != nil && v.name != "" {
		return v.name
	}
	return fmt.Sprintf("node%d", id)
}
