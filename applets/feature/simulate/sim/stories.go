package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file has the stories: short runs of a random cluster that stress fencing. A story writes its own cluster.conf,
// boots the nodes as z/VM guests, and plays one plot: random faults, a fence race, or one of those in other files. A
// fence race is a split of two nodes in which each tries to fence the other. An order is a request to z/VM to log a
// guest off, and a permit is fenced's consent to one order.

// Story describes a short run of a random cluster of z/VM guests, with many faults in a row, mostly of fencing. Then
// all faults are repaired, an operator starts the guests that are off, and the cluster must recover in time.
type Story struct {
	Seed  uint64
	Nodes int
	// Race is the policy that says which side of a split fences first.
	Race fencing.Race
	// Split makes the story a single split of two nodes whose fence devices work. One of them has to survive it.
	Split bool
	// Steps is how many faults happen.
	Steps int
	// Off makes the agents switch guests off and not on again.
	Off bool
	// Together adds pauses of several nodes at the same time.
	Together bool
	// Services makes rgmanager a part of the story, Disk a quorum disk.
	Services, Disk bool
	// Upkeep is a story without faults, in which people restart and stop daemons, and use maintenance mode.
	Upkeep bool
	// TimedMaintenance is a story without faults, in which maintenance mode runs out. It needs Services.
	TimedMaintenance bool
	// Outages makes it a story of outages of the whole network.
	Outages Outages
	// Refusals makes z/VM refuse all orders for a while after a Split. The link may come back meanwhile.
	Refusals bool
	// SlowZVM is a story of single failures, in which z/VM executes orders late, also those that were given up.
	SlowZVM bool
	// Contest makes it a story of one hang or split, with the default token timeout.
	Contest Contest
	// Flags says that z/VM has a flag guest for each node.
	Flags bool
}

// StoryOf returns the story of a seed. Two in five seeds have Together, and every fourth one is a Split. A Split draws
// any of the four policies but the first, RaceNone, with which both nodes could lose.
func StoryOf(seed uint64) Story {
	r := rand.New(rand.NewPCG(seed, 0x7768617469660a))
	s := Story{
		Seed: seed, Nodes: 2 + r.IntN(4), Race: fencing.Race(r.IntN(4)), Steps: 5 + r.IntN(20), Off: r.IntN(2) == 0,
	}
	s.Together, s.Flags = seed%5 >= 3, seed%3 == 0
	if seed%4 == 0 {
		s.Split, s.Nodes, s.Off, s.Race = true, 2, true, fencing.Race(1+r.IntN(3))
	}
	return s
}

// story is a running Story.
type story struct {
	Story
	w *world
	// token is the simulated cluster's. It is short, to make stories short; a quorum
	// disk needs a longer one.
	token time.Duration
	// clusterStartDelay is how long after its first boot somebody starts the cluster on a node.
	clusterStartDelay map[cluster.NodeID]time.Duration
	// badRounds counts the rounds in which the operator found a node in a bad state.
	badRounds map[cluster.NodeID]int
	// splitsAtPermit says that the network changes with the next permit for an order.
	splitsAtPermit bool
}

// Run runs a story. It does not panic: see Result.Failure.
func (x Story) Run(trace bool) *Result {
	w := newWorld(Config{Rules: resource.Builtin(), Seed: x.Seed, Fencing: true, Together: x.Together, Trace: trace},
		1)
	w.story = &story{
		Story: x, w: w, token: time.Second, clusterStartDelay: map[cluster.NodeID]time.Duration{},
		badRounds: map[cluster.NodeID]int{},
	}
	return w.runProtected(func(w *world) { w.story.play() })
}

func (s *story) play() {
	w := s.w
	text := s.clusterConf()
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		panic(err)
	}
	w.cfg.Conf = config.Decode(doc)
	w.note("%+v\n%s", s.Story, text)
	w.build()
	latestStart := time.Duration(w.rng.IntN(3)) * 30 * time.Second
	for _, h := range w.hosts {
		s.clusterStartDelay[h.id] = w.upTo(latestStart)
		w.fences.hv.Do(zvmsim.SetGuest{Guest: h.guest, State: zvmsim.On})
	}
	switch {
	case s.Upkeep:
		s.maintenance()
	case s.TimedMaintenance:
		s.timedMaintenance()
	case s.Outages != NoOutages:
		s.outages()
	case s.SlowZVM:
		s.slowZVM()
	case s.Contest != NoContest:
		s.contest()
	case s.Split:
		s.split()
	default:
		s.faults()
	}
	w.finish()
}

// note writes a line of the simulation's doing.
func (w *world) note(format string, args ...any) {
	w.line(0, platform.LevelInfo, format, args...)
}

// bootTime is how long a node takes until its cluster is started.
func (s *story) bootTime(h *host) time.Duration {
	late := s.clusterStartDelay[h.id]
	delete(s.clusterStartDelay, h.id)
	return late + s.w.between(500*time.Millisecond, 2500*time.Millisecond)
}

// delays are those of z/VM.
func (s *story) delays() zvmsim.Delays {
	if s.Contest != NoContest {
		return s.contestDelays()
	}
	d := zvmsim.Delays{
		Logoff: s.w.upTo(1500 * time.Millisecond), LogoffSpread: time.Second, Logon: 500 * time.Millisecond,
		Answer: time.Millisecond, AnswerSpread: 20 * time.Millisecond,
	}
	if s.w.rng.IntN(8) == 0 && !s.Split {
		d.LogoffSpread = 40 * time.Second // longer than the agent waits
	}
	return d
}

// falseSuccessAgent is a bad agent, as they are found: it may say that a guest is off without
// having done anything, but its status is right.
const falseSuccessAgent = "fence_old"

// badAgent draws whether a fence agent misbehaves without doing anything. If bad is true, how is its result: a
// failure, a false success, or nil if it hangs.
func (s *story) badAgent(agent, action string) (how *method.Ended, bad bool) {
	r := s.w.rng
	agentsMustWork := s.Split || s.Outages == CleanOutages || s.SlowZVM || s.Contest != NoContest
	if !s.w.faultsOver && !agentsMustWork {
		switch r.IntN(20) {
		case 0:
			return &method.Ended{Failure: method.CannotExec, Detail: "no such file"}, true
		case 1:
			return &method.Ended{Failure: method.Killed}, true
		case 2:
			return nil, true
		}
	}
	mayLie := agent == falseSuccessAgent && action != "status"
	return &method.Ended{}, mayLie && r.IntN(2) == 0
}

// clusterConf writes the cluster.conf of the story. Guests may run on any member of
// the z/VM cluster, so one device names all members. With a quorum disk, it also sets s.token (see diskConf).
func (s *story) clusterConf() string {
	r := s.w.rng
	var b strings.Builder
	quorum := ""
	switch {
	case s.Disk:
		quorum = s.diskConf()
	case s.Nodes == 2:
		quorum = `<cman two_node="1" expected_votes="1"/>`
	}
	// The simulated engine notices a silent node after its token and its consensus timeout, a fifth of the token. The
	// daemons read the file, so it has that sum for both timeouts.
	token, consensus := s.token+s.token/5, s.token+s.token/5
	if s.Contest != NoContest {
		s.token, token, consensus = contestToken, contestToken, s.contestConsensus()
	}
	fmt.Fprintf(&b, "<cluster name=\"story\" config_version=\"1\">\n<totem token=\"%d\" consensus=\"%d\"/>\n%s\n",
		token.Milliseconds(), consensus.Milliseconds(), quorum)
	members := "ZVM1"
	if r.IntN(3) == 0 && !s.Split {
		members = "ZVM1,ZVM2"
	}
	action, failDelay := "", 0
	if s.Off {
		action = ` action="off"`
	}
	hasDefaults := s.Contest != NoContest
	if r.IntN(4) == 0 && s.Outages != CleanOutages && !hasDefaults {
		failDelay = r.IntN(4)
	}
	fmt.Fprintf(&b, "<fence_daemon post_join_delay=\"6\" post_fail_delay=\"%d\" fence_race=\"%s\"/>\n<clusternodes>\n",
		failDelay, s.Race)
	backup := r.IntN(4) == 0 && !s.Split && s.Outages != CleanOutages && !s.SlowZVM && !hasDefaults
	for id := 1; id <= s.Nodes; id++ {
		delay, old := "", ""
		if r.IntN(8) == 0 && !hasDefaults {
			delay = fmt.Sprintf(" delay=\"%d\"", r.IntN(5))
		}
		if backup {
			old = fmt.Sprintf("<method name=\"old\"><device name=\"old\" port=\"CNODE%d\"%s verify=\"1\"/></method>",
				id, action)
		}
		fmt.Fprintf(&b, "<clusternode name=\"CNODE%[1]d\" nodeid=\"%[1]d\"><fence%[2]s>%[3]s<method name=\"zvm\">"+
			"<device name=\"all\" port=\"CNODE%[1]d\"%[4]s/></method></fence></clusternode>\n",
			id, delay, old, action)
	}
	limit := ` agent_limit="60"`
	if hasDefaults {
		limit = ""
	}
	fmt.Fprintf(&b, "</clusternodes>\n"+
		"<fencedevices><fencedevice name=\"all\" agent=\"fence_zvmip\" ipaddr=\"%[1]s\"%[3]s/>"+
		"<fencedevice name=\"old\" agent=\"%[2]s\" ipaddr=\"%[1]s\" agent_limit=\"60\"/></fencedevices>\n",
		members, falseSuccessAgent, limit)
	if s.Services {
		b.WriteString(`<rm><failoverdomains><failoverdomain name="d" ordered="1">` +
			`<failoverdomainnode name="CNODE1" priority="1"/>` +
			`<failoverdomainnode name="CNODE2" priority="2"/></failoverdomain></failoverdomains>` +
			`<service name="web" domain="d"><ip address="10.0.0.1"/><script name="w" file="/w"/></service>` +
			`<service name="db" recovery="relocate"><script name="d" file="/d"/></service></rm>`)
	}
	b.WriteString("</cluster>\n")
	return b.String()
}

// diskConf returns the elements for a random quorum disk with enough votes to keep a single node quorate. It also
// raises s.token to what the timeouts of that disk need.
func (s *story) diskConf() string {
	if s.Contest != NoContest { // Such a story is about the defaults.
		return fmt.Sprintf(`<cman expected_votes="%d"/><quorumd label="story"/>`, 2*s.Nodes-1)
	}
	r := s.w.rng
	flag := func(set bool) int {
		if set {
			return 1
		}
		return 0
	}
	tko := 4 + r.IntN(3)
	tkoUp := max(2, tko/3)
	upgradeWait, masterWait := 1+r.IntN(2), max(tko/2, tkoUp+1)
	s.token = max(10, time.Duration(tko+upgradeWait+masterWait+1)) * time.Second
	reboot := flag(r.IntN(4) > 0)
	allowKill := flag(r.IntN(4) > 0)
	ioTimeout := flag(r.IntN(4) == 0)
	paranoid := flag(r.IntN(8) == 0)
	stopCman := flag(r.IntN(8) == 0)
	maxErrorCycles := 3 * flag(r.IntN(6) == 0)
	masterWins := flag(s.Nodes == 2 && r.IntN(2) == 0)
	return fmt.Sprintf("<cman expected_votes=\"%d\" quorum_dev_poll=\"%d\"/>\n", 2*s.Nodes-1, s.token.Milliseconds()) +
		fmt.Sprintf("<quorumd label=\"story\" interval=\"1\" tko=\"%d\" tko_up=\"%d\" upgrade_wait=\"%d\" "+
			"master_wait=\"%d\" votes=\"%d\" "+
			"reboot=\"%d\" allow_kill=\"%d\" io_timeout=\"%d\" paranoid=\"%d\" stop_cman=\"%d\" "+
			"max_error_cycles=\"%d\" master_wins=\"%d\"/>",
			tko, tkoUp, upgradeWait, masterWait, s.Nodes-1, reboot, allowKill, ioTimeout, paranoid, stopCman,
			maxErrorCycles, masterWins)
}

// advance runs the story for d, or until a rule is broken.
func (s *story) advance(d time.Duration) { s.w.until(d, s.w.violated) }

// await waits up to limit until why returns "". Otherwise it reports why's text as a violation of rule.
func (s *story) await(rule string, limit time.Duration, why func() string) {
	text, nextLook := "", time.Duration(0)
	done := func() bool {
		if s.w.violated() {
			return true
		}
		if s.w.sim.Now() < nextLook {
			return false
		}
		nextLook = s.w.sim.Now() + 200*time.Millisecond // Asking after each event would be slow.
		text = why()
		return text == ""
	}
	if !s.w.until(limit, done) {
		s.w.violation(rule, "%v after the faults: %s", limit, text)
	}
}

// faults is the general story.
func (s *story) faults() {
	w := s.w
	if w.rng.IntN(3) > 0 { // else the faults begin while all start
		s.advance(15 * time.Second)
	}
	for range s.Steps {
		if s.w.violated() {
			return
		}
		if w.disk != nil && w.chance(50) {
			w.disk.Fault(w.disk.Members[w.rng.IntN(len(w.disk.Members))])
		} else {
			s.fault()
		}
		pause := 6 * s.token
		if s.Disk {
			pause = 2 * s.token // often within the limits of the disk
		}
		s.advance(w.upTo(pause))
	}
	s.repair()
	// Retries pause for half a minute, agents take 20 s, guests up to 40 s, and the
	// operator looks every 10 s.
	s.await("well again", 20*time.Minute, s.fencingProblem)
	if w.disk != nil {
		s.await("quorum disk", 5*time.Minute, w.disk.Settled)
	}
	if s.Services {
		s.await("runs again", 5*time.Minute, s.serviceProblem)
	}
}

// fencingProblem describes what is wrong in the fence domain, or returns "".
func (s *story) fencingProblem() string {
	for _, h := range s.w.hosts {
		if why := h.whyNotFenceMember(); why != "" {
			return h.name + " " + why
		}
	}
	return ""
}

// whyNotFenceMember says why a host is not a full member of a healthy fence domain.
func (h *host) whyNotFenceMember() string {
	switch {
	case !h.poweredOn:
		return "does not run"
	case h.w.sim.Frozen(h.id):
		return "is frozen"
	case h.fenced == nil:
		return "has no fenced"
	}
	switch in := h.fenced.Core().Info(); {
	case !in.Current || in.Stale:
		return "does not know the domain"
	case len(in.Members) != len(h.w.hosts):
		return "does not see all in the domain"
	case len(in.Victims) > 0:
		return "has victims"
	case in.Wait != api.PhaseIdle:
		return "waits for " + in.Wait.String()
	}
	return ""
}

// serviceProblem names a service that is not running, or returns "".
func (s *story) serviceProblem() string {
	for _, h := range s.w.hosts {
		if h.rgmanager == nil || !h.rgmanager.Core().Ready() {
			return h.name + " has no working rgmanager"
		}
		for _, x := range h.rgmanager.Core().Status().Services {
			if x.State == api.ServiceFailed {
				continue
			}
			switch {
			case x.State != api.ServiceStarted:
				return x.Name + " is " + x.StateName
			case s.w.service(x.Name).node != x.Owner:
				return x.Name + " does not run on " + x.OwnerName
			}
		}
	}
	return ""
}

// split is the story of a fence race: two healthy nodes lose each other, just while their weights or the master of the
// disk are changing. Exactly one of them must survive.
func (s *story) split() {
	w := s.w
	s.await("two nodes", 5*time.Minute, s.fencingProblem)
	master := 0
	if w.disk != nil {
		master = s.beforeSplit()
	}
	if s.w.violated() {
		return
	}
	for range w.rng.IntN(6) {
		w.sim.After(w.upTo(20*time.Millisecond), s.changeRaceInput)
	}
	s.advance(w.upTo(25 * time.Millisecond))
	w.note("split")
	bootCounts := func() int { return w.hosts[0].bootCount + w.hosts[1].bootCount }
	splitAt, bootsAtSplit := w.sim.Now(), bootCounts()
	w.sim.Partition([]cluster.NodeID{1})
	if s.Refusals {
		s.refuseOrders()
	}
	s.advance(3 * time.Minute)
	alive := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return !h.poweredOn })
	switch {
	case s.w.violated():
		return
	case len(alive) == 2 && bootCounts() != bootsAtSplit:
		return // One node lost the disk as well and rebooted. It waits for the other node, or for a person.
	case s.Refusals && s.fencingProblem() == "":
		return // The link came back, and one node rejoined with new daemons before z/VM took the next order.
	case len(alive) != 1:
		w.violation("fence race", "%d of 2 nodes survived the split", len(alive))
	default:
		w.count("races")
		s.checkRaceWinner(alive[0], master, splitAt)
	}
}

// changeRaceInput tells a random fenced of another weight or master of the disk, whichever decides the fence race.
func (s *story) changeRaceInput() {
	w := s.w
	d := w.anyHost().fenced // Without a disk it is not nil, because nothing fails before the split.
	switch {
	case s.Disk && d == nil:
		return // A node that the quorum disk has evicted may be down.
	case s.Disk && s.Race == fencing.RaceQdisk:
		return // The simulated qdiskd names the master.
	case s.Race == fencing.RaceQdisk:
		d.Step(fencing.QuorumDisk{Master: w.anyHost().id})
	default:
		d.Step(fencing.Weight{Weight: uint32(w.rng.IntN(3))})
	}
}

// checkRaceWinner checks h, the only survivor of a split. master is the node that was the master of the quorum disk
// and so had to win, or 0 if either node may win.
func (s *story) checkRaceWinner(h *host, master int, splitAt time.Duration) {
	w := s.w
	if master != 0 {
		if h.id != cluster.NodeID(master) {
			w.violation("fence race", "node %d had the master of the disk and did not survive the split", master)
		}
		// The master must fence first. Its delay is the time for the engine to notice the split, up to 3 s of
		// post_fail_delay, and up to 4 s of the node's delay. The node that comes second waits longer than all that.
		late := w.fences.lastAttemptAt - splitAt
		if s.Race == fencing.RaceQdisk && late > s.token+s.token/5+8*time.Second {
			w.violation("fence race",
				"node %d has the master of the disk and fences %v after the split: as if it came second", master, late)
		}
	}
	otherNotOff := func(n api.FenceNode) bool { return n.ID != h.id && n.State != api.NodeOff }
	if h.fenced == nil || slices.ContainsFunc(h.fenced.Core().Nodes(), otherNotOff) {
		w.violation("fence race", "the node that survived does not know that the other is off")
	}
}

// beforeSplit prepares the split of two nodes with a quorum disk. In a third of the stories, it waits until both nodes
// know the master of the disk, and returns that node. In the others it returns 0, and at about the time of the split
// one node loses its path to the disk, its qdiskd or its clock. The other node stays intact.
func (s *story) beforeSplit() (master int) {
	w, q := s.w, s.w.disk
	mine := q.Members[w.rng.IntN(2)]
	last := w.upTo(q.Span) // how long its fault lasts
	k := w.rng.IntN(6)     // 0 to 3 select a fault; 4 and 5 have none
	if k > 3 {
		// The lowest node becomes master first. Stop its qdiskd cleanly, so that the other node takes over.
		if d := q.Members[0].Host.Daemon(); k == 5 && d != nil {
			s.advance(30 * time.Second)
			d.Deliver(quorumdisk.Stop{})
			s.advance(30 * time.Second)
		}
		s.await("quorum disk", 5*time.Minute, q.Settled)
		s.advance(3 * time.Second) // fenced knows it, on both
		if d := mine.Host.Daemon(); d != nil {
			return d.Master()
		}
		return 0
	}
	w.sim.After(w.upTo(2*s.token), func() {
		switch k {
		case 0, 1:
			path := []disksim.Path{disksim.PathFails, disksim.PathHangs}[k]
			w.note("%s loses its way to the disk: %s", mine.Name, path)
			mine.Port.SetPath(path)
			w.sim.After(last, func() { mine.Port.SetPath(disksim.PathGood) })
		case 2:
			mine.Kill(last)
		case 3:
			w.note("%s clock is stuck", mine.Name)
			mine.Clock.Stuck = true
		}
	})
	return 0
}

// fault makes one thing go wrong, or right. It draws one of 26 equally likely numbers, so a case that covers three of
// them comes three times as often as a case for one.
func (s *story) fault() {
	w, hv := s.w, s.w.fences.hv
	w.faults++
	if s.Together && w.rng.IntN(6) == 0 {
		w.pauseSome()
		return
	}
	h := w.anyHost()
	smapi := func(state zvmsim.MemberState, members ...string) {
		w.note("z/VM: SMAPI of %v is %s", members, state)
		for _, m := range members {
			hv.Do(zvmsim.SetMember{Member: m, State: state})
		}
	}
	switch k := w.rng.IntN(26); {
	case k < 3:
		w.note("%s crashes", h.name)
		hv.Do(zvmsim.Die{Guest: h.guest})
	case k == 3:
		h.off("it halts") // its guest stays logged on
	case k < 7:
		if h.poweredOn && !w.sim.Frozen(h.id) {
			w.note("%s is frozen", h.name)
			h.freeze()
			if w.rng.IntN(3) > 0 {
				h.thawIn(w.upTo(8 * time.Second))
			}
		}
	case k < 9:
		h.thaw()
	case k < 11:
		w.split()
	case k < 14:
		w.note("the network is whole")
		w.sim.Heal()
	case k < 16:
		states := []zvmsim.MemberState{zvmsim.MemberUp, zvmsim.MemberNoService, zvmsim.MemberHung, zvmsim.MemberFull}
		smapi(states[w.rng.IntN(len(states))], hv.Members[w.rng.IntN(len(hv.Members))])
	case k < 18:
		texts := []string{"do=lost-answer,count=3", "do=not-executed,count=2", "do=drop,count=3", "do=silence,count=2",
			"do=garbage,count=2",
			"do=code,rc=396,rs=1,count=4", "do=truncate,at=7,count=2", "do=late,delay=2s,count=1", "do=refuse,count=4",
			"do=reset,count=2", "do=one-byte,count=9", "function=Image_Deactivate,do=stall-id,delay=18s,count=2"}
		s.addFault(texts[w.rng.IntN(len(texts))])
	case k < 20:
		s.start(h)
	case k == 20:
		h.loseEngine()
	case k == 21:
		// A node is out of order and cannot be fenced: somebody has to come.
		w.note("%s breaks down, and SMAPI with it", h.name)
		hv.Do(zvmsim.Die{Guest: h.guest})
		smapi(zvmsim.MemberNoService, hv.Members...)
		w.sim.After(w.between(5*time.Second, 35*time.Second), func() {
			if !w.faultsOver {
				s.ackVictim()
			}
		})
	case k == 22:
		s.fenceNode(h)
	case k == 25:
		// A person starts a node although others are missing, rightly or not.
		twoNode := s.Nodes == 2 && !s.Disk
		if d := h.fenced; d.running() && twoNode {
			w.note("%s is started alone", h.name)
			_ = d.engine.(cluster.Admin).SetExpected(context.Background(), 1) // refused while both are there
		}
	default: // 23 and 24
		s.fencedFault(h)
		if !s.Services {
			return
		}
		rgmanagerRuns := h.rgmanager != nil && !w.sim.Frozen(h.id)
		if rgmanagerRuns && w.chance(50) {
			w.note("rgmanager of %s is killed", h.name)
			h.rgmanager.kill()
			boot := h.bootCount // The start does nothing if the host has rebooted by then.
			w.sim.After(w.upTo(5*time.Second), func() { h.startRgmanager(boot) })
		}
	}
}

// addFault gives z/VM a rule that makes requests go wrong.
func (s *story) addFault(text string) {
	rule, err := zvmsim.ParseFault(text)
	if err != nil {
		panic(err)
	}
	s.w.note("z/VM: fault %s", text)
	s.w.fences.hv.Do(zvmsim.AddFault{Fault: rule})
}

// start is an operator who finds a guest logged off.
func (s *story) start(h *host) {
	if s.w.fences.hv.State(h.guest) == zvmsim.Off {
		s.w.note("the operator starts %s", h.name)
		s.w.fences.hv.Do(zvmsim.LogOn{Guest: h.guest})
	}
}

// fencedFault is a fault of fenced, or what people do with it.
func (s *story) fencedFault(h *host) {
	w, d := s.w, h.fenced
	if !d.running() {
		return
	}
	switch k := w.rng.IntN(10); {
	case k < 3:
		w.note("fenced of %s is killed", h.name)
		d.end()
		w.sim.Kill(d.engine)
		// systemd or a person starts it again, or not for a long time.
		h.After(w.upTo(20*time.Second), h.startFenced)
	case k < 7 && !s.Services:
		d.Step(fencing.Weight{Weight: uint32(w.rng.IntN(4))})
	case k == 7 && !s.Disk:
		d.Step(fencing.QuorumDisk{Master: cluster.NodeID(w.rng.IntN(len(w.hosts) + 1))})
	case k < 8:
		return // The weight comes from rgmanager, and the master from qdiskd.
	case k == 8 && w.chance(50):
		w.note("fenced of %s is stopped", h.name)
		w.fences.toldToLeave[d.Self()] = true
		d.Terminate()
	case k == 8:
		// fence_tool leave, and join again some time later.
		w.note("%s leaves the domain", h.name)
		w.fences.toldToLeave[d.Self()] = true
		d.Step(fencing.Leave{})
		d.After(w.upTo(15*time.Second), func() {
			w.note("%s joins the domain again", h.name)
			d.Step(fencing.Join{})
		})
	default:
		s.ackVictim()
	}
}

// ackVictim lets a person acknowledge that a victim is off, where fenced asks for that. Most check first.
func (s *story) ackVictim() {
	w := s.w
	for _, h := range w.hosts {
		if !h.fenced.running() || !h.fenced.override {
			continue
		}
		for _, id := range h.fenced.Core().Info().Victims {
			x := w.host(id)
			if x.poweredOn && w.rng.IntN(8) > 0 {
				continue // Seven in eight people check, and see that the victim still runs.
			}
			w.note("an administrator at %s vouches for %s (it runs: %v)", h.name, x.name, x.poweredOn)
			w.count("overrides")
			if x.poweredOn {
				x.wronglyAckedBoot = x.bootCount
			}
			w.markIdle(x)
			h.fenced.Ack(strings.ToLower(x.name))
			return
		}
	}
}

// fenceNode is fence_node on one node, of any other: the agents run, and fenced is
// told.
func (s *story) fenceNode(h *host) {
	w, victim := s.w, s.w.anyHost()
	if !h.fenced.running() || victim == h {
		return
	}
	w.note("fence_node %s on %s", victim.name, h.name)
	var ring uint64 // The ID of the membership that fenced has for the victim now. The report below names it.
	for _, n := range h.fenced.Core().Nodes() {
		if n.ID == victim.id {
			ring = n.Ring
		}
	}
	run, actions, err := method.Fence(w.now(), w.cfg.Conf, victim.name, method.Options{Local: h.name})
	if err != nil {
		panic(err)
	}
	run.Go(w.now, actions, h.program(nil), func(done method.Done) {
		w.note("fence_node %s: off %v, as of ring %d", victim.name, done.Result.OK, ring)
		reportable := done.Result.OK && ring != 0
		if d := h.fenced; d != nil && reportable {
			// a person may take a while
			d.After(w.upTo(5*time.Second), func() { d.Step(fencing.ExternalFence{Node: victim.id, Ring: ring}) })
		}
	})
}

// repair ends the faults of the network, z/VM and the disk. Nodes that are off or stuck are left to the cluster, and
// to an operator who visits each node every 10 s from then on.
func (s *story) repair() {
	w, hv := s.w, s.w.fences.hv
	w.faultsOver = true
	w.note("all faults are repaired")
	w.sim.Heal()
	hv.Do(zvmsim.RemoveFault{})
	if w.rng.IntN(10) == 0 {
		// z/VM takes longer, and fencing has to be patient.
		for _, m := range hv.Members {
			hv.Do(zvmsim.SetMember{Member: m, State: zvmsim.MemberNoService})
		}
		w.sim.After(w.upTo(4*time.Minute), func() {
			w.note("SMAPI is up")
			clear(s.badRounds)
			w.fences.repair()
		})
	} else {
		w.fences.repair()
	}
	if w.disk != nil {
		w.disk.Repair()
	}
	var round func()
	round = func() {
		for _, h := range w.hosts {
			s.operate(h)
		}
		w.sim.After(10*time.Second, round)
	}
	w.sim.After(10*time.Second, round)
}

// operatorWaitRounds is how many rounds of 10 s the operator gives the cluster to deal with a
// node by itself: pauses of half a minute between attempts, agents that hang for a
// minute, and guests that take 40 s to log off while the agent waits for 20.
const operatorWaitRounds = 30

// operate is one visit of the operator to a node. The operator starts a guest that is off, and forces one off that has
// not worked for operatorWaitRounds visits. It is a violation if another node is still trying to fence it then.
func (s *story) operate(h *host) {
	w := s.w
	s.start(h)
	inDomain := h.fenced.running() && !h.fenced.Core().Stale()
	works := h.hasEngine() && inDomain
	if w.fences.hv.State(h.guest) != zvmsim.On || works {
		s.badRounds[h.id] = 0
		return
	}
	s.badRounds[h.id]++
	if s.badRounds[h.id] < operatorWaitRounds {
		return
	}
	s.badRounds[h.id] = 0
	for _, o := range w.hosts {
		if !o.fenced.running() {
			continue
		}
		in := o.fenced.Core().Info()
		stillFencing := in.Established && in.Wait == api.PhaseFencing
		if stillFencing && o.fenced.reported[h.id].State == api.NodeVictim {
			w.violation("fenced by itself", "%s has not fenced %s, although nothing has been wrong for five minutes",
				o.name, h.name)
		}
	}
	w.note("the operator forces %s off", h.name)
	w.fences.hv.Do(zvmsim.LogOff{Guest: h.guest})
}
