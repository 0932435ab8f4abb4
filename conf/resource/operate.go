// This file starts, stops and checks the tree of a service. A "walk" is one such operation: it visits the resources in
// order, and has the caller run their agents.
//
// The rule of a resource type can give each child type a start level and a stop level, which decide the order.
// Children without a level are "loose": they start last, in the order of the file, and stop first. An independent
// subtree is restarted by itself after a failure, and a non-critical one may stay stopped. [quirk] marks odd behaviour
// that is copied from rgmanager 3.2 on purpose.
//
// A Node is one occurrence of a resource in the tree, and not a machine. A reload or a failed check leaves marks on
// nodes, which a later walk acts on: NeedStop for CondStop, NeedStart for CondStart, Reconfig if the action reconfig
// replaces that start, and Quiesce if the stop is to leave the subtree Disabled, so that the service runs without it.
//
// A "handover" moves the primary of a replicated database. It is the stop or start of the service whose <promote>
// resource demotes or promotes that database. The walk is the same then, but handover.go runs some agents earlier.

package resource

import (
	"cmp"
	"iter"
	"slices"
	"strings"
	"time"
)

// Op is an operation on a tree.
type Op uint8

const (
	// Start starts a resource and what is below it.
	Start Op = iota
	// Stop stops what is below, then the resource.
	Stop
	// Status checks a resource and what is below it, as far as a check is due.
	Status
	// StatusInquiry checks the resource alone, at depth 0.
	StatusInquiry
	// CondStart starts what has NeedStart.
	CondStart
	// CondStop stops what has NeedStop.
	CondStop
	// Convalesce starts the non-critical subtrees that were left stopped.
	Convalesce
	// Migrate moves a top level resource to another node.
	Migrate
	// Validate runs validate-all of a resource and of what is below it, in the order of
	// a start. It changes nothing, and its Result is always success: a caller that
	// needs the exit statuses collects them in Shell.Run.
	Validate
)

// Result is a set of bits; 0 is success.
type Result uint8

const (
	// Failure concerns the whole resource group.
	Failure Result = 1 << iota
	// Recoverable means that an independent subtree failed; CondStop and CondStart repair it.
	Recoverable
	// Partial means that a non-critical subtree is left stopped.
	Partial
)

// ExitNotInstalled is the exit status of an agent whose program is missing. As in rgmanager 3.2, a start with this
// status does not mark the resource as Failed, and the stop of a Stopped resource succeeds with it.
const ExitNotInstalled = 5

// Call is one run of an agent.
type Call struct {
	Node *Node
	// Action is the word for the agent: "start", "stop", "status", "reconfig",
	// "recover", "migrate".
	Action string
	// Depth is the check level.
	Depth int
	// Timeout is the hint of the action table; Enforced says to end the agent
	// when it is over. 0 means no limit.
	Timeout  time.Duration
	Enforced bool
	// Target is the node to migrate to.
	Target string
	// Instance is set if the resource belongs to a clone.
	Instance *Instance
	// Probe says that a status check only asks whether the resource runs here.
	Probe bool
}

// Shell gives an operation access to its surroundings.
type Shell struct {
	// Run runs an agent and returns its exit status; anything but 0 is a
	// failure. A signal or a timeout is 1.
	Run func(Call) int
	// Now is the time that status intervals and counters are measured with.
	Now func() time.Time
	// Note gets the lines that are logged or printed between the calls, with
	// Warning for those that an operator must see. It may be nil.
	Note func(kind Kind, text string)
	// NoStatus holds back new checks (status_child_max is reached): the last
	// result counts. It may be nil.
	NoStatus func() bool
	// Target is the node to migrate to.
	Target string
	// Database is the ID of the replicated service that this service promotes, or "". If it is set, a start or stop
	// through BeginNode is a handover: a start checks the addresses during the promotion, and a stop demotes the
	// database before it removes the addresses.
	Database string
	// LeaveOut lets a start go on without the independent subtrees that fail; see Node.Lack.
	LeaveOut bool
	// StopStrays lets a start first stop the units of a service that mounts a file system.
	StopStrays bool
	// Tolerance is how long a Transient fault may last before it is a failure.
	Tolerance time.Duration
	// Stranded says that no other node could do better with a resource, so its Transient fault uses up no tolerance.
	// It may be nil.
	Stranded func(n *Node) bool
	// MayRepair says whether a failed check may run the agent's action recover. afterOutage is true if an outage has
	// left the damage behind. nil means RepairNow.
	MayRepair func(n *Node, afterOutage bool) RepairPermit
}

// Operate applies op to every occurrence of target in the tree, and to what is
// below it; target nil means everything. It returns when all agents have run.
func (s *Set) Operate(op Op, target *Resource, sh Shell) Result {
	w := walk{sh: sh, target: target}
	if op == Migrate {
		return w.migrate(s.Tree)
	}
	return w.list(s.Tree, op)
}

// OperateNode is Operate for one resource group: it does not look for other
// occurrences of its resource.
func OperateNode(op Op, n *Node, sh Shell) Result {
	w := walk{sh: sh, target: n.Resource}
	return w.group(n, op)
}

// group applies op to the resource group, that is the service or virtual machine, whose top is n.
func (w *walk) group(n *Node, op Op) Result {
	if op == Migrate {
		return w.migrate([]*Node{n})
	}
	if op == Start && w.sh.StopStrays {
		if res := w.stopStrays(n); res != 0 {
			return res
		}
	}
	return w.node(n, op)
}

// recentStop is how long a resource is taken to stay stopped. Our choice: a restart in place must not stop it twice.
const recentStop = 2 * time.Second

// stopStrays stops the systemd units of a service before the service mounts its file systems. A unit that somebody has
// started outside the cluster uses the files on the node's own disk. It would go on serving those, and might write
// them over the files on the shared disk.
func (w *walk) stopStrays(top *Node) Result {
	var units []*Node
	mounts := false
	top.All(func(n *Node) {
		switch {
		case n.Traits().FileSystem:
			mounts = true
		case n.Resource.Rule.Type == "systemd":
			// Others counts the other occurrences of the unit that the cluster has started here. Those are not strays.
			if n.Others() == 0 && w.now().Sub(n.stoppedAt) > recentStop {
				units = append(units, n)
			}
		}
	})
	if !mounts {
		return 0
	}
	for _, n := range slices.Backward(units) {
		if exit := w.run(n, "stop", 0); exit != 0 {
			return Failure
		}
	}
	return 0
}

// Step is an agent call that waits for its exit status.
type Step struct {
	Call
	// Exit is to be set before the next step is asked for.
	Exit int
	// Fault may be set with it, after a status check or a repair that has failed.
	Fault FaultClass
}

// Operation is an operation whose caller runs the agents. Unlike Operate, it starts
// and stops independent resources side by side:
//
//	o := resource.BeginNode(resource.Start, rg, shell)
//	defer o.Close()
//	for steps, ok := o.Next(); ok; steps, ok = o.Next() {
//		// Run all steps, in any order or at once, and set Exit in each.
//	}
//	result := o.Result()
type Operation struct {
	next   func() ([]Step, bool)
	stop   func()
	result Result
	// recovery and findings are those of the walk at its end.
	recovery Recovery
	findings Findings
}

// BeginNode begins an operation on one resource group. Shell.Run is not used.
func BeginNode(op Op, n *Node, sh Shell) *Operation {
	o := &Operation{}
	o.next, o.stop = iter.Pull(func(yield func([]Step) bool) {
		// The walk runs as a coroutine, and pauses in yield until the caller has run the agents. After Close, it runs
		// to its end without pausing, and each remaining call keeps the exit status 1.
		w, closed := walk{sh: sh, target: n.Resource}, false
		yieldToCaller := func(calls []Call) []Step {
			steps := make([]Step, len(calls))
			for i, c := range calls {
				steps[i] = Step{Call: c, Exit: 1}
			}
			if !closed {
				closed = !yield(steps)
			}
			return steps
		}
		w.runAll = w.withHandover(op, n, yieldToCaller)
		w.sh.Run = func(c Call) int { return w.runAll([]Call{c})[0].Exit }
		o.result = w.group(n, op)
		o.recovery, o.findings = w.recovery, w.findings
	})
	return o
}

// Next returns the next agent calls, at least one, or false at the end.
func (o *Operation) Next() ([]Step, bool) { return o.next() }

// Result is valid after Next returned false.
func (o *Operation) Result() Result { return o.result }

// Recovery returns Node.Recovery of the subtree that has made a status check fail, or "".
func (o *Operation) Recovery() string { return string(o.recovery) }

// Findings returns what a status check has found besides its result.
func (o *Operation) Findings() Findings { return o.findings }

// Close ends an operation early: the remaining calls count as failed.
func (o *Operation) Close() { o.stop() }

// walk is one operation on its way through the tree.
type walk struct {
	sh     Shell
	target *Resource
	inside int // above 0 while the walk is at or below an occurrence of target
	// runAll runs agents side by side; nil if the caller cannot.
	runAll func([]Call) []Step
	// batchExits holds the exit statuses of siblings that runBatch has just started or stopped side by side. sameType
	// then visits these siblings one by one with the same action, so that each records its result, and sets the map
	// to nil again. leaveOut deletes a node's entry before it runs another action on that node.
	batchExits map[*Node]int
	// recovery is set once a subtree has passed its failure to the service, past the subtrees around it.
	recovery Recovery
	// visited has the nodes that a status check has come by, and findings what it has found there.
	visited  []*Node
	findings Findings
	// afterOutage says that a visited node was in an outage, which has kept the nodes after it from being checked.
	afterOutage bool
	// resumed says that this status check has started a visited node again, which somebody had stopped on purpose.
	resumed bool
}

func (w *walk) note(kind Kind, text string) {
	if w.sh.Note != nil {
		w.sh.Note(kind, text)
	}
}

// list applies op to siblings: forward, for Stop backward.
func (w *walk) list(nodes []*Node, op Op) Result {
	if op == Stop {
		return w.each(nodes, op, inReverse, pastFailures)
	}
	return w.each(nodes, op, inFileOrder, untilFailure)
}

// These are the choices that the methods of walk take as arguments.
type (
	direction     uint8 // in which order siblings are visited
	extent        uint8 // whether a Failure keeps the remaining siblings from being visited
	restartCount  uint8 // what a start does to the restart counter of an independent subtree
	failureSource uint8 // whose check has failed
)

const (
	inFileOrder, inReverse      direction     = 0, 1
	pastFailures, untilFailure  extent        = 0, 1
	keepRestarts, clearRestarts restartCount  = 0, 1
	failureBelow, ownFailure    failureSource = 0, 1
)

// each applies op to the nodes, one after the other.
func (w *walk) each(nodes []*Node, op Op, order direction, howFar extent) Result {
	var res Result
	for i := range nodes {
		n := nodes[i]
		if order == inReverse {
			n = nodes[len(nodes)-1-i]
		}
		res |= w.node(n, op)
		if howFar == untilFailure && res&Failure != 0 {
			break
		}
	}
	return res
}

// children applies op below n, in the order of its rule.
func (w *walk) children(n *Node, op Op) Result {
	if len(n.Children) == 0 {
		return 0
	}
	rule := n.Resource.Rule
	if len(rule.Children) == 0 {
		return w.list(n.Children, op)
	}
	var loose []*Node
	for _, c := range n.Children {
		d := rule.Child(c.Resource.Rule.Type)
		if d == nil || !d.hasLevel() {
			loose = append(loose, c)
		}
	}
	if n.keepsStartOrder(op) {
		res := w.levels(n, op)
		if res&Failure != 0 {
			return res
		}
		return res | w.each(loose, op, inFileOrder, untilFailure)
	}
	// Stop takes the loose children first and backward, and does not end at a failure
	// there. So do the conditional operations, even those that start. [quirk]
	res := w.each(loose, op, inReverse, pastFailures)
	return res | w.levels(n, op)
}

// keepsStartOrder reports whether op takes the children of n in the order of a start.
func (n *Node) keepsStartOrder(op Op) bool {
	switch op {
	case Start, Status, StatusInquiry, Validate:
		return true
	case CondStart:
		return n.inOrder
	}
	return false
}

// levels applies op to the children that have a level: ascending by the start
// level, for Stop by the stop level; within a level by type in the order of
// declaration. A type without the level in question is left out. [quirk]
func (w *walk) levels(n *Node, op Op) Result {
	rule := n.Resource.Rule
	type entry struct {
		level int
		typ   string
	}
	var order []entry
	for _, c := range rule.Children {
		l := c.Start
		if op == Stop {
			l = c.Stop
		}
		if l > 0 && !c.Forbid {
			order = append(order, entry{l, c.Type})
		}
	}
	slices.SortStableFunc(order, func(a, b entry) int { return cmp.Compare(a.level, b.level) })
	var res Result
	for i, e := range order {
		// For everything but Stop, a level that returned anything but success is the last one. res is 0 in the first
		// round, so order[i-1] exists.
		endsWithLevel := op != Stop && res != 0
		if endsWithLevel && e.level != order[i-1].level {
			break
		}
		same := make([]*Node, 0, len(n.Children))
		for _, c := range n.Children {
			if strings.EqualFold(c.Resource.Rule.Type, e.typ) {
				same = append(same, c)
			}
		}
		res |= w.sameType(same, op)
		if op != Stop && res&Failure != 0 {
			break
		}
	}
	return res
}

// node applies op to n and to what is below it, if n is at or below the target. Otherwise it only searches the
// children for the target. A case that does not return goes on with the children.
func (w *walk) node(n *Node, op Op) Result {
	targeted := w.inside > 0 || w.target == nil || n.Resource == w.target
	if !targeted {
		return w.children(n, op)
	}
	w.inside++
	defer func() { w.inside-- }()
	switch op {
	case Start:
		return w.start(n, Start, "start", clearRestarts)
	case Stop:
		return w.stop(n)
	case Status:
		return w.status(n)
	case StatusInquiry:
		return w.inquire(n)
	case Validate:
		w.run(n, "validate-all", 0)
	case CondStop:
		if n.NeedStop {
			w.note(KindNote, "Node "+n.ID()+" - CONDSTOP")
			return w.stop(n)
		}
	case CondStart:
		if n.State == Disabled {
			return 0
		}
		if n.NeedStart {
			w.note(KindNote, "Node "+n.ID()+" - CONDSTART")
			if n.Reconfig {
				return w.start(n, CondStart, "reconfig", keepRestarts)
			}
			return w.start(n, Start, "start", keepRestarts)
		}
	case Convalesce:
		if n.State == Disabled {
			w.note(KindNote, "Node "+n.ID()+" - Convalesce")
			n.All(func(x *Node) { x.State, x.NeedStart = Stopped, true })
			return w.start(n, Start, "start", clearRestarts)
		}
	}
	return w.children(n, op)
}

// start runs the action and, after success, op on the children. clearRestarts is for
// a start that somebody has asked for, and keepRestarts for a recovery or a reload.
func (w *walk) start(n *Node, op Op, action string, count restartCount) Result {
	if n.State == Disabled {
		return 0
	}
	if count == clearRestarts && n.Independent {
		n.restarts = nil
	}
	res := w.startAll(n, op, action)
	goesOnWithout := w.sh.LeaveOut && res&Failure != 0
	if goesOnWithout && n.mayBeLeftOut() {
		return w.leaveOut(n)
	}
	return res
}

// startAll is start without the exceptions for subtrees.
func (w *walk) startAll(n *Node, op Op, action string) Result {
	exit := w.run(n, action, 0)
	n.NeedStart, n.Reconfig, n.leftOut = false, false, false
	if exit != 0 {
		if exit != ExitNotInstalled {
			n.State = Failed
		}
		return Failure
	}
	n.setUser(inUse) // A shared resource counts its started occurrences.
	n.State = Started
	// The history of its checks begins again, and the first check is due after its interval.
	now := w.now()
	for i := range n.checkedAt {
		n.checkedAt[i] = now
	}
	n.failures = nil
	n.lastExit = 0
	n.outage = outage{}
	n.doubted, n.interrupted = false, false
	return w.children(n, op)
}

func (w *walk) now() time.Time {
	if w.sh.Now == nil {
		return time.Time{}
	}
	return w.sh.Now()
}

// run runs an agent if the table of the node has the action at that depth;
// without an entry it is a success. If the agent has just run in a batch, run
// returns that exit status, and does not run it a second time.
func (w *walk) run(n *Node, action string, depth int) int {
	a := findAction(n.Actions, action, depth)
	if a == nil {
		return 0
	}
	if exit, ran := w.batchExits[n]; ran {
		return exit
	}
	return w.sh.Run(w.call(n, a, action, depth))
}

func (w *walk) call(n *Node, a *Action, action string, depth int) Call {
	return Call{Node: n, Action: action, Depth: depth, Timeout: time.Duration(a.Timeout) * time.Second,
		Enforced: n.EnforceTimeouts, Target: w.sh.Target}
}

// stop stops what is below, then the node, whatever fails.
func (w *walk) stop(n *Node) Result {
	res := w.children(n, Stop)
	exit := w.run(n, "stop", 0)
	if exit == ExitNotInstalled && n.State == Stopped {
		exit = 0
	}
	n.NeedStop = false
	if exit == 0 {
		n.setUser(notInUse)
		n.State, n.stoppedAt = Stopped, w.now()
	}
	if exit != 0 || res&Failure != 0 {
		n.State = Failed
		// If the stop is part of the recovery of a non-critical subtree, its failure must not fail the service. The
		// subtree is disabled instead.
		recovering := n.NeedStart || n.Quiesce
		if n.NonCritical && recovering {
			w.note(KindWarning, "Failed to stop subtree "+n.ID()+" during non-critical recovery operation")
			n.Quiesce = true
			res = res&^Failure | Partial
		} else {
			res |= Failure
		}
	}
	if n.Quiesce {
		n.All(func(x *Node) { x.State, x.NeedStart, x.Quiesce = Disabled, false, false })
	}
	return res
}

// status checks the node, then what is below.
func (w *walk) status(n *Node) Result {
	if n.State == Disabled {
		return 0
	}
	if w.check(n) != 0 {
		return w.markFailed(n, ownFailure)
	}
	n.State, n.NeedStop = Started, false
	if n.interrupted {
		// Somebody has stopped the resource on purpose, for example to update it. That is no failure. The children
		// may need the resource, so they are not checked until it is back.
		w.findings.Interrupted = true
		return 0
	}
	res := w.children(n, Status)
	// An independent n can absorb a failure below it, unless a subtree has already chosen a recovery for the whole
	// service.
	if res&Failure != 0 && w.recovery == "" {
		res = res&^Failure | w.markFailed(n, failureBelow)
	}
	return res
}

// markFailed handles a failed check of n itself, or of a resource below n. There are three outcomes:
//
//   - Failure: the service has to be recovered. n is not independent, or it is critical and may not restart in place.
//   - Recoverable and Partial: n is non-critical and may not restart. It is marked to be stopped and left stopped.
//   - Recoverable: n is marked for a restart in place.
func (w *walk) markFailed(n *Node, source failureSource) Result {
	if !n.Independent {
		w.recovery = n.Recovery
		return Failure
	}
	now := w.now()
	hasCounter := n.MaxRestarts > 0 && n.RestartWindow > 0
	n.restarts = recent(n.restarts, now, n.RestartWindow)
	switch {
	case hasCounter && len(n.restarts) < n.MaxRestarts:
		n.restarts = append(n.restarts, now)
	case n.NonCritical: // Its restarts are used up, or it has none.
		if source == ownFailure { // After a failure below n, the counter stays. [quirk]
			n.restarts = nil
		}
		n.All(func(x *Node) { x.State, x.NeedStop, x.Quiesce, x.leftOut = Failed, true, true, false })
		return Recoverable | Partial
	case hasCounter, n.Recovery != "": // Its restarts are used up, or its own policy applies at the first failure.
		n.restarts = nil
		w.recovery = n.Recovery
		return Failure
	}
	// n has a restart left, or it is critical and has neither a counter nor a policy, and so restarts without limit.
	n.All(func(x *Node) { x.State, x.NeedStop, x.NeedStart = Failed, true, true })
	return Recoverable
}

// recent drops what is older than the window.
func recent(times []time.Time, now time.Time, window time.Duration) []time.Time {
	return slices.DeleteFunc(times, func(t time.Time) bool { return now.Sub(t) >= window })
}

// deepestDue returns the index of the deepest status check that is due, or -1.
func (n *Node) deepestDue(now time.Time) int {
	best := -1
	for i, a := range n.Actions {
		due := n.checkedAt[i].IsZero() || now.Sub(n.checkedAt[i]) >= time.Duration(a.Interval)*time.Second
		if !a.isRecurringCheck() || !due {
			continue
		}
		if best < 0 || a.Depth > n.Actions[best].Depth {
			best = i
		}
	}
	return best
}

func (n *Node) hasAction(name string) bool { return findAction(n.Actions, name, 0) != nil }

// inquire checks the target alone.
func (w *walk) inquire(n *Node) Result {
	if w.run(n, "status", 0) != 0 {
		return Failure
	}
	return 0
}

// migrate moves a top level resource; others are left alone.
func (w *walk) migrate(tree []*Node) Result {
	for _, n := range tree {
		if n.Resource != w.target {
			continue
		}
		exit := w.run(n, "migrate", 0)
		if exit != 0 {
			return Failure
		}
	}
	return 0
}

// Due returns how long to wait until a status check is due anywhere below n,
// and false if none ever is. Daemons sleep no longer than this.
func (n *Node) Due(now time.Time) (time.Duration, bool) {
	best, found := time.Duration(0), false
	n.All(func(x *Node) {
		for i, a := range x.Actions {
			if !a.isRecurringCheck() {
				continue
			}
			var d time.Duration
			if !x.checkedAt[i].IsZero() {
				d = max(x.checkedAt[i].Add(time.Duration(a.Interval)*time.Second).Sub(now), 0)
			}
			if !found || d < best {
				best, found = d, true
			}
		}
	})
	return best, found
}

// HasChildren reports whether n has children.
func (n *Node) HasChildren() bool { return len(n.Children) > 0 }

// KeepOnDelete reports whether deleting n from the configuration leaves the
// resource running: a childless one with a migrate action whose rule says so.
func (n *Node) KeepOnDelete() bool {
	return n.migratesAlone() && !n.Resource.Rule.DestroyOnDelete
}

// KeepOnAdd reports the same for a resource that is added.
func (n *Node) KeepOnAdd() bool {
	return n.migratesAlone() && !n.Resource.Rule.InitOnAdd
}

// migratesAlone reports whether n has the action migrate and no children, as a plain virtual machine does.
func (n *Node) migratesAlone() bool {
	return !n.HasChildren() && n.Resource.Rule.HasAction("migrate")
}

// Adopt counts what is found started below n, and n itself, as started here: a
// status check saw it, and another process started it.
func (n *Node) Adopt() {
	n.All(func(x *Node) {
		if x.State == Started {
			x.setUser(inUse)
		}
	})
}

// Release counts n and what is below it as stopped here: a status check saw that, and somebody else has stopped it.
func (n *Node) Release() {
	n.All(func(x *Node) {
		x.setUser(notInUse)
		x.State = Stopped
	})
}

// Recheck makes the shallowest status check of n due at once, because something
// was seen to change.
func (n *Node) Recheck() {
	best := -1
	for i, a := range n.Actions {
		if !a.isRecurringCheck() {
			continue
		}
		if best < 0 || a.Depth < n.Actions[best].Depth {
			best = i
		}
	}
	if best >= 0 {
		n.checkedAt[best] = time.Time{}
		n.changed = true
	}
}
