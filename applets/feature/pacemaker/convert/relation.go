// This file converts the colocations and orders into the conditions and dependencies of services.
//
// An item is a primitive, or the promoted role of a clone. A link relates two items: from runs with to, or starts
// after it. A service that names another one follows it, which means that the other one, its leader, chooses its node
// first. Unlike Pacemaker, haobox allows no circle of such relations. A dependency is "hard" if the dependent service
// also has to stop before the service that it depends on.
//
// A service with "copies" is a clone, and "all" means an instance on each node. A Numbered clone of Pacemaker becomes
// one separate service for each instance instead. Three flags of an item are set here: follows (it must run with
// another item of its service), bound (it depends on something outside its service), and awaited (another service must
// restart when it does).
//
// Each constraint goes on one list of the report: m.same, m.differs or m.refuse. comesFrom notes it as a source of a
// service. m.announce is m.differs with a gap, which tells the simulated comparison with Pacemaker which differences
// to expect: after which failures, of which items, and with which effects. The items are given as a predicate, such as
// s.reliesOn for those of s and of its leaders.

package convert

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// relate converts the colocations and orders. A service comes after those that it names, so they must not form a
// circle. The strongest relations are added first, and a later one that would close a circle gives way.
func (m *importer) relate() {
	for _, x := range m.items {
		if x.role {
			m.promotion(x)
		}
		for _, rule := range x.rules {
			m.addLocationRule(x, rule)
		}
	}
	// From the strongest to the weakest: mandatory colocations, mandatory orders, other colocations, optional orders.
	all := m.orders()
	m.convertMandatoryColocations(all)
	for _, o := range all {
		if o.mandatory {
			m.order(o, all)
		}
	}
	m.spread() // This keeps the instances of each Numbered clone apart.
	colocations := slices.Clone(m.Colocations)
	slices.SortStableFunc(colocations, func(a, b cib.Colocation) int { // the highest absolute score first
		return max(b.Score, -b.Score) - max(a.Score, -a.Score)
	})
	for _, c := range colocations {
		m.colocation(c)
	}
	for _, o := range all {
		if !o.mandatory {
			m.order(o, all)
		}
	}
	// What is left are the orders between a start and a stop.
	for _, o := range m.Orders {
		if isUpward(o.FirstAction) != isUpward(o.ThenAction) && !m.skipIfLeftOut(o.Elem, o.First, o.Then) {
			m.handOver(o)
		}
	}
}

// convertMandatoryColocations converts the colocations with an infinite score. A service also starts after one that
// it has to run with. That is reported as a difference, unless one of the orders in all asks for it too.
func (m *importer) convertMandatoryColocations(all []sequence) {
	ordered := map[[2]*service]bool{}
	for _, o := range all {
		if o.mandatory {
			ordered[[2]*service{o.from.service, o.to.service}] = true
		}
	}
	for _, l := range m.together {
		m.convertMandatoryColocation(l)
		from, to := l.from.service, l.to.service
		needsCondition := from != to && !from.promotes(l.to)
		if needsCondition && !ordered[[2]*service{from, to}] {
			m.announce(l.elem, gap{anyFailure, to.reliesOn, Restarts},
				"%s also starts after %s, and restarts with it", from.name, to.name)
		}
	}
}

// promotion makes the service of a promoted role follow that of its instances. A <promote> names only one service,
// that of the first member of the clone. Members of a cloned group that are in other services are never promoted.
func (m *importer) promotion(role *item) {
	members := m.members(role.res)
	// The roles are related before any constraint between services, so this closes no circle.
	role.service.tryFollow(members[0].service)
	for _, x := range members {
		if x.service != members[0].service {
			m.differs(x.res.Elem, "it is never promoted, because it is not in service %s", members[0].service.name)
		}
	}
}

// tryFollow makes a service choose its node after a leader. It changes nothing, and reports false, if that would close
// a circle.
func (s *service) tryFollow(leader *service) bool {
	if slices.Contains(s.leaders, leader) {
		return true
	}
	// The search goes from both ends in turn, because in a chain or a set one of them ends at once.
	up, down := newSearch(leader, (*service).ahead), newSearch(s, (*service).behind)
	for !up.seen[s] && !down.seen[leader] {
		if !down.step() || !up.step() {
			s.leaders, leader.followers = append(s.leaders, leader), append(leader.followers, s)
			return true
		}
	}
	return false
}

func (s *service) ahead() []*service  { return s.leaders }
func (s *service) behind() []*service { return s.followers }

func addOnce[T comparable](list []T, x T) []T {
	if slices.Contains(list, x) {
		return list
	}
	return append(list, x)
}

func (m *importer) refuseCircle(l link) {
	m.refuse(l.elem, "services %s and %s would wait for each other: remove one of the constraints between them",
		l.from.service.name, l.to.service.name)
}

// require lets the whole service of x run only where a condition holds that a constraint puts on x.
func (m *importer) require(x *item, c resource.Condition, e *xmldoc.Element) {
	s := x.service
	s.require = addOnce(s.require, c)
	x.bound = true
	s.comesFrom(e)
	m.same(e, "require=%q of service %s", c, s.name)
}

// addLocationRule converts a scored condition on x into require, prefer or prefer_at_start. A negative score is first
// turned into a positive one for the opposite condition. A score that does not exceed the stickiness would not move a
// running service, so it counts only at a start.
func (m *importer) addLocationRule(x *item, rule locationRule) {
	s := x.service
	if rule.score < 0 {
		rule.condition.Not = !rule.condition.Not
		rule.score = -rule.score
		// A node whose location scores add up to less than 0 is banned.
		outweighsNodes := rule.condition.Service == "" && rule.score > s.bestScore()
		if rule.score == cib.Infinity || outweighsNodes {
			m.require(x, rule.condition, rule.elem)
			return
		}
	}
	if rule.score == 0 || s.copies() == "all" {
		m.same(rule.elem, "no effect on %s", s.name)
		return
	}
	s.comesFrom(rule.elem)
	if rule.score > s.stickiness() {
		s.prefer = append(s.prefer, rule)
		m.same(rule.elem, "prefer=%q of service %s", rule.condition, s.name)
	} else {
		s.preferAtStart = append(s.preferAtStart, rule)
		m.same(rule.elem, "prefer_at_start=%q of service %s", rule.condition, s.name)
	}
	if s.hasRole() {
		m.differs(rule.elem, "it is not added to the promotion scores, but ranks above or below them")
	}
	if s.bestScore() > rule.score {
		m.differs(rule.elem, "it takes precedence over the preferences for nodes, although their scores are higher")
	}
}

// bestScore returns the highest location score that a service has on any node, but at least 0.
func (s *service) bestScore() int { return slices.Max(append([]int{0}, s.scores...)) }

// convertMandatoryColocation makes l.from run only together with l.to. Here and below, leavesInPlace reports that
// failures of the dependent service do not move the other one, as they may in Pacemaker.
func (m *importer) convertMandatoryColocation(l link) {
	from, to := l.from.service, l.to.service
	switch {
	case from == to:
		l.from.follows = true
		from.comesFrom(l.elem)
		m.same(l.elem, "service %s", from.name)
	case from.promotes(l.to):
		m.same(l.elem, "service %s promotes it", from.name)
	case from.tryFollow(to):
		m.require(l.from, resource.Condition{Service: to.id()}, l.elem)
		m.leavesInPlace(l, cib.Infinity)
		if influencesPrimary(l) {
			m.announce(l.elem, gap{anyFailure, to.reliesOn, Moves | RunsLess},
				"the bans and preferences of %s do not move %s", from.name, to.name)
		}
	default:
		m.refuseCircle(l)
	}
}

// influencesPrimary reports whether Pacemaker lets the scores of the dependent item of a colocation choose among the
// nodes of the other. It does so even if the dependent one is disabled.
func influencesPrimary(l link) bool {
	// The scores can choose only if they differ among the nodes on which l.to is not banned.
	own, seen := l.from.service.scores, map[int]bool{}
	for i, score := range l.to.service.scores {
		if score >= 0 {
			seen[own[i]] = true
		}
	}
	return len(seen) > 1 && l.to.copies != "all"
}

// promotes reports whether a service has the promoted role of the clone that an item is in.
func (s *service) promotes(member *item) bool {
	isItsRole := func(x *item) bool { return x.role && x.res == member.res.Top() }
	return !member.role && slices.ContainsFunc(s.items, isItsRole)
}

func (s *service) hasRole() bool {
	return slices.ContainsFunc(s.items, func(x *item) bool { return x.role })
}

// needs reports whether a service runs only where another one does.
func (s *service) needs(other *service) bool {
	return slices.Contains(s.require, resource.Condition{Service: other.id()}) || s.promotes(other.items[0])
}

// colocation converts a colocation that mandatoryColocations does not return.
func (m *importer) colocation(c cib.Colocation) {
	if m.skipIfLeftOut(c.Elem, c.Dependent, c.Primary) {
		return
	}
	role := m.roles[c.Primary.Top()]
	unpromoted := c.PrimaryRole == cib.Unpromoted
	switch {
	case c.DependentRole == cib.Unpromoted, unpromoted && role == nil, unpromoted && c.Score < 0:
		m.refuse(c.Elem, "a condition cannot express this for unpromoted instances: name the promoted role, or none")
		return
	case c.Score == cib.Infinity && c.Primary.Numbered:
		m.refuse(c.Elem, "a condition cannot ask for any one instance of %s: give the constraint a finite score",
			c.Primary.ID)
		return
	case c.Score == cib.Infinity && !unpromoted:
		return // convertMandatoryColocations has converted it.
	case c.DependentRole == cib.Promoted && !c.Dependent.Top().Promotable,
		c.PrimaryRole == cib.Promoted && role == nil:
		m.differs(c.Elem, "it names the promoted role of a resource without roles, and now applies to the resource")
	}
	for _, l := range m.colocated(c) {
		if c.Score == cib.Infinity {
			m.convertMandatoryColocation(l)
		} else {
			m.convertScoredColocation(l, c.Score)
		}
		if unpromoted { // To be with an unpromoted instance is to be with an instance, and apart from the role.
			m.convertScoredColocation(link{l.from, role, l.elem}, -c.Score)
		}
	}
}

// convertScoredColocation makes an item want to be with another one, or with a negative score apart from it.
func (m *importer) convertScoredColocation(l link, score int) {
	from, to := l.from.service, l.to.service
	there, apart := resource.Condition{Service: to.id()}, resource.Condition{Not: true, Service: from.id()}
	switch {
	case from == to && score == -cib.Infinity:
		m.refuse(l.elem, "%s and %s must also run together: remove one of the constraints", l.from, l.to)
	case from == to || score == 0:
		m.same(l.elem, "no effect on %s", from.name)
	case from.tryFollow(to):
		m.addLocationRule(l.from, locationRule{there, score, l.elem})
		m.leavesInPlace(l, score)
		if score == -cib.Infinity && len(m.nodes) > 2 {
			either := func(x *item) bool { return from.has(x) || to.has(x) }
			m.announce(l.elem, gap{anyFailure, either, Restarts | Moves},
				"%s takes its best node, and %s gives way; Pacemaker may choose a free node", to.name, from.name)
		}
	case score == -cib.Infinity: // to follows from already, so it is to that has to keep away.
		if !slices.Contains(to.require, apart) {
			m.differs(l.elem, "%s gives way, not %s, because of their other constraints", to.name, from.name)
		}
		to.tryFollow(from) // It succeeds: the opposite direction has failed because to already follows from.
		m.require(l.to, apart, l.elem)
	default: // to follows from already. Only a preference at the start closes no circle.
		there.Not = score < 0
		from.preferAtStart = append(from.preferAtStart, locationRule{there, max(score, -score), l.elem})
		m.differs(l.elem, "it applies only when %s starts, because %s follows that service", from.name, to.name)
	}
}

// sequence says that an item starts after another one, or stops before it, or both.
type sequence struct {
	link
	starts, stops, mandatory bool
}

// isUpward reports whether an action brings a resource up, as opposed to a stop or a demotion.
func isUpward(action string) bool { return action == "start" || action == "promote" }

func ofRole(action string) bool { return action == "promote" || action == "demote" }

// orders returns the orders between two starts, and between two stops. Those of starts come first.
func (m *importer) orders() []sequence {
	var starts, stops []sequence
	for _, l := range m.groupLinks("ordered") {
		starts = append(starts, sequence{link: l, starts: true, stops: true, mandatory: true})
	}
	for _, o := range m.Orders {
		up, mandatory := isUpward(o.FirstAction), o.Kind == "Mandatory"
		if up != isUpward(o.ThenAction) || m.skipIfLeftOut(o.Elem, o.First, o.Then) {
			continue
		}
		if namesMissingRole(o.FirstAction, o.First) || namesMissingRole(o.ThenAction, o.Then) {
			m.differs(o.Elem, "left out: it names the promotion of a resource without roles, so it orders nothing")
			continue
		}
		waitsForStart := mandatory && up
		if waitsForStart && o.First.Numbered {
			m.differs(o.Elem, "%s needs all instances of %s, and not only one", o.Then.ID, o.First.ID)
		}
		if o.Kind == "Serialize" {
			m.differs(o.Elem, "it orders starts only, and only in this direction")
		}
		// A group starts from its head and stops from its tail. So a start waits for the tail of the first resource,
		// and delays the head of the second one. For stops it is the other way round.
		firstEnd, thenEnd := tail, head
		if !up {
			firstEnd, thenEnd = head, tail
		}
		for _, first := range m.named(o.First, ofRole(o.FirstAction), firstEnd) {
			for _, then := range m.named(o.Then, ofRole(o.ThenAction), thenEnd) {
				if up {
					starts = append(starts, sequence{
						link: link{then, first, o.Elem}, starts: true, stops: o.Symmetrical, mandatory: mandatory,
					})
				} else {
					stops = append(stops, sequence{
						link: link{first, then, o.Elem}, starts: o.Symmetrical, stops: true, mandatory: mandatory,
					})
				}
			}
		}
	}
	return append(starts, stops...)
}

// namesMissingRole reports whether an action is the promotion or demotion of a resource without roles.
func namesMissingRole(action string, r *cib.Resource) bool {
	return ofRole(action) && !r.Top().Promotable
}

// order converts the order o. all has every order, including o.
func (m *importer) order(o sequence, all []sequence) {
	from, to := o.from.service, o.to.service
	needsSeveral := o.mandatory && o.starts && minimum(o.to) > 1
	switch {
	case from == to:
		m.orderWithin(o, all)
	case from.promotes(o.to):
		m.same(o.elem, "service %s promotes it", from.name)
	case from.needs(to) && !needsSeveral: // A condition of require already implies the order.
		if o.mandatory && o.stops {
			o.to.awaited = true
		}
		from.comesFrom(o.elem)
		m.same(o.elem, "require=%q of service %s", to.id(), from.name)
	case !o.starts && slices.Contains(from.depend, to): // An order of stops makes that dependency hard.
		from.hard = addOnce(from.hard, to)
		o.to.awaited = true
		m.same(o.elem, "depend=%q of service %s", to.name, from.name)
	case !o.starts:
		m.differs(o.elem, "left out: services that do not depend on each other stop in any order")
	case from.tryFollow(to):
		m.orderBetween(o)
	case o.mandatory:
		m.refuseCircle(o.link)
	default:
		m.differs(o.elem, "left out, because %s follows %s", to.name, from.name)
	}
}

// orderWithin nests two items of one service. What starts last stops first, so of two opposite orders one must go.
func (m *importer) orderWithin(o sequence, all []sequence) {
	s := o.from.service
	s.comesFrom(o.elem)
	// An address that starts after a promotion may have to stay until after the demotion: standbys replicate through
	// it, and the demotion waits for them (docs/guides/recipes.md). outlives finds the order that says so.
	outlives := func(x sequence) bool {
		return !x.starts && x.from == o.to && x.to.res.Top() == o.from.res.Top()
	}
	addressFollowsRole := o.to.role && !o.stops && m.onlyAddresses(o.from.res.Top())
	restartsAlong := o.mandatory && o.stops
	switch {
	case addressFollowsRole && slices.ContainsFunc(all, outlives):
		m.announce(o.elem, gap{FailedCheck, o.from.is, Restarts | RunsLess}, "the address starts just before the "+
			"promotion, so that it can stop after the demotion; the role restarts with it, "+
			"and does not run without it")
		m.announce(o.elem, gap{FailedCheck | LostRole, s.reliesOn, Restarts}, "the address restarts with the role")
	case !o.to.startsAfter(o.from):
		o.from.after = addOnce(o.from.after, o.to)
		m.same(o.elem, "service %s", s.name)
		if o.starts && !restartsAlong {
			m.announce(o.elem, gap{anyFailure, s.reliesOn, Restarts},
				"%s also stops before %s, and restarts with it", o.from, o.to)
		}
	case o.starts && o.mandatory:
		m.refuse(o.elem, "%s and %s would wait for each other: remove one of the order constraints", o.from, o.to)
	default:
		m.differs(o.elem, "left out: %s starts after %s, so it stops before it", o.to, o.from)
	}
}

func (m *importer) onlyAddresses(r *cib.Resource) bool {
	return !slices.ContainsFunc(m.members(r), func(x *item) bool {
		return !slices.Contains([]string{"IPaddr2", "IPaddr", "IPv6addr", "ip"}, x.res.Type)
	})
}

// minimum returns how many instances of an item must run before what is ordered after it. That is Pacemaker's
// clone-min, but at least 1 and at most the number of nodes, each of which has an entry in x.scores.
func minimum(x *item) int {
	if x.role || x.copies == "" {
		return 1
	}
	return min(max(cib.Score(x.res.Meta.Get("clone-min")), 1), max(len(x.scores), 1))
}

// orderBetween makes a service wait for another one: with after for an optional order, and with depend for a mandatory
// one. If the other service is a clone, the switch decides which of its instances count.
func (m *importer) orderBetween(o sequence) {
	from, to := o.from.service, o.to.service
	from.comesFrom(o.elem)
	if !o.mandatory {
		from.after = addOnce(from.after, to)
		m.same(o.elem, "after=%q of service %s", to.name, from.name)
		if o.stops {
			m.differs(o.elem, "it orders the starts, and not the stops")
		}
		return
	}
	// With interleave, an instance waits only for the instance on its own node.
	interleaved := from.copies() != "" && o.from.res.Meta.Bool("interleave", false) &&
		cib.Bool(o.elem.Get("require-all"), true)
	needed := []*service{to}
	n := minimum(o.to)
	besidePromoted := interleaved && o.to.role // Only the instance beside the promoted one may start.
	switch {
	case besidePromoted && to.copies() == "":
		m.require(o.from, resource.Condition{Service: to.id()}, o.elem)
		if !o.stops {
			m.differs(o.elem, "%s also stops with %s", from.name, to.name)
		}
	case to.copies() == "", interleaved && n == 1:
		m.same(o.elem, "depend=%q of service %s", to.name, from.name)
	case n == 1 && runsEverywhere(o.link):
		m.announce(o.elem, gap{anyFailure, to.reliesOn, Restarts | RunsLess | Moves},
			"%s needs the instance of %s on its own node, and no other", from.name, to.name)
	default:
		needed = m.markers(to, n)
		m.announce(o.elem, gap{anyFailure, to.reliesOn, Restarts},
			"%s depends on empty services that run with instances of %s, and restarts when one moves",
			from.name, to.name)
	}
	o.from.bound = true
	o.to.awaited = o.to.awaited || o.stops
	for _, x := range needed {
		from.depend = addOnce(from.depend, x)
		if o.stops {
			from.hard = addOnce(from.hard, x)
		}
	}
}

// runsEverywhere reports whether the service that is waited for has an instance on each node that may run the waiting
// one. To depend on a clone means the instance on the same node, which is wrong where there may be none.
func runsEverywhere(l link) bool {
	from, to := l.from.service, l.to.service
	if to.copies() != "all" || l.to.role {
		return false
	}
	for _, c := range to.require {
		if c.Service != "" && !slices.Contains(from.require, c) {
			return false
		}
	}
	theirs := to.scores
	for i, score := range from.scores {
		if score >= 0 && theirs[i] < 0 {
			return false
		}
	}
	return true
}

// markers returns n services without resources, and creates those that are missing. Each requires an instance of the
// clone on its node, and no two share a node. So they all run exactly while n instances do, and a service that depends
// on them waits for n instances on any nodes.
func (m *importer) markers(of *service, n int) []*service {
	for len(of.markers) < n {
		x := &service{name: m.uniqueName(of.name + "-up"), require: []resource.Condition{{Service: of.id()}}}
		for _, other := range of.markers {
			x.require = append(x.require, resource.Condition{Not: true, Service: other.id()})
		}
		of.markers = append(of.markers, x)
	}
	return of.markers[:n]
}

// handOver converts an order between a start and a stop. cluster.conf has no such order, but two kinds of condition
// imply one:
//   - If service A requires that B is not on its node, A stops before B starts there.
//   - If A only prefers a node without B, A leaves after B has started there.
func (m *importer) handOver(o cib.Order) {
	for _, first := range m.named(o.First, ofRole(o.FirstAction), head) {
		for _, then := range m.named(o.Then, ofRole(o.ThenAction), head) {
			if isUpward(o.FirstAction) {
				m.startThenStop(first.service, then.service, o)
			} else {
				m.stopThenStart(first, then.service, o)
			}
		}
	}
}

// startThenStop converts an order by which one service stops after another has started. That holds only if then
// prefers nodes without first.
func (m *importer) startThenStop(first, then *service, o cib.Order) {
	if !slices.ContainsFunc(then.prefer, func(rule locationRule) bool { return rule.condition == first.absence() }) {
		m.noHandOver(o)
		return
	}
	then.comesFrom(o.Elem)
	m.same(o.Elem, "prefer of service %s moves it only then", then.name)
}

// stopThenStart lets an item leave a node before a service starts there. If it is kept apart only from what goes with
// that service, such as the address of a promoted database, it is now also kept apart from the service itself.
func (m *importer) stopThenStart(x *item, then *service, o cib.Order) {
	first := x.service
	// between is the index of the first service that goes with then, and that first is already kept apart from.
	between := len(m.services)
	for _, c := range first.require {
		i, known := m.serviceAt[c.Service]
		if known && c.Not && (m.services[i].goesWith(then) || then.goesWith(m.services[i])) {
			between = min(between, i)
		}
	}
	switch {
	case first.excludes(then):
		first.comesFrom(o.Elem)
		m.same(o.Elem, "require of service %s stops it first", first.name)
	case then.excludes(first):
		then.comesFrom(o.Elem)
		m.same(o.Elem, "require of service %s waits for that stop", then.name)
	case between < len(m.services) && first.tryFollow(then):
		m.require(x, then.absence(), o.Elem)
		m.differs(o.Elem, "%s never runs with %s, as it never does with %s; so it stops first",
			first.name, then.name, m.services[between].name)
	default:
		m.noHandOver(o)
	}
}

func (m *importer) noHandOver(o cib.Order) {
	if o.Kind == "Mandatory" {
		m.refuse(o.Elem, "haobox has no order between a start and a stop: keep the two apart with a colocation")
	} else {
		m.differs(o.Elem, "left out: haobox has no order between a start and a stop")
	}
}

// absence returns the condition that holds where a service does not run.
func (s *service) absence() resource.Condition {
	return resource.Condition{Not: true, Service: s.id()}
}

// excludes reports whether a service never runs where another one does.
func (s *service) excludes(other *service) bool { return slices.Contains(s.require, other.absence()) }

// goesWith reports whether a service needs another one on its node, or moves to it.
func (s *service) goesWith(other *service) bool {
	there := resource.Condition{Service: other.id()}
	if s.needs(other) && other.copies() == "" {
		return true
	}
	return slices.ContainsFunc(s.prefer, func(rule locationRule) bool { return rule.condition == there })
}

// writeRelations writes what a service says about nodes and other services.
func (m *importer) writeRelations(elem *xmldoc.Element, s *service) {
	names := func(all []*service) string {
		var words []string
		for _, x := range all {
			words = append(words, x.name)
		}
		return strings.Join(words, " ")
	}
	// Each condition is named once, where it is the strongest.
	seen := map[resource.Condition]bool{}
	conditions := func(all []locationRule) string {
		var words []string
		slices.SortStableFunc(all, func(a, b locationRule) int { return b.score - a.score })
		for _, rule := range all {
			if !seen[rule.condition] {
				seen[rule.condition] = true
				words = append(words, rule.condition.String())
			}
		}
		return strings.Join(words, " ")
	}
	var required []locationRule
	for _, c := range s.require {
		required = append(required, locationRule{condition: c})
	}
	elem.Set("require", conditions(required), "prefer", conditions(s.prefer),
		"prefer_at_start", conditions(s.preferAtStart), "depend", names(s.depend), "after", names(s.after))
	neededClone := func(x *service) bool { return x.copies() != "" && s.needs(x) }
	// depend_mode applies to all dependencies of a service, so one that is hard makes them all "ordered".
	switch {
	case len(s.depend) > 0 && len(s.hard) == 0:
		elem.Set("depend_mode", "soft")
	case len(s.depend) > 0 || slices.ContainsFunc(s.leaders, neededClone):
		elem.Set("depend_mode", "ordered")
	}
	if len(s.hard) > 0 && len(s.hard) < len(s.depend) {
		m.differs(s.items[0].res.Elem, "it stops with all that it depends on, even where the order is not symmetrical")
	}
	m.reportSharedConditions(s)
}

// reportSharedConditions accounts for conditions of one item that now hold for others, which ran without it.
func (m *importer) reportSharedConditions(s *service) {
	if own := slices.DeleteFunc(slices.Clone(s.items), func(x *item) bool { return x.follows }); len(own) > 1 {
		m.announce(own[0].res.Elem, gap{anyFailure, s.reliesOn, anyPlace},
			"%s and %s do not need each other, but now restart and move together, in service %s",
			own[0], own[1], s.name)
	}
	if !slices.ContainsFunc(s.items, func(x *item) bool { return x.bound && x.follows }) {
		return
	}
	for _, x := range s.items {
		if !x.follows {
			m.announce(x.res.Elem, gap{anyFailure, s.reliesOn, Restarts | Moves | RunsLess},
				"it runs only while the conditions of all of service %s hold", s.name)
		}
	}
}
