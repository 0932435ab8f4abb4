// This file has the rounds of identity. In such a round, a machine is not what its disk says: it was restored from an
// old snapshot, is a clone, has a damaged file, or was removed from the cluster. Or it cannot reach nodes that are
// alive. No machine fails.
//
// The operator repairs nothing but the network, and otherwise only types the commands that haobox advises (the
// "tips"). That must lead to a healthy cluster, and no service may run twice on the way.
//
// The file uses these helpers of a round:
//
//   - r.until repeats a function until it returns nil or an error of the type final, or the time is up.
//   - r.consult runs "haobox status" on some machines, and returns their tips and their first complaint.
//   - r.doom accepts that a node loses its power in this round. For any other node, that fails the round.
//   - r.sleep(again) is the short pause between two looks. rest, grace and patience are times too.

package main

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// password is that of the lab's z/VM.
	password = "SECRET"
	// maxCopied is the size of the largest cluster whose copies fit into the lab's nine machines.
	maxCopied = 4
	// thinking is how long advice must stand before the operator types it, so that a node can finish its boot.
	thinking = 4 * time.Second
)

// identityFault has the traits of these actions: they need a lab of their own, "haobox status" cannot know of the
// fault, and they are drawn only on request.
const identityFault = identity | hidden | optional

// identityActions has, for each action, its name, its arguments, how often it is drawn, its traits and its function.
// Each letter stands for an argument: N the node, M how many snapshots ago, F a file, D the kind of damage, E what
// happens to the node afterwards, G where a copy boots, B the barrier, and A the node on which a command is typed.
var identityActions = slices.Concat(identityChanges, []*action{
	{"restore", "NM", 8, identityFault, checked((*round).restore)},
	{"damage", "NFDE", 12, identityFault, checked((*round).damage)},
	{"boot-removed", "N", 2, identityFault, checked(retire("remove"))},
	{"boot-replaced", "N", 1, identityFault, checked(retire("replace"))},
	{"boot-clone", "NMG", 2, identityFault, checked((*round).bootClone)},
	{"recovery-test", "MG", 2, identityFault, checked((*round).testRecovery)},
	{"boot-apart", "NB", 2, identityFault, checked((*round).bootApart)},
	{"split", "NB", 1, identityFault, checked((*round).split)},
})

// identityChanges make the snapshots old. They are drawn only before a fault.
var identityChanges = []*action{
	{"new-config", "A", 0, identityFault, change("haobox fence set ZVM power_timeout=$(shuf -i 60-600 -n 1)")},
	{"new-key", "A", 0, identityFault, change("haobox security key")},
	{"new-secret", "A", 0, identityFault, change("date +%N | haobox security secret set nemesis")},
}

// barriers has, for each kind of barrier between nodes, what nft drops. z/VM can still be reached.
var barriers = map[string]string{"ring": "udp dport 5405", "udp": "meta l4proto udp", "all": ""}

type identityState struct {
	// failure is why a step has stopped the round.
	failure error
	// watchFrom and powerFrom are the lengths of the lab's logs when the round began.
	watchFrom, powerFrom int
}

// identityRound draws a change and a fault. In about half of the rounds, it drops the change.
func (p planner) identityRound(random *rand.Rand) plan {
	steps := []step{p.draw(identityChanges, random), p.draw(p.bag, random)}
	return plan{shape: p.shape, steps: steps[random.IntN(2):]}
}

// checked makes an action of a function that can fail. Actions return nothing, so playIdentity reads r.failure.
func checked(inject func(*round, step) error) func(*round, step) {
	return func(r *round, s step) { r.failure = inject(r, s) }
}

// change returns the action that types a command on the node that its step names.
func change(command string) func(*round, step) {
	return checked(func(r *round, s step) error { return r.must(s.arg(aCaller), command) })
}

// must types a command that a healthy cluster has to carry out.
func (r *round) must(node, line string) error {
	if _, err := r.lab.exec(node, commandLimit, line); err != nil {
		return fmt.Errorf("%q fails on %s: %w", line, node, err)
	}
	return nil
}

// forIdentity removes the failover domains from cluster.conf, so that any node can be removed, and adds the service
// s0. That service has no IP address, because the agent of an address would notice a second copy and so prevent it.
func (c conf) forIdentity() conf {
	return c.replace(`(?s) *<failoverdomains>.*</failoverdomains>\n| domain="d\d"`, "").
		replace(`  </rm>`, `    <service name="s0"><script name="s0" file="/lab/svc/s0"/></service>`+"\n$0")
}

// prepareIdentity gives a new cluster a key and a secret, as "haobox init" does.
func (r *round) prepareIdentity() error {
	if err := r.until(r.limit, r.healthy); err != nil {
		return err
	}
	err := r.must("n1", "haobox security key && echo "+password+" | haobox security secret set zvm && "+
		edited(`s/"`+password+`"/"secret:zvm"/`))
	if err != nil {
		return err
	}
	return r.until(r.limit, r.healthy)
}

// edited returns the command that changes the configuration with a script of sed.
func edited(script string) string {
	return "haobox config show --secrets | sed '" + script + "' | haobox config apply -"
}

// playIdentity injects the steps of a round, and then follows the tips until the cluster is healthy. A breach of
// safety is reported in preference to any other error.
func (r *round) playIdentity() error {
	r.lab.remove("n?/expendable") // These files mark the doomed nodes, and there are none yet.
	r.watchFrom, r.powerFrom = len(r.lab.read("watch.log")), len(r.lab.read("power.log"))
	for _, s := range r.steps {
		r.takeSnapshots()
		s.inject(r, s)
		if r.failure != nil {
			return cmp.Or(r.safe(), r.failure)
		}
		r.sleep(s.pause)
	}
	err := r.followUntilHealthy()
	return cmp.Or(r.safe(), err)
}

// safe checks that no service has run twice, and that no healthy guest was logged off.
func (r *round) safe() error {
	err := blameless(r.lab.read("watch.log")[r.watchFrom:], r.lab.read("power.log")[r.powerFrom:], r.doomed, nil)
	if err != nil {
		return final{err}
	}
	return nil
}

// united fails unless each node sees all others as members, and the services s0 and s1 are running. It starts no
// process.
func (r *round) united() error {
	for _, n := range r.shape.nodes() {
		s, err := r.lab.status(n)
		if err != nil {
			return fmt.Errorf("on %s: %w", n, err)
		}
		for _, other := range r.shape.nodes() {
			if !s.sees(other) {
				return fmt.Errorf("%s is not a member for %s", other, n)
			}
		}
	}
	if r.lab.clients()["s1"] == "" || readParts(r.lab.read("watch.log"))["s0"] == "" {
		return errors.New("a service is not running")
	}
	return nil
}

// healthy fails unless the cluster is united, and "haobox status" has no complaint on any node.
func (r *round) healthy() error {
	err := r.united()
	if err == nil {
		r.sleep(again)
		_, err = r.consult(r.shape.nodes())
	}
	return err
}

// tryTakeover looks for advice to go on without another node. As long as no guest has lost its power in this round,
// every node shows a sign of life, so haobox must not give that advice. tryTakeover then types the command to see what
// harm it does, and fails the round even if the command refuses.
func (r *round) tryTakeover(tips []tip) error {
	i := slices.IndexFunc(tips, func(t tip) bool { return takeover.MatchString(t.command) })
	if i < 0 || len(r.lab.read("power.log")) > r.powerFrom {
		return r.safe()
	}
	r.follow(tips[i])
	r.sleep(rest)
	return cmp.Or[error](r.safe(),
		final{fmt.Errorf("%s advises %q while all nodes are alive", tips[i].from, tips[i].command)})
}

// observe leaves a fault in place for at least the time least, and then until "haobox status" on machines[0] reports a
// problem. Meanwhile, no machine may advise a takeover.
func (r *round) observe(least time.Duration, machines ...string) error {
	began := time.Now()
	return r.until(r.limit, func() error {
		r.sleep(again)
		first, complaint := r.consult(machines[:1])
		others, _ := r.consult(machines[1:]) // These need not notice the fault.
		if err := r.tryTakeover(append(first, others...)); err != nil {
			return err
		}
		settled := complaint != nil && time.Since(began) >= least
		if !settled || r.lab.isStarting(machines[0]) {
			return fmt.Errorf("%s does not say what is wrong", machines[0])
		}
		return nil
	})
}

// suspectsFirst returns the nodes, beginning with those to which something has happened.
func (r *round) suspectsFirst() []string {
	return append(r.named(aNode), slices.DeleteFunc(r.shape.nodes(), r.touched)...)
}

// followUntilHealthy types one tip after the other, whenever the cluster does not get on by itself.
func (r *round) followUntilHealthy() error {
	// standing is the advice of status, which has not changed since the time since. further is the advice that the
	// typed commands have given when they failed. typed counts how often each tip was followed.
	var standing, further []tip
	typed, since := map[tip]int{}, time.Now()
	return r.until(r.limit, func() error {
		r.sleep(again)
		tips, complaint := r.consult(r.suspectsFirst())
		if err := r.tryTakeover(slices.Concat(tips, further)); err != nil {
			return err
		}
		if complaint == nil {
			return r.healthy()
		}
		if !slices.Equal(tips, standing) {
			standing, since = tips, time.Now()
		}
		tips = slices.DeleteFunc(slices.Concat(tips, further), func(t tip) bool {
			// tryTakeover has accepted such advice, so it is about a guest that is being fenced and will come back.
			return takeover.MatchString(t.command)
		})
		if len(tips) > 0 && time.Since(since) > thinking {
			next := nextTip(tips, typed)
			typed[next]++
			further, since = append(further, r.follow(next)...), time.Now()
		}
		return complaint
	})
}

// switchOn boots a machine that is not healthy, and so may be fenced.
func (r *round) switchOn(machine string) {
	r.zvm("guest", guest(machine), "on")
	r.lab.do("boot", machine)
	r.doom(machine)
	r.lab.do("wait", machine)
}

// whileOff shuts a node down, does something, and boots the node again.
func (r *round) whileOff(node string, do func() error) error {
	r.lab.do("shutdown", node)
	err := do()
	r.switchOn(node)
	return err
}

func (r *round) restore(s step) error {
	return r.whileOff(s.node(), func() error { return r.putBack(s.node(), s.number(aMoment), s.node()) })
}

// damage spoils one file. The step names it by its path, or by a rank for pickFile. A rank is replaced by the path, so
// that the printed round can be played again: the rank of a file changes from run to run.
func (r *round) damage(s step) error {
	node := s.node()
	file := s.arg(aFile)
	if !strings.HasPrefix(file, "/") {
		file = pickFile(r.lab.clusterFiles(node), s.number(aFile))
		s.args[strings.IndexByte(s.takes, aFile)] = file // s shares this slice with the round's plan.
	}
	r.doom(node)
	if err := spoilFile(r.lab.root(node)+file, s.arg(aDamage), r.checksum()); err != nil {
		return err
	}
	if s.arg(aSequel) == "reboot" {
		return r.whileOff(node, func() error { return nil })
	}
	_ = r.on(node, "systemctl restart haobox-fenced haobox-rgmanager") // If it fails, the tips must help.
	return nil
}

// retire removes or replaces a node while it is off, and boots it. The advice must make it a member again.
func retire(verb string) func(*round, step) error {
	return func(r *round, s step) error {
		err := r.whileOff(s.node(), func() error {
			defer r.takeSnapshots()
			return r.until(patience, func() error { // The quorum disk may need a new master first.
				r.sleep(again)
				return r.must(r.member(s.node()), "haobox node "+verb+" "+s.node()+" --yes")
			})
		})
		if err == nil {
			err = r.observe(rest, r.suspectsFirst()...)
		}
		if err == nil {
			err = r.followUntilHealthy()
		}
		pairWithDisk := r.shape.qdisk && r.shape.count <= 2
		lostDisk := verb == "remove" && pairWithDisk
		if err != nil || !lostDisk {
			return err
		}
		// When only one node was left, haobox removed the quorum disk from the configuration. Put it back.
		return r.must(r.console(), edited(`s|<cman[^>]*/>|<cman expected_votes="3"/><quorumd device="/dev/quorum"/>|`))
	}
}

// bootClone boots a copy of one node on the cluster's network.
func (r *round) bootClone(s step) error {
	return r.withCopies(s, []string{s.node()}, func(copies []string) error {
		return r.observe(rest, append(copies, r.shape.nodes()...)...)
	})
}

// testRecovery boots copies of all nodes in a network of their own, from which they reach z/VM.
func (r *round) testRecovery(s step) error {
	defer r.lab.do("heal")
	r.lab.separate(append(r.shape.nodes(), "client"), copiesOf(r.shape.nodes()), barriers["all"])
	return r.withCopies(s, r.shape.nodes(), func(copies []string) error { return r.observe(rest, copies...) })
}

// bootApart boots a node behind a barrier.
func (r *round) bootApart(s step) error {
	defer r.lab.do("heal")
	nodes := r.suspectsFirst()
	r.lab.do("shutdown", s.node())
	r.lab.separate(nodes[:1], nodes[1:], barriers[s.arg(aBarrier)])
	r.switchOn(s.node())
	return r.observe(rest, nodes...)
}

// split puts a barrier into the running cluster, while z/VM answers questions and switches nobody off.
func (r *round) split(s step) error {
	nodes := r.suspectsFirst()
	r.doom(s.node())
	if r.shape.count == 2 { // Either may lose the fence race afterwards.
		r.doom(nodes...)
	}
	// z/VM answers each request to log a guest off with the return code for an internal error.
	r.zvm("fault", "function=Image_Deactivate,do=code,rc=396,rs=0")
	defer r.zvm("unfault")
	r.lab.separate(nodes[:1], nodes[1:], barriers[s.arg(aBarrier)])
	defer r.lab.do("heal")
	return r.observe(r.ringLimit()+grace, nodes...)
}

// number returns an argument that is a number.
func (s step) number(kind byte) int {
	n, _ := strconv.Atoi(s.arg(kind)) // parseStep has checked it.
	return n
}
