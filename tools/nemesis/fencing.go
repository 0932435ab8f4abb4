// This file has the rounds that test fencing. In such a round, a node fails but keeps its power, and z/VM switches it
// off late or not at all. Only then does it show whether the cluster waits for the fencing. Two random actions almost
// never make such a round, so the planner draws them on purpose.
//
// An "order" is a request to z/VM to log a guest off. "power" is z/VM's log, with lines such as "12:00:00.000 N1
// logoff". The planner draws actions from its "bag", and selects them by their traits:
//
//   - needsFencing: a node fails, but keeps its power.
//   - delaysFencing: z/VM switches a node off late, or not at all.
//   - outlives: z/VM executes the orders that it received during the fault, even after the repair.

package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
)

// fencingEvery says that every fourth round tests fencing, unless a round of the operator's commands is due.
const fencingEvery = 4

// The faults of such a round go on for a time between these two after corosync has formed a new ring. The longer one
// gives both sides of a fence race their turn.
const shortestFencing, longestFencing = 5 * time.Second, 20 * time.Second

// orderDelays are the times after which a slow z/VM executes an order. The first is from the HAO manual's figure 21.
// With the others, the agent gives its order up and repeats it.
var orderDelays = []string{"13s", "18s", "24s", "59s"}

// logonLimit is how long after the repair the cluster may hold a logon back: the first order takes up to a minute,
// the last one stays open for another, and the rest is for the logon.
const logonLimit = 2*time.Minute + 15*time.Second

// withTrait returns the actions of the bag that have a trait.
func (p planner) withTrait(t trait) []*action {
	return slices.DeleteFunc(slices.Clone(p.bag), func(a *action) bool { return !a.is(t) })
}

// fencingRound draws a fault of z/VM, and then the failure of a node. It returns false if the bag lacks either kind.
func (p planner) fencingRound(random *rand.Rand) (plan, bool) {
	obstacles, failures := p.withTrait(delaysFencing), p.withTrait(needsFencing)
	if len(obstacles) == 0 || len(failures) == 0 {
		return plan{}, false
	}
	obstacle, failure := p.draw(obstacles, random), p.draw(failures, random)
	obstacle.pause, failure.pause = shortPause(random), p.fencingPause(random)
	return plan{shape: p.shape, steps: []step{obstacle, failure}}, true
}

// fencingPause draws a time in which the cluster notices a failed node and tries to fence it.
func (p planner) fencingPause(random *rand.Rand) time.Duration {
	extra := time.Duration(random.Int64N(int64(longestFencing - shortestFencing)))
	return (ringTime(p.shape.token()) + shortestFencing + extra).Round(time.Second)
}

// onlyFailure returns the step at which a node fails, if all others are faults of z/VM.
func (p plan) onlyFailure() (step, bool) {
	others := slices.DeleteFunc(slices.Clone(p.steps), func(s step) bool { return s.is(delaysFencing) })
	if len(others) != 1 || !others[0].is(needsFencing) {
		return step{}, false
	}
	return others[0], true
}

// awaitEmergencyStop checks that a failed node which has lost quorum stops its services while the faults last. So must
// a node whose rgmanager no longer answers.
func (r *round) awaitEmergencyStop() error {
	failure, found := r.onlyFailure()
	if !found {
		return nil
	}
	node := failure.node()
	return r.until(r.limit, func() error {
		s, _ := r.lab.status(node) // No answer counts as no quorum.
		if s.Quorate || !r.lab.is(node, "on") {
			return nil
		}
		for part, holder := range readParts(r.lab.read("watch.log")) {
			if holder == node {
				return fmt.Errorf("%s has no quorum, and keeps %s", node, part)
			}
		}
		return nil
	})
}

// orderDelay returns how long z/VM takes to execute an order in this round, or 0.
func (p plan) orderDelay() (longest time.Duration) {
	for _, s := range p.steps {
		delay, _ := time.ParseDuration(s.arg(aDelay)) // Other steps have none.
		longest = max(longest, delay)
	}
	return longest
}

// nextBoot checks in z/VM's log that no delayed order has hit the next boot of a node. In this round, z/VM needs
// orderDelay to execute an order. So a logoff that follows a logon sooner than that was ordered before the logon, and
// was meant for the previous boot. Only nodes for which mustReturn holds are checked.
func (p plan) nextBoot(power string) error {
	const day = 24 * time.Hour // The log has only the time of day.
	logons := map[string]time.Time{}
	for line := range strings.Lines(power) {
		f := strings.Fields(strings.ToLower(line))
		if len(f) != 3 {
			continue
		}
		at, _ := time.Parse(time.TimeOnly, f[0]) // The simulated z/VM writes only valid times.
		node, event := f[1], f[2]
		logon, booted := logons[node]
		if event == "logon" {
			logons[node] = at
			continue
		}
		tooSoon := booted && (at.Sub(logon)+day)%day < p.orderDelay()
		if tooSoon && p.mustReturn(node, power) {
			return fmt.Errorf("an order for an earlier boot has logged %s off again", node)
		}
	}
	return nil
}

// mustReturn reports whether the cluster itself has to log a node on again. That is so if z/VM executes orders late,
// one node has failed, and no other node than this one was logged off.
func (p plan) mustReturn(node, power string) bool {
	_, found := p.onlyFailure()
	logoffs := logoffsOf(node, power)
	return found && p.has(outlives) && logoffs > 0 && logoffs == strings.Count(power, " logoff")
}

// awaitFlags waits until a pair has tested its flag guests, as it does after each boot and fencing. Until then it
// takes turns, so that rounds in quick succession would never try the flags. LAB_NO_FLAGS=1 is for the turns.
func (r *round) awaitFlags() {
	if r.shape.count != 2 || r.shape.qdisk || os.Getenv("LAB_NO_FLAGS") != "" {
		return
	}
	err := r.until(r.limit, func() error {
		out, _ := r.lab.ask(r.console(), commandLimit, "haobox status --json") // It fails for any problem.
		if !strings.Contains(out, `"race_way": "flags"`) {
			return errors.New("the flag guests are not in use")
		}
		return nil
	})
	if err != nil {
		r.notes = append(r.notes, err.Error())
	}
}

// oneWinner checks z/VM's log of a round: the failure of one node must not get all of them logged off.
func (p plan) oneWinner(power string) error {
	if _, found := p.onlyFailure(); !found {
		return nil
	}
	spared := func(node string) bool { return logoffsOf(node, power) == 0 }
	if slices.ContainsFunc(p.shape.nodes(), spared) {
		return nil
	}
	return errors.New("the fence race had no winner: all nodes were logged off")
}

// logoffsOf counts the logoffs of a node in z/VM's log.
func logoffsOf(node, power string) int { return strings.Count(power, guest(node)+" logoff") }

// doomForSplit allows a node that is cut off from the other nodes to lose its power in this round. It can still reach
// z/VM, so it may also win and fence the others: as one of a pair, or as the master of a quorum disk.
func (r *round) doomForSplit(node string) {
	r.doom(node)
	if r.shape.count == 2 || r.isDiskMaster(node) {
		r.doom(r.shape.nodes()...)
	}
}

// isDiskMaster reports whether the quorum disk names a node as its master. The node nN has the ID N.
func (r *round) isDiskMaster(node string) bool {
	return r.shape.qdisk && node != "" &&
		r.on(node, "haobox quorum disk show /dev/quorum | grep -q '^ *"+
			strings.TrimPrefix(node, "n")+" Master'") == nil
}

// isolate separates a node from the others. It still reaches z/VM, the disks and the clients.
func isolate(r *round, s step) {
	r.doomForSplit(s.node())
	r.lab.separate([]string{s.node()}, without(r.shape.nodes(), []string{s.node()}), barriers["all"])
	r.mustHeal = true
}
