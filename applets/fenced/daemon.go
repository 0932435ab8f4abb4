// This file connects the core, the state machine that decides on fencing, to the World, which is all that surrounds
// the daemon. Step feeds the core an event, and carries out the actions that it returns.
//
// The engine is corosync. The fence domain is the set of nodes that are fenced when they fail, and a victim is a node
// that has yet to be fenced. An attempt is one run through a victim's fence agents, each of which needs a permit from
// the core before it switches the node off. A proof tests in advance that fencing would work. World.Ask answers a
// yes-or-no question with n > 0 for yes.

package fenced

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Daemon is the fence daemon of a node. It is not safe for concurrent use: its methods and the callbacks of its World
// must run one at a time.
type Daemon struct {
	world  World
	adjust func(fencing.Config) fencing.Config
	self   cluster.Node
	group  cluster.Group
	core   *fencing.Core
	// closed says that the daemon has ended, and does nothing more.
	closed bool

	// stepping says that Step is carrying out the core's actions.
	stepping bool
	// queue holds the events that happen meanwhile.
	queue []fencing.Event
	// tickAt is when the next Tick comes, or zero.
	tickAt time.Time
	// revision is the revision of the core that the world was last told of.
	revision uint64
	// savedDomain is the domain as it was last saved, at first by the previous daemon.
	savedDomain []cluster.NodeID
	// leaving says that the core was told to leave the domain, and has not left yet.
	leaving bool
	// checkPID is the process of fence_check that the core was last told of.
	checkPID int
	attempts []*attempt
	polling  pollState
	shutdown shutdownState
	proving  proofState
	// patience is what fencing and proofs have learned about slow devices.
	patience method.Patience
	// restriction limits some nodes to one fence method during a drill.
	restriction restriction
}

// attempt is an attempt to fence a node.
type attempt struct {
	fencing.Fence
	conf *config.Config
	kill func()
	// permit answers the agent that waits for a permit. It is nil if none does.
	permit func(granted bool)
}

// New returns a daemon that has yet to be started. adjust may change the settings that are read from cluster.conf, or
// is nil.
func New(w World, adjust func(fencing.Config) fencing.Config) *Daemon {
	return &Daemon{world: w, adjust: adjust, patience: method.Patience{}}
}

// Start joins the group of fence daemons, but not yet the fence domain. before has the members of the domain as the
// previous daemon of this node saved them. It is empty if there was none since the engine started.
func (d *Daemon) Start(before []cluster.NodeID) error {
	e := d.world.Engine()
	d.self = e.Local()
	n := d.world.Conf().NodeByID(int(d.self.ID))
	if n == nil {
		return fmt.Errorf("node %d is not in the configuration", d.self.ID)
	}
	d.self.Name = n.Name
	d.log(slog.LevelDebug, "our_nodeid %d our_name %s", d.self.ID, d.self.Name)
	var err error
	if d.group, err = e.Join(fencing.Group, d.engineEvent); err != nil {
		return fmt.Errorf("join the group of fence daemons: %w", err)
	}
	d.core = fencing.New(d.config(), d.group.Self())
	if _, err = e.Watch(d.engineEvent); err != nil {
		return fmt.Errorf("watch the cluster: %w", err)
	}
	d.savedDomain = before
	d.Step(fencing.PreviousDomain{Nodes: before})
	return nil
}

// Core returns the core. The caller may only read it.
func (d *Daemon) Core() *fencing.Core { return d.core }

// Self returns this daemon in the group of fence daemons.
func (d *Daemon) Self() cluster.Member { return d.group.Self() }

// Reload takes the newest configuration.
func (d *Daemon) Reload() { d.Step(fencing.Reconfigured{Config: d.config()}) }

func (d *Daemon) config() fencing.Config {
	conf := d.world.Conf()
	c := fencing.ConfigOf(conf, d.self.ID)
	for i, n := range c.Nodes {
		node := conf.NodeByID(int(n.ID))
		c.Nodes[i].HasPowerStatus = method.HasPowerStatus(conf, node, d.world.IsBuiltin)
		c.Nodes[i].MayHaveFlag = method.MayHaveFlag(conf, node, d.world.IsBuiltin)
		c.Nodes[i].UntrustedAgent = method.UntrustedAgent(conf, node, d.world.IsBuiltin)
	}
	if d.adjust != nil {
		c = d.adjust(c)
	}
	return c
}

// engineEvent takes an event of the engine.
func (d *Daemon) engineEvent(ev cluster.Event) {
	if v, is := ev.(cluster.View); is && !v.Transitional {
		d.logView(v)
	}
	switch ev.(type) {
	case cluster.View, cluster.Message: // It may make a victim, whose fencing a running fence_check delays.
		d.pollCheck()
	}
	d.Step(fencing.Cluster{Event: ev})
	// In each new ring, the core hears whether this node's rgmanager has ended with all services stopped. Without an
	// answer it hears nothing, and so assumes that services may be running.
	if m, is := ev.(cluster.Membership); is {
		d.world.Ask(Idle{}, func(n uint32, err error) {
			if err == nil && n > 0 {
				d.Step(fencing.Idle{Ring: m.Ring.Seq})
			}
		})
	}
}

// logView logs a change of the group in the format of RHEL 6's fenced.
func (d *Daemon) logView(v cluster.View) {
	changes := func(list []cluster.Change) (out []byte) {
		for _, c := range list {
			out = strconv.AppendUint(append(out, ' '), uint64(c.Node), 10)
		}
		return out
	}
	var members []byte
	for _, m := range v.Members {
		members = strconv.AppendUint(append(members, ' '), uint64(m.Node), 10)
	}
	d.log(slog.LevelDebug, "fenced:daemon conf %d %d %d memb%s join%s left%s",
		len(v.Members), len(v.Joined), len(v.Left), members, changes(v.Joined), changes(v.Left))
	d.log(slog.LevelDebug, "fenced:daemon ring %d:%d %d memb%s", v.Ring.Node, v.Ring.Seq, len(v.Members), members)
}

// pollCheck tells the core whether a fence_check runs.
func (d *Daemon) pollCheck() {
	if pid := d.world.Checker(); pid != d.checkPID {
		d.checkPID = pid
		d.Step(fencing.CheckRunning{PID: pid})
	}
}

// Ack takes the name of a node that a person has confirmed to be off. Anything but the name
// of a victim is ignored, and Ack returns false.
func (d *Daemon) Ack(name string) bool {
	in := d.core.Info()
	for _, n := range in.Nodes {
		if strings.EqualFold(n.Name, name) && slices.Contains(in.Victims, n.ID) {
			d.Step(fencing.Ack{Name: n.Name})
			return true
		}
	}
	d.log(slog.LevelDebug, "override of %.64q ignored: no victim has this name", name)
	return false
}

// Vote takes a report about a node from a hypervisor or another source. Despite its name, that is not a vote of
// quorum. The core acts on a report of a failure only if the cluster keeps quorum without the node, so such a report
// is first given the number of votes that the cluster can spare.
func (d *Daemon) Vote(v fencing.Vote) {
	d.noteGuest(v)
	switch v.Verb {
	case api.VoteWatch, api.VoteMoving, api.VoteArrived: // These report no failure.
		d.Step(v)
		return
	}
	d.world.Ask(SpareVotes{}, func(n uint32, err error) {
		if err != nil {
			d.log(slog.LevelWarn, "ignoring the report of %s: cannot count the votes of the cluster: %v",
				cmp.Or(v.Voter, "missed heartbeats"), err)
			return
		}
		v.Spare = int(n)
		d.voteWithDisk(v)
	})
}

// voteWithDisk hands a report about a node to the core. In a cluster of two nodes, only the master of the quorum disk
// may have the disk's votes. If this node would get them once the reported node is off, they count as spare votes.
func (d *Daemon) voteWithDisk(v fencing.Vote) {
	conf := d.world.Conf()
	n := conf.NodeByID(int(v.Node))
	neededForQuorum := n != nil && n.Votes > v.Spare
	if conf.Quorumd == nil || !neededForQuorum {
		d.Step(v)
		return
	}
	d.world.Ask(DiskNext{}, func(next uint32, err error) {
		if err == nil && next > 0 {
			v.Spare += conf.DeviceVotes()
		}
		d.Step(v)
	})
}

// Step hands an event to the core and carries out its actions. An action may cause another event. That is queued until
// all actions are done, so that the core sees their effects in order.
func (d *Daemon) Step(ev fencing.Event) {
	if d.closed {
		return
	}
	if _, is := ev.(fencing.Leave); is {
		d.leaving = true
	}
	d.queue = append(d.queue, ev)
	if d.stepping || d.core == nil {
		return
	}
	d.stepping = true
	for i := 0; i < len(d.queue) && !d.closed; i++ {
		for _, a := range d.core.Step(d.world.Now(), d.queue[i]) {
			d.carryOut(a)
		}
	}
	clear(d.queue)
	d.queue, d.stepping = d.queue[:0], false
	if r := d.core.Revision(); r != d.revision {
		d.revision = r
		d.saveDomain()
		d.world.Changed() // This also reports that a stopping daemon no longer knows the state.
	}
	if d.closed {
		return
	}
	d.scheduleTick()
	d.updatePolling()
	d.noticeLeft()
	d.advanceProof()
}

// saveDomain keeps the domain for the next daemon of this node, if it has changed.
func (d *Daemon) saveDomain() {
	ids := d.core.Domain()
	if ids == nil || d.closed {
		return
	}
	if !slices.Equal(ids, d.savedDomain) {
		d.savedDomain = ids
		d.world.Save(ids)
	}
}

// scheduleTick has the core called when it wants to be.
func (d *Daemon) scheduleTick() {
	at := d.core.Next()
	if at.Equal(d.tickAt) {
		return
	}
	d.tickAt = at
	if at.IsZero() {
		return
	}
	d.world.After(max(at.Sub(d.world.Now()), 0), func() {
		if at.Equal(d.tickAt) { // A timer cannot be canceled, so one that was superseded does nothing.
			d.tickAt = time.Time{}
			d.Step(fencing.Tick{})
		}
	})
}

// carryOut performs one action of the core. The world sees all actions but Send and Log, and itself performs those
// that have no case here.
func (d *Daemon) carryOut(a fencing.Action) {
	switch a := a.(type) {
	case fencing.Send:
		if err := d.group.Send(a.Payload); err != nil {
			d.log(slog.LevelError, "send to the fence daemons: %v", err)
		}
		return
	case fencing.Log:
		d.world.Log(a.Level, a.Text)
		return
	}
	d.world.Do(a)
	switch a := a.(type) {
	case fencing.Fence:
		d.beginAttempt(a)
	case fencing.Cancel:
		if i := slices.IndexFunc(d.attempts, func(at *attempt) bool { return at.Run == a.Run }); i >= 0 {
			at := d.attempts[i]
			at.kill()
			d.endAttempt(at, fencing.Result{}, wasCanceled)
		}
	case fencing.Adopt:
		if i := slices.IndexFunc(d.attempts, func(at *attempt) bool { return at.Run == a.Run }); i >= 0 {
			d.attempts[i].Fence = a.Fence
		}
	case fencing.Permit:
		d.grantPermit(a)
	case fencing.AskWitnesses:
		d.askWitnesses(a)
	case fencing.FindDLM:
		// If the question fails, DLM counts as in use, which keeps this node from rejoining without a fencing.
		d.world.Ask(UsesDLM{}, func(n uint32, err error) { d.Step(fencing.DLMFound{InUse: n > 0 || err != nil}) })
	case fencing.Unfence:
		d.unfence()
	case fencing.Exit:
		d.end(asLeave)
	}
}

// askWitnesses asks the other members, and then the quorum disk. One that does not answer is no witness.
func (d *Daemon) askWitnesses(a fencing.AskWitnesses) {
	d.world.Ask(Witnesses(a), func(votes uint32, _ error) {
		ev := fencing.Witnessed{Node: a.Node, Ring: a.Ring, Votes: int(votes)}
		if d.world.Conf().Quorumd == nil {
			d.Step(ev)
			return
		}
		d.world.Ask(DiskWitness{a.Node}, func(master uint32, _ error) {
			ev.DiskMaster = cluster.NodeID(master)
			d.Step(ev)
		})
	})
}

// beginAttempt starts the agents of an attempt, with the newest configuration. It does not wait for them.
func (d *Daemon) beginAttempt(a fencing.Fence) {
	conf := d.world.Conf()
	opt := method.Options{
		Local: d.self.Name, Seen: d.seenGuests(conf, a), IsBuiltin: d.world.IsBuiltin, Patience: d.patience,
		Identity: d.core.IdentityOf(a.Name), Method: d.restriction.method(d.world.Now(), conf.Node(a.Name)),
	}
	run, actions, err := method.Attempt(d.world.Now(), conf, a, opt)
	if err != nil {
		d.log(slog.LevelError, "%v", err)
		d.Step(fencing.FenceEnded{Run: a.Run}) // An empty Result is a failure.
		return
	}
	at := &attempt{Fence: a, conf: conf}
	d.attempts = append(d.attempts, at)
	var offResult fencing.Result // It has LogonOwed once the node is off, while the run goes on to switch it on.
	// program starts each agent of the attempt, and first looks at what the agents before it have achieved.
	program := func(agent method.Start, ended func(method.Ended)) func() {
		if r, off := run.Off(); off && !offResult.LogonOwed {
			offResult = r
			offResult.LogonOwed = true
			d.endAttempt(at, offResult, hasResult) // Services need not wait until the node is on again.
		}
		if !a.StatusOnly {
			d.proving.heldUntil = d.world.Now().Add(proofHoldOff) // Many devices take one login at a time.
		}
		return d.runAgent(at, agent, ended)
	}
	// Go may call back before it returns. Nobody needs at.kill that early: the core's next step, which could cancel
	// the attempt, is queued until this one has ended.
	at.kill = run.Go(d.world.Now, actions, d.patience.Watch(d.world.Now, program), func(done method.Done) {
		r, level := done.Answer(a), slog.LevelDebug
		if !slices.Contains(d.attempts, at) {
			level = slog.LevelWarn // The core has logged its result already.
		}
		if done.Overflow > 0 {
			d.log(slog.LevelError, "fence_node log overflow %d", done.Overflow)
		}
		for _, e := range r.Entries {
			if e.Detail != "" {
				d.log(level, "fence %s dev %d.%d: %s", a.Name, e.Method, e.Device, e.Detail)
			}
		}
		if offResult.LogonOwed { // A step that switches on adds an entry only if it fails.
			d.Step(fencing.LogonEnded{Node: a.Node, OK: len(r.Entries) == len(offResult.Entries)})
			return
		}
		if r.OK || !checksUnseenNode(a) {
			d.endAttempt(at, r, hasResult)
			return
		}
		// The devices have not called the unseen node off. The core also needs to know if corosync can reach it.
		d.world.Ask(Linked{a.Node}, func(n uint32, err error) {
			r.Linked = err == nil && n > 0
			d.endAttempt(at, r, hasResult)
		})
	})
}

// checksUnseenNode reports whether an attempt asks for the status of a node that was never seen in the domain.
func checksUnseenNode(a fencing.Fence) bool { return a.StatusOnly && !a.Early && !a.Probe }

// These are the values of endAttempt's argument canceled.
const (
	wasCanceled = true
	hasResult   = false
)

// endAttempt ends an attempt. Unless the core has canceled it, the core gets its result.
func (d *Daemon) endAttempt(at *attempt, r fencing.Result, canceled bool) {
	i := slices.Index(d.attempts, at)
	if i < 0 {
		return // It was canceled, or its result was passed on as soon as the node was off.
	}
	d.attempts = slices.Delete(d.attempts, i, i+1)
	at.answerPermit(false)
	d.world.Do(Attempted{at.Fence, r, canceled})
	if !canceled {
		d.Step(fencing.FenceEnded{Run: at.Run, Result: r})
		d.proveByFencing(at.conf, at.Fence, r)
	}
}

// unfence runs this node's unfence devices. If it has none, that is fine.
func (d *Daemon) unfence() {
	run, actions, err := method.New(d.world.Now(), method.ModeUnfence, d.world.Conf(), d.self.Name, method.Options{})
	if err != nil {
		// This cannot happen, because method.New fails only with ModeFence. The empty event would count as a failure.
		d.Step(fencing.Unfenced{})
		return
	}
	run.Go(d.world.Now, actions, d.world.Run, func(done method.Done) {
		done.Result.OK = done.Result.OK || done.Undefined
		d.Step(fencing.Unfenced{Result: done.Result})
	})
}

// These are the values of end's argument silently.
const (
	// asFailure makes the engine report a failure of this daemon. If its node is in the fence domain, the others wait
	// for the next daemon, and fence the node if none comes.
	asFailure = true
	// asLeave makes the engine report an orderly leave, unless services may still be running here.
	asLeave = false
)

// end ends the daemon, with its agents.
func (d *Daemon) end(silently bool) {
	if !d.closed {
		if d.shutdown.begun && !d.shutdown.restart {
			d.forgetSelf()
		}
		d.Close()
		d.world.End(silently || d.shutdown.busy)
	}
}

// Close ends all agents. The daemon does nothing from then on.
func (d *Daemon) Close() {
	d.closed = true
	d.stopProof()
	for _, at := range d.attempts {
		at.kill()
		at.answerPermit(false)
	}
	d.attempts = nil
}

func (d *Daemon) log(level slog.Level, format string, args ...any) {
	d.world.Log(level, fmt.Sprintf(format, args...))
}
