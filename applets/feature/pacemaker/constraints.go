// This file turns the placement rules of the services into Pacemaker's constraints and scores.
//
// A part is a primitive, a group or a clone: something that a constraint can name. A service becomes a series of
// steps, each of which starts one of its parts or promotes a part of another service. Constraints keep the steps in
// order and on one node. The placement rules are attached to one of the steps, mostly the anchor.

package pacemaker

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
)

const (
	// infinity is the score that makes a constraint mandatory (Pacemaker Explained, "Scores").
	infinity = 1_000_000
	// scoreStep is the lowest score that we give. Our choice: it is above the stickiness of 1 that clones have by
	// default, and far below the promotion scores of the usual agents.
	scoreStep = 10
	// givesWay is a value for the attribute influence of a colocation. It lets the other resource choose its node
	// first, without regard to the dependent one.
	givesWay = "false"

	promoted   = "Promoted"
	unpromoted = "Unpromoted"
)

// These say whether an order is symmetrical, that is, whether the opposite actions have the opposite order.
const (
	bothWays = true
	oneWay   = false
)

// step is one thing that a service starts: a part of its own, or the promoted role of another service.
type step struct {
	part *part
	// of is the ID of the clone if this step promotes part, which then belongs to that clone. It is "" for a start.
	of string
}

func (s step) role() string {
	if s.of != "" {
		return promoted
	}
	return ""
}

func (s step) start() event {
	if s.of != "" {
		return event{s.part.id(), "promote"}
	}
	return event{s.part.id(), "start"}
}

func (s step) stop() event {
	if s.of != "" {
		return event{s.part.id(), "demote"}
	}
	return event{s.part.id(), "stop"}
}

// first and last rely on a service having at least one step. One without resources gets a dummy primitive.
func (s *service) first() step { return s.steps[0] }
func (s *service) last() step  { return s.steps[len(s.steps)-1] }

// anchor returns the step that the others follow to a node: the first role, or else the first part.
func (s *service) anchor() step {
	return s.steps[max(slices.IndexFunc(s.steps, func(x step) bool { return x.of != "" }), 0)]
}

// chain ties the steps of a service together. It first replaces each step that only names a clone with one step for
// each promotable part of that clone.
func (t *translation) chain(s *service) {
	var steps []step
	for _, x := range s.steps {
		if x.of == "" {
			steps = append(steps, x)
			continue
		}
		for _, p := range t.find(x.of).parts {
			if p.promotable {
				steps = append(steps, step{p, x.of})
			}
		}
	}
	s.steps = steps
	for i, x := range steps {
		// Only the first part is colocated with a role, and the other parts with that first part. If two parts were
		// colocated with the role, one that has to leave the node might not take the role along
		// (tools/findings/pacemaker-second-follower-holds-the-promoted-role.sh).
		switch {
		case x.of == "" && x.part != s.parts[0]:
			t.colocate(x, step{part: s.parts[0]}, infinity, "")
		case x != s.anchor():
			t.colocate(x, s.anchor(), infinity, "")
		}
		if i > 0 {
			t.order(steps[i-1].start(), x.start(), "Mandatory", bothWays)
		}
	}
}

// guard keeps the promoted role from the instances whose promotion score is missing or negative. An agent puts that
// score into the node attribute master-ID. Pacemaker adds preferences and stickiness to it, and would otherwise
// promote an instance that its agent has never offered.
func (t *translation) guard(s *service) {
	for _, p := range s.parts {
		if !p.promotable {
			continue
		}
		r := rule{join: "or"}
		for _, m := range p.members {
			score := "master-" + m.id
			r.tests = append(r.tests,
				expression{attribute: score, operation: "not_defined"},
				expression{attribute: score, operation: "lt", typ: "integer", value: "0"})
		}
		t.locate(step{p, s.id()}, "eligible", -infinity, r)
		t.note("Pacemaker adds preferences to the promotion scores, and moves a role when another node gets a " +
			"higher sum. The rules named *-eligible keep it from instances without a score.")
	}
}

// colocate keeps x on the node of with, or away from it if the score is negative. influence is givesWay or "".
func (t *translation) colocate(x, with step, score int, influence string) {
	word := "-with-"
	if score < 0 {
		word = "-not-with-"
	}
	id := t.ids.claim(x.part.id() + word + with.part.id())
	t.colocations = append(t.colocations, colocation{
		id: id, resource: x.part.id(), role: x.role(), with: with.part.id(), withRole: with.role(),
		score: score, influence: influence,
	})
}

// order adds an order constraint, unless there is one that differs only in its ID.
func (t *translation) order(first, then event, kind string, symmetrical bool) {
	o := order{first: first, then: then, kind: kind, symmetrical: symmetrical}
	if !t.ordered[o] {
		t.ordered[o] = true
		o.id = t.ids.claim(first.resource + "-then-" + then.resource)
		t.orders = append(t.orders, o)
	}
}

// locate gives x a score on the nodes where a rule is true. name becomes a part of the ID of the constraint.
func (t *translation) locate(x step, name string, score int, r rule) {
	id := t.ids.claim(x.part.id() + "-" + name)
	t.locations = append(t.locations, location{id: id, resource: x.part.id(), role: x.role(), score: score, rule: r})
}

func (t *translation) locateOn(x step, node string, score int) {
	if x.role() != "" { // pcs can name a role only in a rule. #uname is the name of the node.
		t.locate(x, "on-"+node, score, rule{tests: []expression{{"#uname", "eq", "", node}}})
		return
	}
	id := t.ids.claim(x.part.id() + "-on-" + node)
	t.locations = append(t.locations, location{id: id, resource: x.part.id(), node: node, score: score})
}

// scoreTiers has the scores of a service. We compare nodes by one criterion after the other, and Pacemaker by a sum.
// So each criterion gets more than all weaker ones together.
type scoreTiers struct {
	// nodes has the scores of the failover domain.
	nodes map[string]int
	// prefer and atStart have a score for each condition.
	prefer, atStart []int
	// stay is the stickiness of each resource.
	stay int
	// total is the highest sum that a node can get from the tiers so far.
	total int
}

// tier adds a criterion that is stronger than all earlier ones, and returns its score. times is how often one node can
// get that score.
func (l *scoreTiers) tier(times int) int {
	score := l.total + scoreStep
	l.total = min(l.total+score*times, infinity)
	return score
}

// tiers adds count criteria, and returns their scores, the strongest first.
func (l *scoreTiers) tiers(count int) []int {
	all := make([]int, count)
	for i := range slices.Backward(all) {
		all[i] = l.tier(1)
	}
	return all
}

// rank gives the nodes of a domain a score for each priority that is worse than theirs. A lower number is a better
// priority, so the numbers are negated to sort the worst one first.
func (l *scoreTiers) rank(d *resource.Domain) {
	var priorities []int
	for _, n := range d.Nodes {
		priorities = append(priorities, -n.Priority)
	}
	slices.Sort(priorities)
	priorities = slices.Compact(priorities)
	score := l.tier(max(len(priorities)-1, 0))
	for _, n := range d.Nodes {
		l.nodes[n.Name] += score * slices.Index(priorities, -n.Priority)
	}
}

// scores returns the tiers of scores of a service. What is above the stickiness moves it, and what is below does not.
func (t *translation) scores(s *service) scoreTiers {
	l := scoreTiers{nodes: map[string]int{}}
	if s.Instances == resource.AllInstances { // it has no choice, and a score would count for the promotion
		return l
	}
	// Without a domain, no node is favored. An empty restricted domain has that effect below.
	d := cmp.Or(t.set.Domain(s.Domain), &resource.Domain{Restricted: true})
	// Each of these functions adds the tiers of one criterion above all earlier ones, so their order is the ranking.
	// members favours the nodes of an unrestricted domain, rank their priorities, and stay the present node.
	members := func() {
		if !d.Restricted && len(d.Nodes) < len(t.conf.Nodes) {
			score := l.tier(1)
			for _, n := range d.Nodes {
				l.nodes[n.Name] += score
			}
		}
	}
	// Each resource of the service adds its own stickiness, except for a <promote>, which is not a primitive.
	stay := func() { l.stay = l.tier(max(len(s.members)-len(s.Promotes), 1)) }
	rank := func() { l.rank(d) }
	atStart := func() { l.atStart = l.tiers(len(s.PreferAtStart)) }
	prefer := func() { l.prefer = l.tiers(len(s.Prefer)) }
	weakestFirst := []func(){atStart, stay, rank, members, prefer}
	switch {
	case s.Instances != 0: // an instance never moves
		weakestFirst = []func(){rank, members, atStart, prefer, stay}
	case d.NoFailback:
		weakestFirst = []func(){rank, atStart, stay, members, prefer}
	}
	for _, add := range weakestFirst {
		add()
	}
	return l
}

// place adds the failover domain and the conditions of a service.
func (t *translation) place(s *service) {
	l, anchor := t.scores(s), s.anchor()
	// Pacemaker counts the scores of a resource that is colocated with a role twice for that role. The stickiness is
	// on such a part. So the preferences go on a part too, and not on the role, to keep their proportion.
	scored := anchor
	if len(s.parts) > 0 {
		scored = step{part: s.parts[0]}
	}
	for _, n := range t.conf.Nodes {
		if !t.set.Allows(s.Node, n.Name) {
			t.locateOn(anchor, n.Name, -infinity)
		} else if score := l.nodes[n.Name]; score > 0 {
			t.locateOn(scored, n.Name, score)
			if len(l.atStart) > 0 && score > l.atStart[0] {
				t.note("%s: its failover domain now takes precedence over prefer_at_start", s.id())
			}
		}
	}
	for _, c := range s.Require {
		t.condition(s, anchor, c, infinity)
	}
	for i, score := range l.prefer {
		t.condition(s, scored, s.Prefer[i], score)
	}
	for i, score := range l.atStart {
		c := s.PreferAtStart[i]
		if t.follows(t.find(c.Service), s, map[*service]bool{}) { // Only prefer_at_start can form a cycle.
			t.note("%s: prefer_at_start=%q is left out, because that service follows this one, "+
				"and Pacemaker cannot do both; ask for a node attribute", s.id(), c)
			continue
		}
		s.keptAtStart = append(s.keptAtStart, c)
		t.condition(s, scored, c, score)
	}
}

// condition adds one condition of a service to its step x. score is infinity for a condition of require.
func (t *translation) condition(s *service, x step, c resource.Condition, score int) {
	other := t.find(c.Service)
	switch {
	case c.Combination != "":
		t.combination(x, c, score)
	case c.Service == "" && score == infinity: // INFINITY would only attract, so the other nodes are banned instead.
		c.Not = !c.Not
		t.locate(x, "needs-"+c.Attribute, -infinity, attributeRule(c))
	case c.Service == "":
		t.locate(x, "prefers-"+c.Attribute, score, attributeRule(c))
	case other == nil: // That service is not exported.
		t.note("%s: the condition %s is left out with that service", s.id(), c)
	case !c.Not:
		t.colocate(x, other.last(), score, givesWay)
	default:
		t.colocate(x, other.anchor(), -score, givesWay)
	}
}

// combination adds a condition on several node attributes. A required condition, whose score is infinity, becomes a
// ban of the nodes where it is false, because a score of INFINITY would forbid no node.
func (t *translation) combination(x step, c resource.Condition, score int) {
	name := "prefers-"
	if score == infinity {
		name = "needs-"
		score = -infinity
		c.Not = !c.Not
	}
	for _, tests := range disjointCases(c) {
		t.locate(x, name+c.Attributes()[0], score, rule{"and", tests})
	}
}

// follows reports whether a service chooses its node after another one.
func (t *translation) follows(s, leader *service, seen map[*service]bool) bool {
	if s == leader {
		return true
	}
	if s == nil || seen[s] {
		return false
	}
	seen[s] = true
	named := s.needs()
	for _, c := range slices.Concat(s.Require, s.Prefer, s.keptAtStart) {
		named = append(named, c.Service)
	}
	return slices.ContainsFunc(named, func(id string) bool { return t.follows(t.find(id), leader, seen) })
}

// attributeRule returns the rule that is true where a condition on a node attribute is.
func attributeRule(c resource.Condition) rule {
	test := func(operation, value string) expression { return expression{c.Attribute, operation, "", value} }
	switch {
	case c.Value != "" && !c.Not:
		return rule{tests: []expression{test("eq", c.Value)}}
	case c.Value != "":
		return rule{"or", []expression{test("not_defined", ""), test("ne", c.Value)}}
	case !c.Not:
		return rule{"and", []expression{test("defined", ""), test("ne", "0")}}
	}
	return rule{"or", []expression{test("not_defined", ""), test("eq", "0")}}
}

// disjointCases returns lists of tests. Where a condition on attributes holds, all tests of exactly one list do. So
// each list can be a constraint of its own, and no rule is nested, which crm cannot write.
func disjointCases(c resource.Condition) (cases [][]expression) {
	if c.Combination == "" {
		r := attributeRule(c)
		// An "or" has two tests: "not_defined", and then a comparison.
		switch {
		case r.join != "or":
			return [][]expression{r.tests}
		case c.Value != "": // "ne" is also true without the attribute
			return [][]expression{r.tests[1:]}
		}
		return [][]expression{r.tests[:1], r.tests[1:]}
	}
	// Evaluate the operands from left to right, as && and || do. One decides an "and" if it is false, and an "or" if
	// it is true. cases collects the ways in which some operand decides, and undecided those in which none has so far.
	// A plain "and" or a negated "or" holds if no operand decides; the other two hold if one does.
	undecided, isAnd := [][]expression{nil}, c.Combination.NeedsAll()
	for _, operand := range c.Combination.Parts() {
		deciding, notDeciding := operand, operand
		deciding.Not = operand.Not != isAnd
		notDeciding.Not = !deciding.Not
		cases = append(cases, crossProduct(undecided, disjointCases(deciding))...)
		undecided = crossProduct(undecided, disjointCases(notDeciding))
	}
	if isAnd != c.Not {
		return undecided
	}
	return cases
}

// crossProduct joins each list of tests in a with each one in b. The results are the cases in which both hold.
func crossProduct(a, b [][]expression) (all [][]expression) {
	for _, x := range a {
		for _, y := range b {
			all = append(all, slices.Concat(x, y))
		}
	}
	return all
}

// relate adds what a service waits for, and what waits for it.
func (t *translation) relate(s *service) {
	hard := s.DependMode != resource.DependSoft
	for _, id := range s.Depend {
		other := t.find(id) // It is not nil, because a service is exported only together with those that it needs.
		// Only a hard dependency is symmetrical, so that the stop of the other service stops this one too.
		t.order(other.last().start(), s.first().start(), "Mandatory", hard)
		if other.Instances != 0 && hard {
			t.colocate(s.anchor(), other.last(), infinity, givesWay)
		} else if other.Instances != 0 {
			t.note("%s: with a soft dependency, Pacemaker may start it on a node without an instance of %s",
				s.id(), id)
		}
	}
	for _, id := range s.After {
		if other := t.find(id); other != nil {
			t.order(other.last().start(), s.first().start(), "Optional", oneWay)
		}
	}
	for _, c := range s.Require {
		if other := t.find(c.Service); other != nil && c.Not {
			t.order(s.first().stop(), other.first().start(), "Optional", oneWay)
		} else if other != nil {
			t.order(other.last().start(), s.first().start(), "Mandatory", bothWays)
		}
	}
	for _, c := range s.Prefer {
		if other := t.find(c.Service); other != nil && c.Not { // it leaves once the other one has started
			t.order(other.last().start(), s.last().stop(), "Optional", oneWay)
		}
	}
}

// scoreText returns a score as the CIB has it.
func scoreText(score int) string {
	return strings.Replace(strconv.Itoa(score), strconv.Itoa(infinity), "INFINITY", 1)
}
