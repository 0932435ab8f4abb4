// This file has the simulated operator. After the repair, which ends the faults of a round, the round calls attend
// again and again until the cluster is healthy. The operator does only what the documentation asks of a person: boot
// the nodes that stay off, take back commands, and clean up services whose stop was made to fail.
//
// Three times set its pace. again is the pause before commands are repeated. It revives missing nodes after patience,
// or already after rest if the cluster has nothing left to do. lab.slack is a factor that stretches time limits.

package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// An operator does after the repair what the manual asks of a person, and no more.
type operator struct {
	*round
	// helped is when nodes were last revived, tried when commands were last typed.
	helped, tried time.Time
	// scene is a text with the states of all nodes, and changed is when that last differed from the one before.
	scene   string
	changed time.Time
	// unwell is when the database was first seen to need a person, or zero.
	unwell time.Time
	// advised counts how often an operation was resumed or canceled.
	advised int
}

// attend does what is due, and says what is not yet well. The errors of single commands are logged, and otherwise
// ignored: what they leave undone keeps the cluster unwell, so a later call tries again or the round fails.
func (o *operator) attend() error {
	idle := o.busy.Load() == 0 // No command is running in the background.
	if idle {
		// The round has taken these nodes out on purpose, so they do not come back by themselves.
		for _, n := range o.away {
			o.revive(n)
		}
		o.away = nil
	}
	if err := o.reviveIfDue(idle); err != nil {
		return err
	}
	if err := o.endApplicationFaults(); err != nil {
		return err
	}
	if !idle {
		return errors.New("a command does not end")
	}
	if time.Since(o.tried) > again {
		o.cleanUp()
		// Each command that takes something back is typed until it succeeds.
		o.undo = slices.DeleteFunc(o.undo, func(line string) bool { return o.on(o.console(), line) == nil })
		o.activateAgain()
		o.repairDatabase()
		o.proveSuspects()
		o.tried = time.Now()
	}
	if err := o.endOperations(); err != nil {
		return err
	}
	if err := o.undoEdits(); err != nil {
		return err
	}
	if len(o.undo) > 0 {
		return fmt.Errorf("%q fails", o.undo[0])
	}
	// If the round has disturbed the network (mustHeal), corosync notices a lost token only after its timeout, and a
	// fencing may follow.
	if o.mustHeal && time.Since(o.repaired) < o.ringLimit() {
		return errors.New("the token may still time out")
	}
	if time.Since(o.repaired) < o.orderDelay() {
		return errors.New("z/VM may still execute an order")
	}
	return o.well()
}

// reviveIfDue helps the nodes that have not come back by themselves, once the operator's patience is over or further
// waiting is useless. idle says that no command is running. It is an error if a fenced node stays off although the
// cluster should have switched it on again.
func (o *operator) reviveIfDue(idle bool) error {
	// A fault with the trait outlives makes z/VM execute its orders late, even after the repair.
	if o.has(outlives) && time.Since(o.repaired) < logonLimit {
		return nil // The cluster may still be holding a logon back, until z/VM has executed its late orders.
	}
	due := time.Since(o.helped) > patience*o.lab.slack
	if !due && idle {
		due = o.pollForRest()
	}
	if !due {
		return nil
	}
	o.helped = time.Now()
	for _, n := range o.shape.nodes() {
		if o.lab.is(n, "off") && o.mustReturn(n, o.power()) {
			return final{fmt.Errorf("%s was fenced, and stays off", n)}
		}
		if o.revive(n) {
			o.notes = append(o.notes, "the operator revives "+n)
		}
	}
	return nil
}

// pollForRest looks at the lab, and records in o.scene and o.changed what it sees. It returns true if further waiting
// is useless, so that the operator may revive the absent nodes early. That is so if all of these hold:
//   - A node is absent, and nothing has changed for the time rest.
//   - All running nodes have noticed which nodes are absent.
//   - Either no node has quorum, or no node is left to fence and all services answer.
func (o *operator) pollForRest() bool {
	var scene, quorateNode string
	var running []status
	var absent []string
	for _, n := range o.shape.nodes() {
		state, leader := o.lab.state(n)
		s, err := o.lab.status(n)
		scene += fmt.Sprintln(state, leader, s, err)
		if err != nil {
			absent = append(absent, n)
			continue
		}
		running = append(running, s)
		if s.Quorate {
			quorateNode = n
		}
	}
	if scene != o.scene {
		o.scene, o.changed = scene, time.Now()
	}
	unaware := func(s status) bool { return slices.ContainsFunc(absent, func(n string) bool { return !s.misses(n) }) }
	if absent == nil || time.Since(o.changed) < rest {
		return false
	}
	if slices.ContainsFunc(running, unaware) {
		return false
	}
	o.changed = time.Now() // What follows starts a process, so it is repeated only after another rest.
	if quorateNode == "" {
		return true
	}
	owners := o.lab.clients()
	text, _ := o.lab.ask(quorateNode, toolLimit, "fence_tool ls") // Without an answer, the text does not match.
	return noVictims.MatchString(text) &&
		!slices.ContainsFunc(o.conf.services(), func(s string) bool { return owners[s] == "" })
}

// revive helps a node that has not come back, and says whether it had to.
func (o *operator) revive(node string) bool {
	switch state, _ := o.lab.state(node); state {
	case "off":
		o.zvm("guest", guest(node), "off") // z/VM may still take it for logged on, and would refuse the logon.
		o.zvm("logon", guest(node))
	case "frozen":
		o.lab.do("reset", node)
		o.doom(node) // This allows the node to lose its power, which the lab's watcher forgets at each boot.
	case "on":
		units := "corosync haobox-fenced haobox-rgmanager"
		if o.shape.qdisk {
			units += " haobox-qdiskd"
		}
		// The command fails if no unit is active, so only its output counts.
		states, _ := o.lab.ask(node, toolLimit, "systemctl is-active "+units)
		if !strings.Contains(states, "inactive") && !strings.Contains(states, "failed") {
			return false
		}
		if o.lab.isStarting(node) {
			return false
		}
		o.on(node, "systemctl start --no-block haobox-cluster.target")
	default:
		return false
	}
	return true
}

// cleanUp frees a service whose stop was made to fail, as haobox status says: stop what is left by hand, disable it,
// enable it. Any other failed service stays so, and fails the round.
func (o *operator) cleanUp() {
	s, _ := o.lab.status(o.console()) // Without an answer there are no services, and attend tries again.
	for _, g := range s.Services {
		name := strings.TrimPrefix(g.Name, "service:")
		if g.StateName != "failed" || !o.mayFail[name] {
			continue
		}
		line := "/lab/svc/" + name + " stop"
		for _, address := range o.conf.addresses()[name] {
			line += "; ip address del " + address + "/24 dev eth0"
		}
		if name == "s1" { // It is the only service with a file system.
			line += "; umount /srv/data"
		}
		for _, n := range o.shape.nodes() {
			o.on(n, line)
		}
		// It may disable the service and still end with a warning, as when the last owner's rgmanager is away.
		_ = o.on(o.console(), "clusvcadm -d "+name)
		o.undo = append(o.undo, "clusvcadm -e "+name+" -F")
	}
}

// activateAgain repeats a change of the configuration that did not reach all nodes, once they are all there.
func (o *operator) activateAgain() {
	if _, done := o.activated.Load(o.conf.number("config_version")); done {
		return
	}
	for _, n := range o.shape.nodes() {
		if state, _ := o.lab.state(n); state != "on" {
			return
		}
	}
	o.configure(o.conf)
}
