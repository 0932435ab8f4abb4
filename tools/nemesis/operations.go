package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/nodeapi"
	"github.com/haobox/haobox/internal/admin/nodeapi/longop"
)

// A round of operations calls two rows of the node API's table at once, from different nodes, and has a fault in the
// middle. Either call may be refused or fail. Afterwards, the advice of haobox status must lead to a good cluster.

// A recipe says how an operator calls an operation.
type recipe struct {
	// takes has the kinds of its arguments, which are $1 and $2 in the commands.
	takes  string
	traits trait
	// undo is typed after the repair until it succeeds. It may be empty.
	command, undo string
}

// operationActions has an action for each operation with a recipe. Its last argument is the node of the caller.
var operationActions = func() (all []*action) {
	for _, row := range nodeapi.Operations() {
		if how, found := recipes[row.Name]; found {
			all = append(all, &action{
				name: row.Name, takes: how.takes + string(aCaller), weight: 1, traits: how.traits | calls | hidden,
				inject: how.call,
			})
		}
	}
	return all
}()

// callerFile has the process ID of the command, on its node.
const callerFile = "/run/nemesis-caller"

// call starts the operation of a step in the background. Its undo is typed twice: after the repair, and once more when
// all operations have ended, because an operation may outlive its command and finish after the first undo.
func (how recipe) call(r *round, s step) {
	if s.is(fences) {
		r.doom(s.node())
	}
	r.edited = r.edited || s.is(edits)
	r.start(s.arg(aCaller), "echo $$ >"+callerFile+"; exec "+s.expand(how.command))
	if how.undo != "" {
		r.undo, r.undoAgain = append(r.undo, s.expand(how.undo)), append(r.undoAgain, s.expand(how.undo))
	}
}

// callFaults hit the processes of an operation. They are drawn only in a round of operations.
var callFaults = []*action{
	{"interrupt-caller", "N", 0, 0, func(r *round, s step) { r.on(s.node(), "pkill -INT -F "+callerFile) }},
	{"kill-caller", "N", 0, 0, func(r *round, s step) { r.on(s.node(), "pkill -KILL -F "+callerFile) }},
	{"kill-ricci", "N", 0, 0, kill},
	{"kill-ricci-worker", "N", 0, 0, kill},
}

// otherFaults are the other actions that happen in the middle of operations.
var otherFaults = []string{"logoff", "reset", "pause", "cable", "kill-fenced", "kill-rgmanager"}

// operationRound draws two operations and a fault. The fault hits the first caller more often than the other nodes.
func (p planner) operationRound(random *rand.Rand) plan {
	first, second := p.draw(p.operations, random), p.draw(p.operations, random)
	for second.arg(aCaller) == first.arg(aCaller) {
		second = p.draw(p.operations, random)
	}
	faults := slices.Clone(callFaults)
	for _, name := range otherFaults {
		faults = append(faults, find(name))
	}
	fault := p.draw(faults, random)
	if random.IntN(2) == 0 {
		fault.args[0] = first.arg(aCaller)
	}
	first.pause = time.Duration(random.IntN(3)) * 100 * time.Millisecond
	second.pause = 50 * time.Millisecond << random.IntN(8) // Operations take from 0.1 s to a minute.
	fault.pause = time.Duration(random.IntN(5)) * time.Second
	return plan{shape: p.shape, steps: []step{first, second, fault}}
}

var operationAdvice = regexp.MustCompile(`"(haobox (?:cluster operation (?:resume|cancel)|roll --(?:resume|abort)))"`)

// advice returns the commands that a page recommends for an operation that has not finished.
func (p page) advice() (commands []string) {
	for _, x := range p.Problems {
		for _, m := range operationAdvice.FindAllStringSubmatch(x.Remedy, -1) {
			commands = append(commands, m[1]+" --yes")
		}
	}
	return commands
}

// noneUnfinished judges the output of "haobox cluster operation list --json".
func noneUnfinished(text string) error {
	var list longop.Listing
	if json.Unmarshal([]byte(text), &list) != nil {
		return fmt.Errorf(`"haobox cluster operation list --json" printed %.100q`, text)
	}
	for _, o := range list.Operations {
		if o.Unfinished() {
			return errors.New(o.Describe())
		}
	}
	return nil
}

// endOperations follows the advice of haobox status, and returns an error while a node lists an unfinished operation.
// If status advises several commands, the checksum of the plan picks one, so that a replay picks the same. Each
// further call takes the next one. When all operations have ended, their undo commands become due again.
func (o *operator) endOperations() error {
	if !o.has(calls) {
		return nil
	}
	o.sleep(again) // What follows starts processes, so it is not repeated at every poll.
	for _, n := range o.shape.nodes() {
		text, err := o.lab.ask(n, toolLimit, "haobox cluster operation list --json")
		if err == nil {
			err = noneUnfinished(text)
		}
		if err == nil {
			continue
		}
		p, _ := o.page(n) // A node that does not answer gives no advice.
		if advice := p.advice(); advice != nil {
			o.start(n, advice[(o.checksum()+o.advised)%len(advice)])
			o.advised++
		}
		return fmt.Errorf("on %s: %w", n, err)
	}
	o.undo, o.undoAgain = append(o.undo, o.undoAgain...), nil
	return nil
}

// undoEdits activates the round's configuration again, once all nodes agree on the version that operations have made.
func (o *operator) undoEdits() error {
	if !o.edited {
		return nil
	}
	var versions []int
	for _, n := range o.shape.nodes() {
		s, err := o.lab.status(n)
		if err != nil {
			return fmt.Errorf("on %s: %w", n, err)
		}
		versions = append(versions, s.ConfigVersion)
	}
	if slices.Min(versions) != slices.Max(versions) {
		return fmt.Errorf("the nodes have the configurations %v", versions)
	}
	o.edited, o.version = false, max(o.version, versions[0])
	o.configure(o.conf)
	return nil
}
