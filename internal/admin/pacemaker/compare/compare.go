// Package compare asks Pacemaker's scheduler and haobox's the same questions about an imported cluster.
//
// Both begin where Pacemaker comes to rest with all nodes online and no failures. Each question is one event: a node
// fails or goes on standby, or a resource fails. The answers say what runs where afterwards, and in which role.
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

	"github.com/haobox/haobox/internal/admin/pacemaker/cib"
	"github.com/haobox/haobox/internal/admin/pacemaker/convert"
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

// Difference says where a primitive runs. The texts are "stopped", or nodes such as "n1 (promoted), n2".
type Difference struct {
	Resource  string `json:"resource"`
	Pacemaker string `json:"pacemaker"`
	Haobox    string `json:"haobox"`
}

// Report has the answers to all questions. The first is that nothing happens.
type Report struct {
	Answers []Answer `json:"answers"`
	// Pacemaker and Haobox are how long each has taken to answer every question once.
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

// Text returns a table of the differences, and a summary.
func (r *Report) Text() string {
	var b strings.Builder
	if !r.Clean() {
		table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "IF\tRESOURCE\tPACEMAKER\tHAOBOX")
		for _, a := range r.Answers {
			for _, d := range a.Differences {
				fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", a.Question, d.Resource, d.Pacemaker, d.Haobox)
			}
		}
		_ = table.Flush() // a builder takes everything
	}
	fmt.Fprintf(&b, "%d questions: %d with the same answer, %d with another node of equal score, %d different\n",
		len(r.Answers), r.Count(Same), r.Count(EqualScores), r.Count(Different))
	return b.String()
}

// question is one event. At most one of down, standby and fails is set.
type question struct {
	text string
	// down and standby are names of nodes.
	down, standby string
	// fails is a primitive whose check fails on the node at.
	fails *cib.Resource
	at    string
}

// Check asks the questions. It runs crm_simulate, which must be in PATH, and changes no cluster. It fails if that
// program does, or if the result of the import cannot be read.
func Check(ctx context.Context, env platform.Env, c *cib.CIB, imported *convert.Result) (*Report, error) {
	theirs, err := newPacemaker(env, c, imported)
	if err != nil {
		return nil, err
	}
	defer theirs.close()
	start, err := theirs.settle(ctx, question{}, c.Running, nil)
	if err != nil {
		return nil, err
	}
	began := env.Clock.Now()
	ours, err := newHaobox(theirs.nodes, imported, start, began.Unix())
	if err != nil {
		return nil, err
	}
	questions := ask(c, imported, start)
	answers := make([]answer, len(questions))
	for i, q := range questions {
		answers[i], err = ours.answer(q)
		if err != nil {
			return nil, fmt.Errorf("cannot plan what follows if %s: %w", q.text, err)
		}
	}
	report := &Report{Answers: make([]Answer, len(questions)), Haobox: env.Clock.Now().Sub(began)}
	var workers sync.WaitGroup
	var next, spent atomic.Int64
	errs := make([]error, runtime.GOMAXPROCS(0))
	for w := range errs {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for i := next.Add(1) - 1; int(i) < len(questions) && errs[w] == nil; i = next.Add(1) - 1 {
				report.Answers[i], errs[w] = judge(ctx, theirs, questions[i], start, answers[i], &spent)
			}
		}()
	}
	workers.Wait()
	report.Pacemaker = time.Duration(spent.Load())
	return report, cmp.Or(errs...)
}

// ask returns the questions about a cluster. Of a clone, the promoted copy fails, or else the first.
func ask(c *cib.CIB, imported *convert.Result, start cib.Placement) []question {
	all := []question{{text: "nothing happens"}}
	for _, n := range c.Nodes {
		if !n.Remote && len(c.Nodes) > 1 {
			all = append(all, question{text: "node " + n.Name + " fails", down: n.Name})
		}
		if !n.Remote && !n.Standby {
			all = append(all, question{text: "node " + n.Name + " goes on standby", standby: n.Name})
		}
	}
	for _, r := range c.Primitives() {
		places := start[r.ID]
		if _, known := imported.Members[r.ID]; known && len(places) > 0 {
			at := places[max(slices.IndexFunc(places, func(p cib.Place) bool { return p.Promoted }), 0)].Node
			all = append(all, question{text: r.ID + " fails on " + at, fails: r, at: at})
		}
	}
	return all
}

// judge compares Pacemaker's answer with ours. It adds the time of its first run of crm_simulate to spent.
func judge(ctx context.Context, p *pacemaker, q question, start cib.Placement, own answer, spent *atomic.Int64) (
	Answer, error,
) {
	a, ours := Answer{Question: q.text, Outcome: Same}, own.runs
	theirs, took, err := p.transition(ctx, q, start, nil, true)
	spent.Add(int64(took))
	if own.fenced && !p.fences(q.fails) { // the places do not show that where the scores are equal
		a.Outcome = Different
		a.Differences = append(differences(p.CIB, theirs, ours), Difference{"node " + q.at, "stays up", "fenced"})
		return a, err
	}
	if err != nil || equal(theirs, ours) {
		return a, err
	}
	theirs, err = p.settle(ctx, q, theirs, nil) // some answers take more than one transition
	if err != nil || equal(theirs, ours) {
		return a, err
	}
	nudged, _, err := p.transition(ctx, q, start, ours, true)
	if err == nil && !equal(nudged, ours) {
		nudged, err = p.settle(ctx, q, nudged, ours)
	}
	a.Outcome = EqualScores
	// One point must not make anything run that did not. And equal scores are no reason to move at rest.
	atRest := q == question{text: q.text}
	if atRest || !equal(nudged, ours) || !maps.EqualFunc(theirs, ours, sameRoles) {
		a.Outcome, a.Differences = Different, differences(p.CIB, theirs, ours)
	}
	return a, err
}

func equal(a, b cib.Placement) bool { return maps.EqualFunc(a, b, slices.Equal) }

// sameRoles reports whether two lists have as many copies in each role.
func sameRoles(a, b []cib.Place) bool {
	unpromoted := func(all []cib.Place) int {
		return len(slices.DeleteFunc(slices.Clone(all), func(p cib.Place) bool { return p.Promoted }))
	}
	return len(a) == len(b) && unpromoted(a) == unpromoted(b)
}

func differences(c *cib.CIB, theirs, ours cib.Placement) (all []Difference) {
	words := func(places []cib.Place) string {
		var names []string
		for _, at := range places {
			names = append(names, at.Node+map[bool]string{true: " (promoted)"}[at.Promoted])
		}
		return cmp.Or(strings.Join(names, ", "), "stopped")
	}
	for _, r := range c.Primitives() {
		if !slices.Equal(theirs[r.ID], ours[r.ID]) {
			all = append(all, Difference{r.ID, words(theirs[r.ID]), words(ours[r.ID])})
		}
	}
	return all
}
