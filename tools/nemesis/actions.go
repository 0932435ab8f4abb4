// This file has the actions, which are the faults and commands that a round can play, and their traits.
//
// A row of the tables has the name, the kinds of its arguments (N is a node, S a service; see plan.go), the weight,
// the traits, and the function that injects the action. The "repair" is the moment at which the round ends all its
// faults. To "doom" a node is to accept that it loses its power in this round; any other node that does so fails the
// round. The "ring" is corosync's membership, and the "watcher" is "labtool watch", which reports services that run
// twice. A "promise" is the statement of "haobox status" that the cluster would survive the loss of a certain node.
//
// The functions ignore most errors of the lab's commands: an earlier fault may have taken their node away, and the
// round is judged by what the clients and the watcher have seen.

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A trait of an action tells the planner and the judgement what to expect of it. In the comments below, "it" is the
// action, unless they say otherwise.
type trait int

const (
	// stalls: corosync's token stops circulating. The cluster notices the fault only after the token timeout.
	stalls trait = 1 << iota
	// late: the token keeps circulating, but the other nodes still notice the fault no sooner than with stalls.
	late
	// hidden: "haobox status" cannot know of the fault, or the action keeps making new faults. In such a round, the
	// planner adds no step that tests a promise of status (see oracle.go).
	hidden
	// lasts: it is about a service, and an operator has to take it back.
	lasts
	// spoils: the application of a service does not serve, and the cluster has to find that out.
	spoils
	// kills: the application's process ends, so the service is recovered even without a health check.
	kills
	// answers: the application still answers, so only a liveness check has the service recovered.
	answers
	// solitary: it needs a cluster that is well, so it is the only action of its round.
	solitary
	// everywhere: the application fails on every node, so neither a restart nor a move helps.
	everywhere
	// blocks: the action blocks the port of a service, so only a check from another machine can see the fault.
	blocks
	// harmless: no service may be restarted for it.
	harmless
	// gray: it is short or partial, see gray.go.
	gray
	// severs: while it lasts, the others may take the node for failed.
	severs
	// needsFencing: its node fails, but keeps its power. No service may leave it before it is fenced.
	needsFencing
	// delaysFencing: until the repair, z/VM switches a node off late, or not at all.
	delaysFencing
	// outlives: z/VM executes the orders that it has got during the fault, also after the repair.
	outlives
	// These three need a cluster with a quorum disk, with a database, or with at least three nodes.
	needsDisk
	needsDatabase
	needsThree
	// needsPerson: the manual has a step for a person after it, see repairDatabase.
	needsPerson
	// hidesData: the node comes back with other data than it had.
	hidesData
	// calls: it calls an operation of the node API, see operations.go.
	calls
	// edits: the operation may change cluster.conf.
	edits
	// fences: the operation may fence its node.
	fences
	// needsScripts: the operation cannot be called in a cluster with a database.
	needsScripts
	// identity: it belongs to the rounds of identity.go, which need a lab of their own.
	identity
	// needsSites: it belongs to the stories of a cluster with sites.
	needsSites
	// asks: the action itself asks "haobox status" for a promise, or judges one.
	asks
	// voids: the action is a second fault, so the last promise of "haobox status" no longer applies.
	voids
	// benign: it is a step of a story, but no fault.
	benign
	// fatal: its node is lost for good. As the only action of a round, it is judged by the promise about that node.
	fatal
	// optional: it is drawn only if an option names it.
	optional
)

// An action is a fault or an operator's command.
type action struct {
	name string
	// takes has a letter for the kind of each argument.
	takes string
	// weight says how often it is drawn, compared with the others.
	weight int
	traits trait
	inject func(r *round, s step)
}

func (a *action) is(t trait) bool { return a.traits&t != 0 }

func find(name string) *action {
	if i := slices.IndexFunc(actions, func(a *action) bool { return a.name == name }); i >= 0 {
		return actions[i]
	}
	return nil
}

var actions = slices.Concat(machineActions, daemonActions, operatorActions, serviceActions, configActions,
	applicationActions, ordinaryActions, databaseActions, dbaActions, storageActions, grayActions, operationActions,
	callFaults, identityActions, siteActions)

// groups has the words that stand for all actions with a trait. Operations are only in their own group.
var groups = map[string]trait{"gray": gray, "operations": calls, "identity": identity, "database": needsDatabase}

// expandGroups replaces those words in a list of actions.
func expandGroups(words []string) (names []string) {
	for _, word := range words {
		if groups[word] == 0 {
			names = append(names, word)
		}
		for _, a := range actions {
			// A word that is not a group has no trait, and so matches no action here.
			inGroup := a.is(groups[word]) && a.is(calls) == (groups[word] == calls)
			if !inGroup {
				continue
			}
			if a.name != "little-memory" || canLimitMemory() {
				names = append(names, a.name)
			}
		}
	}
	return names
}

// suits says whether an action can happen to a kind of cluster.
func (a *action) suits(cluster shape) bool {
	switch {
	case a.is(needsDisk) && !cluster.qdisk:
		return false
	case a.is(identity) && cluster.count > maxCopied:
		return false
	case a.is(needsThree) && cluster.count < 3:
		return false
	case a.is(needsSites) && !cluster.hasSites():
		return false
	}
	if !cluster.database {
		return !a.is(needsDatabase)
	}
	// The rest are for the script services of an ordinary cluster, and are left out with a database.
	return !a.is(gray|needsScripts|identity) &&
		!slices.Contains(slices.Concat(serviceActions, configActions, applicationActions, ordinaryActions), a)
}

// mayHitAnyNode reports whether an action may harm a node that it does not name, such as the loser of a fence race.
func (a *action) mayHitAnyNode(cluster shape) bool {
	splits := a.name == "link" || a.is(needsFencing)
	splitsPair := cluster.count == 2 && splits
	return splitsPair || a.is(severs|calls) || a.name == "no-dns" || a.name == "isolate"
}

var machineActions = []*action{
	{"logoff", "N", 3, stalls | fatal, func(r *round, s step) { r.logoff(s.node()) }},
	{"bounce", "N", 2, stalls, func(r *round, s step) {
		r.logoff(s.node())
		r.busy.Go(func() {
			if r.zvm("wait", guest(s.node()), "OFF") == nil {
				r.zvm("logon", guest(s.node()))
			}
		})
	}},
	{"panic", "N", 3, stalls | fatal | needsFencing, func(r *round, s step) {
		r.hang(s.node())
		r.panicked[s.node()] = true
		r.zvm("panic", guest(s.node()))
	}},
	// z/VM reports a kernel panic of a node that is in fact healthy.
	{"rumour", "N", 1, 0, func(r *round, s step) {
		if r.has(stalls) { // While the ring stands still, nothing refutes a false report.
			r.doom(s.node())
		}
		r.zvm("panic", guest(s.node()))
	}},
	{"hang", "N", 3, stalls | needsFencing, func(r *round, s step) {
		r.hang(s.node())
		if r.shape.count == 2 { // if it wakes up in time, it may win the fence race
			r.doom(r.shape.nodes()...)
		}
	}},
	{"pause", "N", 1, stalls | harmless, func(r *round, s step) {
		r.lab.do("freeze", s.node())
		r.sleep(700 * time.Millisecond)
		if !r.doomed[s.node()] {
			r.lab.do("thaw", s.node())
		}
	}},
	{"cable", "N", 2, stalls | needsFencing, func(r *round, s step) {
		r.doom(s.node())
		if r.shape.count == 2 {
			r.doom(r.shape.nodes()...)
		}
		r.cut("cut", s.node())
	}},
	{"isolate", "N", 2, stalls | hidden | needsFencing, isolate},
	{"link", "NP", 1, stalls | hidden, func(r *round, s step) { r.disturb("cut", s.node(), s.arg(aPeer)) }},
	{"lossy", "N", 1, stalls | hidden, func(r *round, s step) { r.disturb("loss", s.node(), "10") }},
	{"reset", "N", 1, stalls, func(r *round, s step) {
		r.doom(s.node())
		r.lab.do("reset", s.node())
		r.doom(s.node()) // a boot makes the watcher forget
	}},
	{"poweroff", "N", 1, 0, func(r *round, s step) {
		r.away = append(r.away, s.node())
		r.busy.Go(func() { r.lab.do("shutdown", s.node()) })
	}},
	{"reboot", "N", 1, late, func(r *round, s step) {
		r.lab.write(s.node()+"/expendable", "")
		r.on(s.node(), "systemctl reboot --no-block")
	}},
	{"fence", "NP", 1, stalls, func(r *round, s step) {
		r.doom(s.node())
		r.start(s.arg(aPeer), "fence_node "+s.node())
	}},
	{"smapi-away", "", 1, hidden | delaysFencing, func(r *round, _ step) { r.zvm("member", "ZVM1", "noservice") }},
	{"smapi-ignores", "", 1, hidden | harmless | delaysFencing, func(r *round, _ step) {
		r.zvm("fault", "function=Image_Deactivate,do=not-executed")
	}},
	{"smapi-slow", "", 1, harmless | delaysFencing, func(r *round, _ step) { r.lab.write("slow-logoff", "5") }},
	{"smapi-late", "Y", 4, hidden | delaysFencing | outlives, func(r *round, s step) {
		r.zvm("fault", "function=Image_Deactivate,do=stall-id,delay="+s.arg(aDelay))
	}},
	{"refused", "", 2, delaysFencing, func(r *round, _ step) {
		r.zvm("fault", "do=auth")
		// z/VM now refuses the password. fence_check shows that to the cluster, which otherwise would not log in for
		// half a minute. If the check does not get that far, r.unseen keeps the round from testing a promise.
		r.busy.Go(func() {
			out, _ := r.lab.exec(r.console(), commandLimit, "fence_check -f") // It is meant to fail.
			if !strings.Contains(out, "BAD_USER_PW") {
				r.unseen.Store(true)
			}
		})
		r.undo = append(r.undo, loginAgain)
	}},
}

// loginAgain is what an operator types when a password that was refused is right again.
const loginAgain = "fence_check -f -r"

var daemonActions = []*action{
	{"kill-corosync", "N", 1, stalls | needsFencing, func(r *round, s step) {
		r.doom(s.node())
		r.signal(s.node(), "KILL", "corosync")
	}},
	{"kill-fenced", "N", 1, 0, kill},
	{"kill-rgmanager", "N", 1, 0, kill},
	{"kill-agents", "N", 1, 0, kill},
	{"kill-qdiskd", "N", 1, needsDisk | late, kill},
	{"stall-fenced", "N", 1, hidden | harmless, stall},
	{"stall-rgmanager", "N", 1, hidden | harmless, stall},
	{"stall-qdiskd", "N", 1, needsDisk | stalls | hidden, stall},
	{"restart", "N", 1, 0, func(r *round, s step) {
		r.start(s.node(), "systemctl restart haobox-fenced haobox-rgmanager")
	}},
	{"restart-qdiskd", "N", 1, needsDisk, func(r *round, s step) {
		r.start(s.node(), "systemctl restart haobox-qdiskd")
	}},
	{"restart-corosync", "N", 1, 0, func(r *round, s step) { r.start(s.node(), "systemctl restart corosync") }},
	{"leave", "N", 1, 0, func(r *round, s step) {
		r.away = append(r.away, s.node())
		r.start(s.node(), "systemctl stop haobox-cluster.target")
	}},
}

// unit returns the systemd unit that an action is about: haobox-fenced for kill-fenced.
func (s step) unit() string { return "haobox" + s.name[strings.Index(s.name, "-"):] }

func kill(r *round, s step) { r.signal(s.node(), "KILL", s.unit()) }

func stall(r *round, s step) {
	r.signal(s.node(), "STOP", s.unit())
	r.stalled = append(r.stalled, s)
}

var operatorActions = []*action{
	{"standby", "N", 1, 0, typed("haobox node standby --wait 20s $1", "haobox node standby --off $1")},
	{"disarm", "", 1, harmless, typed("haobox cluster maintenance on --for 10m --reason nemesis",
		"haobox cluster maintenance off")},
	{"lock", "", 1, harmless, typed("clusvcadm -l", "clusvcadm -u")},
	{"move", "ST", 2, 0, typed("clusvcadm -r $1 -m $2", "")},
	{"disable", "S", 1, lasts, typed("clusvcadm -d $1", "clusvcadm -e $1 -F")},
	{"rerun", "S", 1, 0, typed("clusvcadm -R $1", "")},
	{"freeze", "S", 1, lasts | harmless, typed("clusvcadm -Z $1", "clusvcadm -U $1")},
	// The planner adds these, see oracle.go and advice.go. "lose" has no function, because the round calls
	// round.lose for it, which can return an error.
	{"lose", "RH", 0, 0, nil},
	{"advice", "", 0, needsScripts, (*round).followTakeoverAdvice},
}

// typed is an action of the operator: a command now, and maybe one that takes it back after the repair. $1 and $2 are
// its arguments.
func typed(command, undo string) func(*round, step) {
	return func(r *round, s step) {
		r.operator(s.expand(command))
		if undo != "" {
			r.undo = append(r.undo, s.expand(undo))
		}
	}
}

// expand puts the arguments of the step in the place of $1, $2 and so on.
func (s step) expand(command string) string {
	for i, arg := range s.args {
		command = strings.ReplaceAll(command, fmt.Sprint("$", i+1), arg)
	}
	return command
}

var serviceActions = []*action{
	{"crash", "S", 2, spoils | kills, func(r *round, s step) {
		r.on(r.lab.clients()[s.service()], "kill -9 $(cat /run/"+s.service()+".pid)")
	}},
	{"slow-start", "S", 1, 0, func(r *round, s step) { r.misbehave(s, ".start", "sleep 5", "") }},
	{"slow-stop", "S", 1, 0, func(r *round, s step) { r.misbehave(s, ".stop", "sleep 5", "") }},
	{"bad-start", "ST", 1, hidden, func(r *round, s step) {
		r.misbehave(s, ".start."+s.arg(aTarget), "exit 1", " -m "+s.arg(aTarget))
	}},
	{"bad-stop", "S", 3, hidden | lasts, failingStop(func(r *round, s step) {
		r.misbehave(s, ".stop."+r.owner(s), "exit 1", "")
	})},
	{"bad-unmount", "V", 2, hidden | lasts, failingStop(holdFileSystem)},
}

// failingStop makes an action of a fault after which the owner cannot stop the step's service.
func failingStop(inject func(*round, step)) func(*round, step) {
	return func(r *round, s step) {
		owner := r.owner(s)
		if owner == r.keep { // The option -k protects this node from all faults.
			return
		}
		// A node that cannot stop a service is fenced for hardrecovery. It reboots if it loses quorum or has to leave.
		mayHaveToLeave := r.has(stalls|late) || len(r.named(aNode)) > 0
		if s.service() == hardService || mayHaveToLeave {
			r.doom(owner)
		}
		r.mayFail[s.service()] = true
		inject(r, s)
	}
}

// unmountTime is a little longer than the agent fs tries to unmount a busy file system.
const unmountTime = 12 * time.Second

// holdFileSystem has systemd open a FIFO on the shared disk, and moves the service. force_unmount spares process 1.
func holdFileSystem(r *round, s step) {
	owner := r.owner(s)
	r.on(owner, "systemd-run --unit=holder --socket-property=ListenFIFO=/srv/data/holder true")
	r.mend = append(r.mend, func() { r.on(owner, "systemctl stop holder.socket") })
	r.operator("clusvcadm -r " + s.service())
	r.sleep(unmountTime)
}

// misbehave gives an order to the script of a service (tools/lab/server), and moves the service. when names the action
// and perhaps the node, as in ".start.n2". order is a shell command, and where has further options of the move.
func (r *round) misbehave(s step, when, order, where string) {
	r.lab.write("shared/ctl/"+s.service()+when, order)
	r.operator("clusvcadm -r " + s.service() + where)
}

// guest returns the name that z/VM has for a node.
func guest(node string) string { return strings.ToUpper(node) }

// doom accepts that these nodes lose their power in this round, and tells the watcher so. The watcher forgets that
// when a node boots, so an action that boots a node has to call doom again.
func (r *round) doom(nodes ...string) {
	for _, n := range nodes {
		r.doomed[n] = true
		r.lab.write(n+"/expendable", "")
	}
}

func (r *round) logoff(node string) {
	r.doom(node)
	// z/VM takes its time. Until then the cluster looks well, and must not be judged.
	if r.zvm("logoff", guest(node)) == nil {
		r.ownLogoffs++
		r.busy.Go(func() { r.zvm("wait", guest(node), "OFF") })
	}
}

// keepOff lets no fence agent log a node on until the repair.
func (r *round) keepOff(node string) {
	r.zvm("fault", "function=Image_Activate,target="+guest(node)+",do=not-executed")
}

func (r *round) hang(node string) {
	r.doom(node)
	r.lab.do("freeze", node)
}

// cut runs a command of the lab that disturbs the network, and has the repair heal that.
func (r *round) cut(command ...string) {
	r.lab.do(command...)
	r.mustHeal = true
}

// disturb makes the network lose some frames. Any node may be fenced for that, and none has to be. So it removes the
// mark "failed" that the lab has set, or the watcher would object if the node hands its services over.
func (r *round) disturb(command, node, arg string) {
	r.doom(r.shape.nodes()...)
	r.cut(command, node, arg)
	r.lab.remove(node + "/failed")
}

func (r *round) signal(node, signal, unit string) {
	r.on(node, "systemctl kill --kill-whom=main -s "+signal+" "+unit)
}
