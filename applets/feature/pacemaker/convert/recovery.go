// This file converts what follows a failure: on-fail, migration-threshold and failure-timeout. Pacemaker recovers each
// resource by itself, and haobox a service or a subtree of it. An item is a primitive, or the promoted role of a
// clone. The items of a service are nested, each inside those that start before it.
//
// In an item, role says that it is a promoted role, and awaited that another service must restart when it does.
//
// m.kept notes a setting that has the same effect as in Pacemaker, and m.differs lists a difference in the report.
// m.announce is m.differs with a gap, which tells the comparison with Pacemaker which differences to expect. Read
// gap{trouble, items, effect} as: after this trouble of one of these items, the two clusters may differ by this
// effect. RunsMore and RunsLess mean that haobox runs more or fewer instances, and anyPlace is any effect but Fences.
// The items are given by a predicate: x.is selects x, x.holds also those inside x, and s.has all of a service.

package convert

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// longestStreak is the most failures in a row that rgmanager allows on one node.
const longestStreak = 10

// threshold returns after how many failures an item leaves its node, or cib.Infinity.
func (x *item) threshold() int {
	if x.role {
		least := cib.Infinity
		for _, p := range x.res.Primitives() {
			least = min(least, (&item{res: p}).threshold())
		}
		return least
	}
	if x.onFail() == "standby" {
		return 1
	}
	if n := cib.Score(x.res.Meta.Get("migration-threshold")); n > 0 {
		return n
	}
	return cib.Infinity
}

// onFail returns the strictest value of on-fail among the monitors of an item. The list begins with the strictest.
func (x *item) onFail() string {
	monitors := x.res.Monitors()
	for _, word := range []string{"fence", "standby", "stop", "restart", "demote", "block", "ignore"} {
		says := func(o cib.Op) bool { return cmp.Or(o.Settings.Get("on-fail"), "restart") == word }
		if slices.ContainsFunc(monitors, says) {
			return word
		}
	}
	return "restart"
}

// policy returns the recovery policy that answers the first failure of an item, if its service has to act.
func (x *item) policy() string {
	switch {
	case x.onFail() == "fence":
		return "fence"
	case x.onFail() == "stop":
		return "disable"
	case x.threshold() == 1:
		return "relocate"
	}
	return "restart"
}

// concernsService reports whether an item cannot be restarted without its service. That is so if another service or a
// promoted role must notice the restart of the item, or the restart of an item inside it.
func (x *item) concernsService() bool {
	hasRoles := x.role || x.res.Top().Promotable
	if x.awaited || hasRoles {
		return true
	}
	return slices.ContainsFunc(x.children, (*item).concernsService)
}

// disablesAlone reports whether the first item of a service must get "disable" as a policy of its own. If the whole
// service had that policy, a failed start of one of its other items would disable it too, instead of trying the next
// node.
func (x *item) disablesAlone() bool { return x.policy() == "disable" && len(x.children) > 0 && !x.role }

// limited reports whether an item leaves its node after some restarts.
func (x *item) limited() bool { return x.threshold() > 1 && x.threshold() < cib.Infinity }

// expiry returns the failure-timeout of an item in seconds, or "".
func (x *item) expiry() string { return seconds(x.res.Meta.Get("failure-timeout")) }

// recovery writes the recovery policy of a service into its element t. roots are its outermost items. If there is only
// one, the service gets the policy of that item.
func (m *importer) recovery(t *xmldoc.Element, s *service, roots []*item) {
	s.recovery = "restart"
	rootDecides := len(roots) == 1 && !roots[0].disablesAlone()
	if rootDecides && roots[0].policy() != s.recovery {
		s.recovery = roots[0].policy()
		t.Set(resource.AttrRecovery, s.recovery)
	}
	// counted are the items whose failures restart the whole service, a limited number of times. The service has only
	// one counter for them, which gets the lowest limit.
	counted := slices.DeleteFunc(slices.Clone(s.items), func(x *item) bool {
		countsRestarts := x.limited() && x.policy() == "restart"
		restartsService := x.concernsService() || slices.Equal(roots, []*item{x})
		return !countsRestarts || !restartsService
	})
	if len(counted) > 0 {
		strictest := slices.MinFunc(counted, func(a, b *item) int { return a.threshold() - b.threshold() })
		t.Set("max_restarts", strconv.Itoa(strictest.threshold()-1), "restart_expire_time", strictest.expiry())
	}
	if len(counted) > 1 {
		m.differs(counted[0].res.Elem, "its failures count together with those of %s", counted[1])
	}
	m.hardRecovery(t, s)
}

// bans lists the differences that follow from Pacemaker's fail counts. Pacemaker bans a node on which a resource has
// failed too often. haobox instead waits for a while, and may then try that node again.
func (m *importer) bans() {
	if len(m.items) == 0 {
		return
	}
	e := m.Configuration.Child("resources")
	const notBanned = "a node where a resource has failed is not banned: an instance is started there again after a " +
		"pause, and a service may come back to it"
	m.announce(e, gap{Banned, anyItem, anyPlace}, notBanned)
	m.announce(e, gap{anyFailure, func(x *item) bool { return x.threshold() < cib.Infinity }, RunsMore}, notBanned)
	m.announce(e, gap{LostRole, func(x *item) bool { return x.threshold() > longestStreak }, anyPlace},
		"a resource that fails 3 times in a row, each soon after its start, leaves its node or pauses; "+
			"a higher migration-threshold raises that to at most %d", longestStreak)
	// This was seen with Pacemaker 3.0.0 on real nodes.
	if promotable := func(x *item) bool { return x.res.Top().Promotable }; slices.ContainsFunc(m.items, promotable) {
		m.announce(e, gap{FailedPromotion, promotable, Restarts},
			"an instance whose promotion fails is demoted and keeps running; Pacemaker restarts it, and may try again")
	}
	const retried = "a resource that starts on no node is tried again after pauses, which can restart what is tied " +
		"to it, and displace what must be apart from it; the rest of its service may end on another node"
	m.announce(e, gap{StartsNowhere, anyItem, Restarts | Moves}, retried)
	m.announce(e, gap{StartsNowhere, m.displaces, RunsLess}, retried)
}

// displaces reports whether another service must give way to that of an item.
func (m *importer) displaces(x *item) bool {
	return slices.ContainsFunc(m.services, func(s *service) bool {
		return slices.Contains(s.require, resource.Condition{Not: true, Service: x.service.id()})
	})
}

// leavesInPlace lists how a colocation between two services differs. In Pacemaker, a node that is banned for the
// dependent item (l.from) also counts against the other one (l.to), which may move. haobox leaves that one in place.
func (m *importer) leavesInPlace(l link, score int) {
	influence := cib.Bool(l.elem.Get("influence"), l.from.res.Meta.Bool("critical", true))
	from, to := l.from.service, l.to.service
	movesPrimary := influence && l.to.copies != "all"
	prefersApart := score < 0 && score > -cib.Infinity
	g := gap{anyFailure, from.has, anyPlace}
	switch {
	case prefersApart:
		m.announce(l.elem, g, "if %s fails on all other nodes, it runs beside %s, which does not move",
			from.name, to.name)
	case movesPrimary && score > 0:
		m.announce(l.elem, g, "if %s fails permanently on its node, that does not move %s", from.name, to.name)
	}
}

// hardRecovery writes what follows a failed stop.
func (m *importer) hardRecovery(t *xmldoc.Element, s *service) {
	// In Pacemaker, a failed stop fences the node, unless on-fail says otherwise, which blocks reports. haobox has
	// one setting for the whole service, so a single item that blocks turns the fencing off.
	blocks := func(x *item) bool {
		settings := m.OpDefaults
		if i := slices.IndexFunc(x.res.Ops, func(o cib.Op) bool { return o.Name == "stop" }); i >= 0 {
			settings = x.res.Ops[i].Settings
		}
		return !x.role && cmp.Or(settings.Get("on-fail"), "fence") != "fence"
	}
	hard := !slices.ContainsFunc(s.items, blocks)
	t.Set("hardrecovery", xmldoc.Flag(hard))
	if hard && s.hasOneNode() {
		m.announce(s.items[0].res.Elem, gap{FailedStop, s.has, anyPlace | Fences},
			"no other node may run it, so a failed stop fences the node only if another service waits for that stop")
	}
	for _, x := range s.items {
		wouldFence := !x.role && !blocks(x)
		if !hard && wouldFence {
			m.announce(x.res.Elem, gap{FailedStop, x.is, anyPlace | Fences},
				"a failed stop does not fence the node, as for the others in service %s", s.name)
		}
		if blocks(x) {
			m.announce(x.res.Elem, gap{FailedStop, x.is, anyPlace},
				"after a failed stop, service %s waits for an administrator; the rest of it stops, "+
					"and so do its dependents", s.name)
		}
	}
}

// hasOneNode reports whether only one node may run a service. Either all others are banned for it by a negative score,
// or it is a clone that must run beside a service that is not a clone. s.leaders are the services that choose their
// nodes before s.
func (s *service) hasOneNode() bool {
	single := func(x *service) bool { return x.copies() == "" && s.needs(x) }
	if s.copies() != "" && slices.ContainsFunc(s.leaders, single) {
		return true
	}
	return len(slices.DeleteFunc(slices.Clone(s.scores), func(score int) bool { return score < 0 })) == 1
}

// neverExpires stands for no failure-timeout, because __max_restarts needs a time.
const neverExpires = "1y"

// subtree writes into the element t of an item how its failure is recovered. whole says that all of its service is
// inside it.
func (m *importer) subtree(t *xmldoc.Element, x *item, whole bool) {
	ignored := x.onFail() == "ignore" || x.onFail() == "block"
	if ignored {
		// With these attributes, only two failures within a second count. Checks are further apart, so none ever does.
		t.Set("__max_failures", "2", "__failure_expire_time", "1")
	}
	switch {
	case whole && x.disablesAlone():
		t.Set("__recovery", x.policy())
	case whole:
		return
	case x.onFail() == "stop":
		t.Set("__independent_subtree", "2") // 2 means non-critical: the service keeps running without it.
		m.announce(x.res.Elem, gap{FailedStart | StartsNowhere, x.holds, anyPlace},
			"if it does not start, the others run without it, and do not try another node")
		if x.neededOutside {
			m.announce(x.res.Elem, gap{anyFailure, x.holds, RunsMore | Restarts},
				"after its failure, only its children stop, and not all of its dependents")
		}
	case x.concernsService():
		needsOwnPolicy := x.policy() != "restart" || x.belowOtherPolicy()
		if !ignored && needsOwnPolicy {
			t.Set("__recovery", x.policy())
		}
		if !ignored && x.policy() == "restart" {
			m.announce(x.res.Elem, gap{FailedCheck, x.is, Restarts},
				"its failure restarts more of service %s than its children", x.service.name)
		}
		m.announce(x.res.Elem, gap{StartsNowhere, x.is, RunsLess},
			"if it starts on no node, all of service %s stays stopped", x.service.name)
	default:
		m.independent(t, x, ignored)
	}
}

// belowOtherPolicy reports whether the service, or an item around x, would answer a failure of x with no restart.
func (x *item) belowOtherPolicy() bool {
	if x.parent == nil {
		return false
	}
	return x.parent.policy() != "restart" || x.parent.belowOtherPolicy()
}

// independent writes an item that is restarted in place up to its own threshold, and that may be left out.
func (m *importer) independent(t *xmldoc.Element, x *item, ignored bool) {
	t.Set("__independent_subtree", "1") // 1 means that it can be restarted without the rest of its service.
	switch {
	case ignored:
		return
	case x.policy() != "restart":
		t.Set("__recovery", x.policy())
	case x.limited():
		t.Set("__max_restarts", strconv.Itoa(x.threshold()-1),
			"__restart_expire_time", cmp.Or(x.expiry(), neverExpires), "__recovery", "relocate")
	}
	if x.neededOutside {
		m.announce(x.res.Elem, gap{StartsNowhere, x.is, RunsMore},
			"if it starts on no node, the services that must run with it run without it")
	}
}

// markNeededOutside sets neededOutside for x, and for the items around it, as far as others need x. Its service must
// be nested.
func (x *item) markNeededOutside() {
	for outer := x; outer != nil && x.awaited; outer = outer.parent {
		outer.neededOutside = true
	}
	for _, l := range x.dependents {
		for outer := x; outer != nil && !l.from.isIn(outer); outer = outer.parent {
			outer.neededOutside = true
		}
	}
}

// otherAnswers says what haobox does instead of the values of on-fail that it lacks.
var otherAnswers = map[string]string{
	"block":   "a failed check is ignored, and the service is still managed",
	"standby": "the service moves, and the node is not put on standby",
	"demote":  "the instance is restarted, not only demoted",
}

// accountOnFail accounts for the setting on-fail of an operation.
func (m *importer) accountOnFail(x *item, o cib.Op, v cib.Value) {
	switch {
	case o.Name == "stop" && slices.Contains([]string{"fence", "block"}, v.Value):
		m.kept(v.Elem)
	case o.Name == "stop":
		m.differs(v.Elem, "after a failed stop, the service waits for an administrator")
	case o.Name != "monitor" && v.Value == "restart":
		m.kept(v.Elem)
	case o.Name != "monitor":
		m.differs(v.Elem, "after a failed start or promotion, the next node is tried")
	case v.Value != x.onFail():
		m.differs(v.Elem, "all checks of a resource share the strictest of their on-fail policies")
	case otherAnswers[v.Value] != "":
		m.announce(v.Elem, gap{FailedCheck | LostRole, x.is, anyPlace}, "%s", otherAnswers[v.Value])
	default:
		m.kept(v.Elem)
	}
}
