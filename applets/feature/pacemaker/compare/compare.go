// Package compare asks Pacemaker's scheduler and haobox's the same questions about an imported cluster.
//
// Both begin where Pacemaker comes to rest with all nodes online and no failures. Each question is one event: a node
// fails or goes on standby, or a resource fails, and perhaps its repair as well. The answers say what runs where
// afterwards and in which role, what has restarted, and which node was fenced.
//
// "Theirs" is Pacemaker's, and "ours" is haobox's. The CIB is Pacemaker's configuration, and a primitive is a single
// resource in it. The import is the conversion of the CIB to cluster.conf, with its report of what will differ.
//
//	compare.go     the questions, and the verdict on each
//	world.go       events, and the agents that both sides run
//	pacemaker.go   crm_simulate, and the CIB that it gets
//	controller.go  carries out what crm_simulate has scheduled
//	haobox.go      our answers
//	simulation.go  the cores of rgmanager in virtual time
package compare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/platform"
)

// Outcome says how two answers compare.
type Outcome string

// The outcomes, from the best to the worst.
const (
	// Same means that the answers are equal.
	Same Outcome = "same"
	// EqualScores means that Pacemaker gives haobox's answer if each of haobox's nodes gets one point more.
	EqualScores Outcome = "equal scores"
	// Listed means that the import has announced each difference in its list "Differs".
	Listed Outcome = "listed"
	// Different is anything else.
	Different Outcome = "different"
)

// Answer is the comparison for one question.
type Answer struct {
	// Question is a sentence such as "node n1 fails".
	Question string  `json:"question"`
	Outcome  Outcome `json:"outcome"`
	// Differences are the resources that end up in other places. It is empty for Same and EqualScores.
	Differences []Difference `json:"differences,omitempty"`
}

// Difference says where a primitive runs. The texts are "stopped", or nodes such as "n1 (promoted), n2
// (restarted)". For a resource "node NAME" they are "fenced" and "stays up".
type Difference struct {
	Resource  string `json:"resource"`
	Pacemaker string `json:"pacemaker"`
	Haobox    string `json:"haobox"`
	// Listed is the sentence of the import that announces the difference, or "".
	Listed string `json:"listed,omitempty"`

	// effect has a bit for each way in which the answers differ.
	effect convert.Effect
}

// Report has the answers to all questions. The first is that nothing happens.
type Report struct {
	Answers []Answer `json:"answers"`
	// Pacemaker and Haobox are how long each has taken in all for the questions in which no action fails. A question
	// that Pacemaker is asked twice counts only the first time.
	Pacemaker time.Duration `json:"pacemaker_ns"`
	Haobox    time.Duration `json:"haobox_ns"`
}

// Count returns how many answers have an outcome.
func (r *Report) Count(o Outcome) (n int) {
	for _, a := range r.Answers {
		if a.Outcome == o {
			n++
		}
	}
	return n
}

// Clean reports whether no answer is Different.
func (r *Report) Clean() bool { return r.Count(Different) == 0 }

// Text returns a table of the differences, the sentences of the import that announce them, and a summary.
func (r *Report) Text() string {
	var b strings.Builder
	var notes []string
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if r.Count(Listed) > 0 || r.Count(Different) > 0 {
		fmt.Fprintln(table, "IF\tRESOURCE\tPACEMAKER\tHAOBOX\tLISTED")
	}
	for _, a := range r.Answers {
		for _, d := range a.Differences {
			mark := "no"
			if d.Listed != "" && !slices.Contains(notes, d.Listed) {
				notes = append(notes, d.Listed)
			}
			if d.Listed != "" {
				mark = fmt.Sprintf("[%d]", slices.Index(notes, d.Listed)+1)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", a.Question, d.Resource, d.Pacemaker, d.Haobox, mark)
		}
	}
	_ = table.Flush() // A strings.Builder never fails.
	for i, note := range notes {
		fmt.Fprintf(&b, "[%d] %s\n", i+1, note)
	}
	fmt.Fprintf(&b, "%d questions: %d with the same answer, %d with another node of equal score, "+
		"%d with a listed difference, %d different\n",
		len(r.Answers), r.Count(Same), r.Count(EqualScores), r.Count(Listed), r.Count(Different))
	return b.String()
}

// question is an event in words. A fault of the event is a failure of an agent's action.
type question struct {
	text string
	event
}

// lasts reports whether the question has more than a single failed check: an action that keeps failing.
func (q question) lasts() bool {
	return slices.ContainsFunc(q.faults, func(f fault) bool { return f.Trouble != convert.FailedCheck })
}

// examiner judges the answers about one cluster.
type examiner struct {
	theirs *pacemaker
	ours   *haobox
	// rest is Pacemaker's answer if nothing happens. It restarts something only if the state that we have made up for
	// Pacemaker has a wrong digest of a resource's parameters.
	rest answer
	// theirTime and ourTime are those of Report, in nanoseconds.
	theirTime, ourTime atomic.Int64
}

// Check asks the questions. It runs crm_simulate, which must be in PATH, and changes no cluster. It fails if that
// program does, or if the result of the import cannot be read.
func Check(ctx context.Context, env platform.Env, c *cib.CIB, imported *convert.Result) (*Report, error) {
	return check(ctx, env, c, imported, func(question) bool { return false })
}

// check is Check without the questions that skip selects. Tests use that to ask only some of them.
func check(ctx context.Context, env platform.Env, c *cib.CIB, imported *convert.Result, skip func(question) bool) (
	*Report, error,
) {
	theirs, err := newPacemaker(env, c, imported)
	if err != nil {
		return nil, err
	}
	defer theirs.close()
	x, err := newExaminer(ctx, theirs)
	if err != nil {
		return nil, err
	}
	questions := slices.DeleteFunc(ask(c, imported, x.rest.runs), skip)
	report := &Report{Answers: make([]Answer, len(questions))}
	// Each worker takes the next open question, until none is left or the worker has had an error.
	var workers sync.WaitGroup
	var next atomic.Int64
	errs := make([]error, runtime.GOMAXPROCS(0))
	for w := range errs {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for i := next.Add(1) - 1; int(i) < len(questions) && errs[w] == nil; i = next.Add(1) - 1 {
				report.Answers[i], errs[w] = x.compareAnswers(ctx, questions[i])
			}
		}()
	}
	workers.Wait()
	report.Pacemaker, report.Haobox = time.Duration(x.theirTime.Load()), time.Duration(x.ourTime.Load())
	return report, cmp.Or(errs...)
}

// newExaminer lets Pacemaker come to rest, and haobox take over from there. Pacemaker is simulated twice: the first
// run reaches the state of rest, and the second gives its answer if nothing happens in that state.
func newExaminer(ctx context.Context, theirs *pacemaker) (*examiner, error) {
	x := &examiner{theirs: theirs}
	// The arguments of control are what runs at first, and the places that get an extra point: here none.
	start, err := theirs.control(theirs.Running, nil).simulate(ctx, event{})
	if err != nil {
		return nil, err
	}
	x.rest, err = theirs.control(start.runs, nil).simulate(ctx, event{})
	if err != nil {
		return nil, err
	}
	began := theirs.env.Clock.Now()
	x.ours, err = newHaobox(theirs.nodes, theirs.imported, x.rest.runs, began.Unix())
	x.ourTime.Add(int64(theirs.env.Clock.Now().Sub(began)))
	return x, err
}

// ask returns the questions about a cluster. Of a clone, the promoted instance fails, or else the first.
func ask(c *cib.CIB, imported *convert.Result, start cib.Placement) []question {
	all := []question{{text: "nothing happens"}}
	for _, n := range c.Nodes {
		if !n.Remote && len(c.Nodes) > 1 {
			all = append(all, question{"node " + n.Name + " fails", event{down: n.Name}})
		}
		if !n.Remote && !n.Standby {
			all = append(all, question{"node " + n.Name + " goes on standby", event{standby: n.Name}})
		}
	}
	for _, r := range c.Primitives() {
		places := start[r.ID]
		if _, known := imported.Members[r.ID]; !known || len(places) == 0 {
			continue
		}
		promoted := slices.IndexFunc(places, func(p cib.Place) bool { return p.Promoted })
		at := places[max(promoted, 0)]
		here := instance{r.ID, at.Node}
		add := func(text string, faults ...fault) { all = append(all, question{text, event{faults: faults}}) }
		text, fails := r.ID+" fails on "+at.Node, fault{convert.FailedCheck, here}
		add(text, fails)
		add(text+" and cannot start there", fails, fault{convert.FailedStart, here})
		add(text+" and starts nowhere", fails, fault{convert.StartsNowhere, instance{resource: r.ID}})
		add(text+" and cannot stop", fails, fault{convert.FailedStop, here})
		if at.Promoted {
			add("the promotion of "+r.ID+" does not last on "+at.Node, fault{convert.LostRole, here})
		}
	}
	return all
}

// compareAnswers compares Pacemaker's answer with ours.
func (x *examiner) compareAnswers(ctx context.Context, q question) (Answer, error) {
	a, clock := Answer{Question: q.text, Outcome: Same}, x.theirs.env.Clock
	began := clock.Now()
	ours, err := x.ours.answer(q.event)
	if err != nil {
		return a, fmt.Errorf("cannot plan what follows if %s: %w", q.text, err)
	}
	took := clock.Now().Sub(began)
	c := x.theirs.control(x.rest.runs, nil)
	theirs, err := x.theirAnswer(ctx, c, q.event)
	if err != nil {
		return a, err
	}
	if len(q.faults) == 0 {
		x.theirTime.Add(int64(c.spent))
		x.ourTime.Add(int64(took))
	}
	found := differences(x.theirs.CIB, theirs, ours)
	if len(found) == 0 {
		return a, nil
	}
	// If the answers differ only in their nodes, Pacemaker may have chosen among nodes with equal scores. To find out,
	// ask it again with one extra point for each node that haobox has chosen. That is not tried if the answers run
	// different things, because the extra point could start something. Nor is it tried if nothing has happened: equal
	// scores are no reason to move.
	atRest := q.down == "" && q.standby == "" && len(q.faults) == 0
	onlyNodesDiffer := !equal(theirs.runs, ours.runs) && maps.EqualFunc(theirs.runs, ours.runs, sameRoles)
	if !atRest && onlyNodesDiffer {
		nudged, err := x.theirAnswer(ctx, x.theirs.control(x.rest.runs, ours.runs), q.event)
		if err != nil {
			return a, err
		}
		if equal(nudged.runs, ours.runs) {
			a.Outcome = EqualScores
			found = differences(x.theirs.CIB, nudged, ours)
		}
	}
	if len(found) > 0 {
		a.Outcome = explain(found, x.theirs.imported, q.faults)
		a.Differences = found
	}
	// After a single failure, all that Pacemaker runs must run in the same place, whatever the import has listed.
	moved := func(d Difference) bool { return d.effect&(convert.Moves|convert.RunsLess|convert.Fences) != 0 }
	if !q.lasts() && slices.ContainsFunc(found, moved) {
		a.Outcome = Different
	}
	return a, nil
}

// theirAnswer returns Pacemaker's answer without what cannot be compared: the resources that the import has left out,
// and the restarts that also happen at rest. For an event without faults it drops all restarts, because our answer to
// such an event has none.
func (x *examiner) theirAnswer(ctx context.Context, c *controller, e event) (answer, error) {
	a, err := c.simulate(ctx, e)
	leftOut := func(id string) bool { return x.ours.members[id].Service == "" }
	maps.DeleteFunc(a.runs, func(id string, _ []cib.Place) bool { return leftOut(id) })
	maps.DeleteFunc(a.restarted, func(s instance, _ bool) bool { return x.rest.restarted[s] || len(e.faults) == 0 })
	return a, err
}

// explain gives each difference the sentence of the import that announces it, and returns the outcome. A difference
// with several effects needs one for each.
func explain(all []Difference, imported *convert.Result, faults []fault) Outcome {
	outcome := Listed
	for i, d := range all {
		all[i].Listed = announcementOf(d, imported, faults)
		if all[i].Listed == "" {
			outcome = Different
		}
	}
	return outcome
}

// announcementOf returns "" unless the import has announced each effect of a difference for one of the faults.
// Otherwise it returns the sentence for the last effect. d.effect is a set of bits, and has at least one.
func announcementOf(d Difference, imported *convert.Result, faults []fault) (sentence string) {
	for effect := convert.Effect(1); effect <= d.effect; effect <<= 1 {
		if d.effect&effect == 0 {
			continue
		}
		sentence = ""
		for _, f := range faults {
			sentence = cmp.Or(sentence, imported.Announcement(f.resource, f.Trouble, effect))
		}
		if sentence == "" {
			return ""
		}
	}
	return sentence
}

func equal(a, b cib.Placement) bool { return maps.EqualFunc(a, b, slices.Equal) }

// sameRoles reports whether two lists have as many instances in each role.
func sameRoles(a, b []cib.Place) bool {
	unpromoted := func(all []cib.Place) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(p cib.Place) bool { return p.Promoted }))
	}
	return len(a) == len(b) && unpromoted(a) == unpromoted(b)
}

// differences compares two answers.
func differences(c *cib.CIB, theirs, ours answer) (all []Difference) {
	for _, n := range c.Nodes {
		fate := func(a answer) string {
			if slices.Contains(a.fenced, n.Name) {
				return "fenced"
			}
			return "stays up"
		}
		if fate(theirs) != fate(ours) {
			all = append(all, Difference{
				Resource: "node " + n.Name, Pacemaker: fate(theirs), Haobox: fate(ours), effect: convert.Fences,
			})
		}
	}
	for _, r := range c.Primitives() {
		if effect := effectOn(r.ID, theirs, ours); effect != 0 {
			all = append(all, Difference{
				Resource: r.ID, Pacemaker: theirs.words(r.ID), Haobox: ours.words(r.ID), effect: effect,
			})
		}
	}
	return all
}

// effectOn returns how our answer differs from theirs for one primitive.
func effectOn(id string, theirs, ours answer) (effect convert.Effect) {
	for _, promoted := range []bool{false, true} {
		switch a, b := theirs.nodes(id, promoted), ours.nodes(id, promoted); {
		case len(b) < len(a):
			effect |= convert.RunsLess
		case len(b) > len(a):
			effect |= convert.RunsMore
		case !slices.Equal(a, b):
			effect |= convert.Moves
		}
	}
	for _, at := range theirs.runs[id] {
		here, inBoth := instance{id, at.Node}, slices.Contains(ours.runs[id], at)
		if inBoth && theirs.restarted[here] != ours.restarted[here] {
			effect |= convert.Restarts
		}
	}
	return effect
}

// nodes returns where a primitive runs, or where it is promoted.
func (a answer) nodes(id string, promoted bool) (all []string) {
	for _, at := range a.runs[id] {
		if at.Promoted || !promoted {
			all = append(all, at.Node)
		}
	}
	return all
}

// words says where a primitive runs.
func (a answer) words(id string) string {
	var names []string
	for _, at := range a.runs[id] {
		name := at.Node
		switch restarted := a.restarted[instance{id, at.Node}]; {
		case at.Promoted && restarted:
			name += " (promoted again)"
		case at.Promoted:
			name += " (promoted)"
		case restarted:
			name += " (restarted)"
		}
		names = append(names, name)
	}
	return cmp.Or(strings.Join(names, ", "), "stopped")
}
