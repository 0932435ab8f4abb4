package fencing

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Group is the group that all fence daemons of a cluster are in. Being in it is
// not being in the fence domain: that is what Join asks for.
const Group = "haobox:fenced"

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
	// retryLogEvery is how often a victim that cannot be fenced is in the log: 600
	// retries of the original's 3 s.
	retryLogEvery = 30 * time.Minute
	// lateOffLimit is how long after an attempt that ran out of time the node may still be
	// switched off. Our choice: a guest of z/VM was seen to need 40 s for a logoff, and
	// the agent waits for 20.
	lateOffLimit = time.Minute
	// externalLimit is how long the report of fence_node waits for its node to
	// become a victim. Our choice: longer than any token, and short, because nothing
	// but the ring tells the incarnations of a node apart.
	externalLimit = time.Minute
	// compareEvery is how often the members compare their states. Our choice: a
	// difference is a fault of the program, and a daemon at rest should sleep.
	compareEvery = time.Minute
	// defaultCheckDelay is fence_check_delay.
	defaultCheckDelay = 5 * time.Second
)

// Core decides for the fence daemon of one node; the daemon acts. It has no clock,
// starts nothing and waits for nothing. It is not safe for concurrent use. Each
// part has a file that holds its steps.
type Core struct {
	cfg        Config
	self       cluster.Member
	replica    *cluster.Replica
	state      *state
	now        time.Time
	nextTickAt time.Time // See Next.
	actions    []Action  // They are the result of the present Step.
	sent       inFlight
	revision   uint64
	exited     bool // The daemon has ended.

	engine         engineView      // membership.go
	sync           replication     // replica.go
	join           joinState       // join.go
	race           raceInput       // race.go
	change         changeProgress  // change.go
	work           masterWork      // fence.go
	early          earlyState      // early.go
	moving         relocations     // relocation.go
	externalFences []externalFence // manual.go
	savedDecision  DisarmDecision  // disarm.go: the one on this node's disk
	logins         loginState      // login.go
	proving        proofState      // prove.go
	logged         logState        // log.go
}

// New returns the core of the daemon that is the member self of Group.
func New(cfg Config, self cluster.Member) *Core {
	c := &Core{cfg: cfg.withDefaults(), self: self, state: &state{}}
	c.engine.joinedRing = map[cluster.NodeID]uint64{}
	c.proving.attempts = map[cluster.NodeID]proofAttempt{}
	var m cluster.Machine = (*stateMachine)(c)
	if cfg.NextRelease {
		m = &nextRelease{stateMachine: (*stateMachine)(c), oldest: oldest}
	}
	c.replica = cluster.NewReplica(m, self)
	return c
}

// Step takes an event at a time and returns what to do. Times must not go
// backwards.
func (c *Core) Step(now time.Time, ev Event) []Action {
	c.detectPause(now)
	c.now, c.nextTickAt = now, time.Time{}
	before := c.visibleStatus()
	if !c.exited {
		c.handleEvent(ev)
		c.expireRelocations()
		c.decide()
		c.advanceEarly()
		c.advanceLogins()
	}
	if c.visibleStatus() != before {
		c.revision++
	}
	if len(c.work.jobs) > 0 {
		c.wakeAt(c.now.Add(c.cfg.PauseLimit / 4)) // Regular ticks show whether this node was paused.
	}
	out := c.actions
	c.actions = nil
	return out
}

// visibleStatus is what Info and Nodes show beside the state.
type visibleStatus struct {
	ready, blocked bool
	watched, voter bool
	racing         bool
	wait           api.DomainPhase
	master         cluster.NodeID
	ring           uint64
	unfencing      string
}

func (c *Core) visibleStatus() visibleStatus {
	return visibleStatus{
		c.ready(), c.change.blocked, c.isWatched(), c.HasVoter(), c.racing(), c.change.phase, c.change.master,
		c.engine.processedRing, c.Unfencing(),
	}
}

// Next returns when Step must be called with a Tick at the latest. It is zero if no Tick is needed.
func (c *Core) Next() time.Time { return c.nextTickAt }

func (c *Core) handleEvent(ev Event) {
	switch ev := ev.(type) {
	case Cluster:
		c.engineEvent(ev.Event)
	case Join:
		c.join.joinWanted, c.join.leaveWanted, c.join.unfenceAt = true, false, time.Time{}
	case Leave:
		c.join.joinWanted, c.join.leaveWanted, c.join.busy = false, true, ev.Busy
	case PreviousDomain:
		c.join.previousDomain = ev.Nodes
	case FenceEnded:
		c.attemptEnded(ev)
		c.earlyRunEnded(ev)
		c.switchOnEnded(ev)
		c.rivalProbed(ev)
	case Vote:
		c.vote(ev)
	case Heartbeats:
		c.early.heartbeatsVisible = ev.Visible
	case Unfenced:
		c.unfenceEnded(ev.Result)
	case Ack:
		c.acknowledge(ev.Name)
	case ExternalFence:
		c.externalFences = append(c.externalFences, externalFence{ev.Node, ev.Ring, c.now.Add(externalLimit)})
	case Weight:
		c.race.weight = ev.Weight
	case QuorumDisk:
		c.race.diskMaster = ev.Master
	case Disarm:
		if c.CheckDisarm() == nil {
			c.send(command{kind: kindDisarm, disarmUntil: ev.Until, disarmedBy: ev.By})
		}
	case DisarmDecision:
		c.savedDecision = ev
	case WantLogin:
		c.logins.waiting = append(c.logins.waiting, ev)
	case LoginEnded:
		c.loginEnded(ev)
	case ProofStarted:
		c.beginProof(ev.Node)
	case ProveAgain:
		clear(c.proving.attempts)
	case Proved:
		c.sendProof(ev.Proof)
	case Proofs:
		c.proving.saved, c.sent.savedProofs = slices.Clone(ev), false
	case CheckRunning:
		c.work.checkPID = ev.PID
	case Reconfigured:
		c.revision++
		c.cfg = ev.Config.withDefaults()
	}
}

// exit cancels all work and ends the daemon.
func (c *Core) exit(err error) {
	c.dropJobs()
	c.setOverride(false)
	c.exited, c.sync.usable = true, false
	c.revision++
	c.actions = append(c.actions, Exit{err})
}

// decide does what is due after an event.
func (c *Core) decide() {
	c.logTransitions()
	if !c.ready() {
		if c.sync.stale {
			c.dropJobs()
			c.setOverride(false)
			if c.sync.usable && !c.exited && !c.sent.stale && c.state.victim(c.self.Node) == nil {
				c.sent.stale = true
				c.send(command{kind: kindStale})
			}
		}
		return
	}
	c.shareDecision()
	c.advanceJoin()
	c.sendExternalFences()
	c.advanceChange()
	c.shareProofs()
	c.compareStates()
	awaitsRetry := func(j *job) bool { return j.attempt > 0 && !j.running && j.success == nil }
	c.setOverride(slices.ContainsFunc(c.work.jobs, awaitsRetry))
}

// ready reports whether this node knows the state of the domain and may act on it.
func (c *Core) ready() bool { return c.sync.usable && !c.sync.stale && !c.exited }

// localMember returns this daemon's record in the domain, or nil if it is not a member.
func (c *Core) localMember() *member {
	if m := c.state.member(c.self.Node); m != nil && m.instance == c.self.Instance {
		return m
	}
	return nil
}

// wakeAt asks for a Tick.
func (c *Core) wakeAt(at time.Time) {
	if c.nextTickAt.IsZero() || at.Before(c.nextTickAt) {
		c.nextTickAt = at
	}
}

func (c *Core) nodeName(id cluster.NodeID) string {
	for _, n := range c.cfg.Nodes {
		if n.ID == id {
			return n.Name
		}
	}
	if v := c.state.victim(id); v != nil && v.name != "" {
		return v.name
	}
	return fmt.Sprintf("node%d", id)
}
