// This file tests the promises of "haobox status", which says for each node, site or link whether the cluster would
// survive its loss. The nemesis uses that as a test oracle:
//  1. It asks status, which is also called the "judge" here.
//  2. It causes the loss.
//  3. It waits, without any repair, and fails the round if the cluster was said to survive and does not.
// A promise is "void" if a second fault comes before the outcome. It "binds" if it says "survives" and is not void.
//
// The "nemesis" is this program, which plays rounds of faults in a lab. r.until polls a condition until it returns nil
// or a final error, or the time is over. r.doom allows nodes to lose their power without failing the round. r.oracle
// says that promises are tested at all, and r.keep is a node that no fault may hit, or "".

package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/whatif"
)

const (
	// grace is the time for a node to learn what corosync or a check has found. It is multiplied by lab.slack.
	grace = 3 * time.Second
	// slowPoll is added to the pause of round.until, so that a costly condition is checked only once a second.
	slowPoll = again - pollInterval
	// recentWrite is the greatest age of the last acknowledged write of a database that counts as serving.
	recentWrite = 2 * time.Second
	// watchdogAllowance is the time from a new ring to a takeover by fence_qdisk, with the default timeouts.
	watchdogAllowance = 35 * time.Second
)

// oracleState is the part of a round that is about promises.
type oracleState struct {
	// injectedAt is the time of the last fault.
	injectedAt time.Time
	// unseen says that a fault is still hidden from the cluster, because the command that was to meet it has not got
	// that far. Status cannot know of that fault, so no promise is tested.
	unseen atomic.Bool
	// lost is the node that the action "lose" has crashed, and lostAfterwards the one of loseAfterwards.
	lost, lostAfterwards string
	// promises has one for each loss that status was asked about.
	promises []*promise
	// lie is set when haobox status has concealed an outage for too long.
	lie atomic.Pointer[final]
}

// page returns what "haobox status --json" prints on a node.
func (r *round) page(node string) (page, error) {
	text, err := r.lab.ask(node, toolLimit, "haobox status --json")
	if err != nil && text == "" { // With an output, the exit status only says that status has found problems.
		return page{}, fmt.Errorf("haobox status does not answer: %w", err)
	}
	exitsZero := err == nil
	p, err := readPage(text, r.oracle)
	p.text, p.exitsZero = text, exitsZero
	if errors.Is(err, errNoOracle) {
		return p, final{err}
	}
	return p, err
}

// ringTime is the time in which corosync makes a new ring: the token, and the consensus timeout, which is 2 s longer.
func ringTime(token int) time.Duration {
	return 2*time.Duration(token)*time.Millisecond + 2*time.Second
}

func (r *round) ringLimit() time.Duration { return ringTime(r.conf.number("token")) }

// noticeLimit is how long a silent node may go unnoticed.
func (r *round) noticeLimit() time.Duration { return r.ringLimit() + grace*r.lab.slack }

// knowable returns why "haobox status" on a node cannot know of all faults of the round yet, or nil. It records in
// missed which nodes that node has seen offline, because they may be back by the next call.
func (r *round) knowable(node string, missed map[string]bool) error {
	if r.busy.Load() > 0 {
		return errors.New("a command still runs")
	}
	s, _ := r.lab.status(node) // Without an answer, no node counts as missed in this call.
	for _, x := range r.steps {
		missed[x.node()] = missed[x.node()] || s.misses(x.node())
		// These two traits mark the faults that the other nodes notice only after the token timeout.
		unnoticed := x.is(stalls|late) && !missed[x.node()]
		if unnoticed && time.Since(r.injectedAt) < r.noticeLimit() {
			return fmt.Errorf("%s is not yet missed", x.node())
		}
	}
	return nil
}

// lose plays the action "lose": while the round's other faults last, it crashes one more node, and judges the outcome.
// It asks status, for as long as the pause of the step, for a node that the cluster can lose. If status names none,
// any member is crashed, to see whether status was too cautious.
func (r *round) lose(s step) error {
	console, missed := r.console(), map[string]bool{}
	// Nothing is lost unless status can know of all faults, since its answer would be unfair to judge. For example, a
	// command that waits for the repair would be a new fault afterwards.
	err := r.until(r.noticeLimit()+again, func() error { return r.knowable(console, missed) })
	if err != nil {
		return onlyFinal(err)
	}
	if r.unseen.Load() {
		return nil
	}
	rank, _ := strconv.Atoi(s.arg(aRank)) // All choices of a rank are numbers.
	p, err := r.awaitLosableNode(console, rank, s.pause)
	members := r.survey().members[console]
	if onlyFinal(err) != nil {
		return err
	}
	mayLoseAny := r.keep == "" && len(members) >= 2
	if err != nil && !mayLoseAny {
		return nil // Status has named no node, which is its right, and no other may be crashed.
	}
	r.lost = p.victim(rank, r.keep)
	if r.lost == "" { // Status has named no node, so mayLoseAny is true, and there are members.
		r.lost = members[rank%len(members)]
	}
	answer := r.ask([]string{console}, whatif.NodeLoss, r.lost)
	r.hold(answer, whatif.NodeLoss, []string{r.lost})
	answer.gradual = true // The other faults of the round may still restart a service on a survivor.
	r.takeOut(r.lost, s.arg(aCrash))
	return r.awaitOutcome()
}

// awaitLosableNode asks status on console until it names a node that can be lost, or limit is over. It returns the
// last page, also with an error.
func (r *round) awaitLosableNode(console string, rank int, limit time.Duration) (page, error) {
	var last page
	err := r.until(limit, func() (err error) {
		r.sleep(slowPoll)
		if last, err = r.page(console); err == nil && last.victim(rank, r.keep) == "" {
			return errors.New("no node can be lost")
		}
		return err
	})
	return last, err
}

// testedPromise reports whether the round has judged a loss that the cluster was said to survive.
func (r *round) testedPromise() bool {
	return slices.ContainsFunc(r.promises, func(p *promise) bool { return p.verdict == kept || p.verdict == broken })
}

// owesPromise reports whether the round has yet to test a promise. A story of sites chooses its own losses, and no
// machine fails in a round of identity.
func (r *round) owesPromise() bool {
	if r.identity || r.shape.hasSites() {
		return false
	}
	needsBothNodes := r.shape.twoCopies && r.shape.count == 2
	return r.oracle && !needsBothNodes && !r.testedPromise()
}

// loseAfterwards tests a promise of the recovered cluster: it crashes a node, which the checksum of the plan selects.
// That is a round of its own, so the earlier faults excuse nothing in it.
func (r *round) loseAfterwards() error {
	// The checksum is split into two independent choices: which node (its rank, from 1), and how it is lost.
	sum, ways := r.checksum(), fixedChoices[aCrash]
	rank, how := 1+sum%r.shape.count, ways[sum/r.shape.count%len(ways)]
	loss := step{action: find("lose"), args: []string{fmt.Sprint(rank), how}}
	last := r.newRound(plan{shape: r.shape, steps: []step{loss}})
	err := last.playSteps()
	r.promises, r.notes = append(r.promises, last.promises...), append(r.notes, last.notes...)
	r.lostAfterwards, r.newRows = last.lost, r.newRows+last.newRows
	if err != nil {
		return fmt.Errorf("after the recovery, in %q, %w", last.plan, err)
	}
	return nil
}

// takeOut ends a node, which stays off until the repair.
func (r *round) takeOut(node, how string) {
	r.keepOff(node)
	r.away = append(r.away, node)
	switch how {
	case "hang":
		r.hang(node)
	case "shutdown":
		r.lab.do("shutdown", node)
	default:
		r.logoff(node)
	}
}

// onlyFinal returns err if it must end the round (see final), and nil if a wait has merely run out.
func onlyFinal(err error) error {
	if errors.As(err, new(final)) {
		return err
	}
	return nil
}

// survey returns the present scene: where the services are served, which boot each machine is in, which members each
// quorate node sees, and how often the watcher has logged the first address of each service. It starts no process.
func (r *round) survey() scene {
	now := scene{at: time.Now(), owners: r.served(), boots: map[string]string{}, members: map[string][]string{},
		changes: map[string]int{}}
	for _, n := range r.shape.nodes() {
		_, now.boots[n] = r.lab.state(n)
		if s, err := r.lab.status(n); err == nil && s.Quorate {
			now.members[n] = slices.DeleteFunc(r.shape.nodes(), s.misses)
		}
	}
	watch, addresses := r.lab.read("watch.log"), r.conf.addresses()
	if r.shape.database {
		addresses[database] = []string{r.lab.network + databaseHost}
	}
	for service, all := range addresses {
		now.changes[service] = strings.Count(watch, " ip "+all[0]+":")
	}
	return now
}

// served returns the node of each service that serves its clients. A database has to acknowledge writes.
func (r *round) served() map[string]string {
	if !r.shape.database {
		return r.lab.clients()
	}
	if acknowledgedSince(r.lab.tail("rows"), atAddress, time.Now().Add(-recentWrite)) != nil {
		return nil
	}
	return map[string]string{database: readParts(r.lab.read("watch.log"))[r.lab.network+databaseHost]}
}

// promisesOf returns the page of a node, and writes its promises into the log. One that does not answer has none.
func (r *round) promisesOf(node string) page {
	p, err := r.page(node)
	var text strings.Builder
	for _, a := range p.Promises {
		fmt.Fprintln(&text, "   ", a.Sentence())
	}
	r.lab.log(node+" promises", text.String(), err)
	return p
}

// logPromises writes the current promises into the log, before a fault that tests none of them. It waits for the
// answer only before the first fault of a round, because later faults have to come on time.
func (r *round) logPromises() {
	note := func() { r.promisesOf(cmp.Or(r.member(""), "n1")) }
	switch {
	case r.oracle && r.injectedAt.IsZero():
		note()
	case r.oracle:
		go note()
	}
}

// ask asks those of nodes that have quorum about a loss. It returns the first answer that promises survival, or else
// the last answer. name is that of the node or the site that is lost, and "" for a link.
func (r *round) ask(nodes []string, kind whatif.Kind, name string) *promise {
	p := &promise{before: r.survey(), verdict: noPromise}
	pages := make([]page, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		if p.before.members[n] != nil {
			all.Go(func() { pages[i] = r.promisesOf(n) })
		}
	}
	all.Wait()
	for i, page := range pages {
		if a, found := page.answer(kind, name); found && !p.Survives {
			p.Answer, p.from = a, nodes[i]
			// The promise covers those of the round's own services that are running now.
			p.services = slices.DeleteFunc(page.in("started"), func(s string) bool {
				return s != database && !slices.Contains(r.conf.services(), s)
			})
		}
	}
	return p
}

// expect asks all nodes about the loss that is to come.
func (r *round) expect(kind whatif.Kind, nodes []string, name string) *promise {
	return r.hold(r.ask(r.shape.nodes(), kind, name), kind, nodes)
}

// hold makes a promise the one that awaitOutcome judges. nodes are those that the event hits. It also says which nodes
// may lose their power: without sites only these, and with sites all that the promise does not name as survivors.
func (r *round) hold(p *promise, kind whatif.Kind, nodes []string) *promise {
	p.Event.Kind, p.Event.Nodes = kind, nodes
	r.promises = append(r.promises, p)
	switch {
	case !r.shape.hasSites():
		r.doom(nodes...)
	case p.binds() && !p.EitherSide:
		r.doom(without(r.shape.nodes(), p.Survivors)...)
	default:
		r.doom(r.shape.nodes()...)
	}
	return p
}

// isSurvivor reports whether the last promise counts on a node.
func (r *round) isSurvivor(node string) bool {
	if len(r.promises) == 0 {
		return false
	}
	return slices.Contains(slices.Concat(r.promises[len(r.promises)-1].sides(r.shape.nodes())...), node)
}

// voidPromise notes that a second fault has come before the outcome of a loss.
func (r *round) voidPromise() {
	if len(r.promises) > 0 {
		r.promises[len(r.promises)-1].void = true
		r.doom(r.shape.nodes()...)
	}
}

// awaitOutcome judges the last promise while all faults last, and with no help from the operator.
func (r *round) awaitOutcome() error {
	if len(r.promises) == 0 {
		return nil
	}
	p, limit := r.promises[len(r.promises)-1], r.limit
	if !p.binds() {
		limit = r.takeoverLimit()
	}
	err := r.until(limit, func() error {
		r.sleep(slowPoll)
		return r.twice(func() error { return r.survived(p) })
	})
	if onlyFinal(err) != nil {
		return err
	}
	var rowsErr error
	if r.served()[database] != "" { // No commit may be lost, whatever was promised.
		rowsErr = r.checkRows(p.before.at)
	}
	err = cmp.Or(rowsErr, err)
	seemsBroken := err != nil && p.binds()
	if seemsBroken && r.withdrawn(p) {
		p.void = true
	}
	p.verdict = p.verdictFor(err == nil)
	r.lab.log("outcome: "+p.String(), "", err)
	if p.verdict == broken {
		return fmt.Errorf("%s said that the cluster %s, but then %w", p.from, p.Clause(), err)
	}
	// agree compares status with the other tools, such as "haobox doctor". That is fair only after a single fault,
	// because doctor may find a second one that status does not.
	wentWell := rowsErr == nil && p.verdict == kept
	if wentWell && len(r.steps) == 1 {
		return r.agree("while a node is lost")
	}
	return rowsErr
}

// withdrawn reports whether a primary gave up its standby between the question and the sudden loss of its site. The
// answer was then out of date before the fault came.
func (r *round) withdrawn(p *promise) bool {
	return p.Event.Kind == whatif.SiteLoss && !p.gradual && slices.ContainsFunc(p.Event.Nodes, func(n string) bool {
		return r.lab.is(n, "off") && strings.Contains(r.lab.journal(n, p.before.at), "lost its synchronous standby")
	})
}

// takeoverLimit is how long the nemesis waits for an outcome that is better than promised.
func (r *round) takeoverLimit() time.Duration {
	if r.shape.hasSites() {
		return r.ringLimit() + watchdogAllowance
	}
	return r.ringLimit() + restartAllowance
}

// survived returns why the cluster has not survived the loss yet, or nil. Without sites, the nodes that other faults
// of the round have hit may come and go. With sites, the fencing must have ended too, because a survivor may be reset
// until then.
func (r *round) survived(p *promise) error {
	now, nodes := r.survey(), r.shape.nodes()
	if !r.shape.hasSites() {
		excused := slices.DeleteFunc(without(nodes, p.Event.Nodes), func(n string) bool {
			return !r.doomed[n] && !r.touched(n)
		})
		return p.survived(now, nodes, excused)
	}
	if err := p.survived(now, nodes, nil); err != nil {
		return err
	}
	if text, _ := r.lab.ask(r.member(""), toolLimit, "fence_tool ls"); !noVictims.MatchString(text) {
		return errors.New("the fencing has not ended")
	}
	return nil
}
