package convert

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/haobox/haobox/internal/admin/pacemaker/cib"
)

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

// onFail returns the strictest answer of an item to a failed check.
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

// concernsService reports whether an item cannot be restarted without its service: other services or a role must
// notice that, or that of an item inside it.
func (x *item) concernsService() bool {
	return x.awaited || x.role || x.res.Top().Promotable || slices.ContainsFunc(x.children, (*item).concernsService)
}

// limited reports whether an item leaves its node after some restarts.
func (x *item) limited() bool { return x.threshold() > 1 && x.threshold() < cib.Infinity }

// expiry returns the failure-timeout of an item in seconds, or "".
func (x *item) expiry() string { return seconds(x.res.Meta.Get("failure-timeout")) }

// recovery writes the recovery policy of a service. It is that of the item that all others are inside.
func (m *importer) recovery(t *tag, s *service, roots []*item) {
	s.recovery = "restart"
	if len(roots) == 1 && roots[0].policy() != s.recovery {
		s.recovery = roots[0].policy()
		t.set("recovery", s.recovery)
	}
	counted := slices.DeleteFunc(slices.Clone(s.items), func(x *item) bool {
		return !x.limited() || x.policy() != "restart" || !x.concernsService() && !slices.Equal(roots, []*item{x})
	})
	if len(counted) > 0 {
		strictest := slices.MinFunc(counted, func(a, b *item) int { return a.threshold() - b.threshold() })
		t.set("max_restarts", strconv.Itoa(strictest.threshold()-1), "restart_expire_time", strictest.expiry())
	}
	if len(counted) > 1 {
		m.differs(counted[0].res.Elem, "its failures count together with those of %s", counted[1])
	}
	if resources := m.Doc.Root.Child("configuration").Child("resources"); resources != nil {
		m.differs(resources, "a node where a resource has failed is not banned: it is tried again when no other is left")
		m.differs(resources, "a resource that fails 3 times in a row, each soon after its start, leaves its node or "+
			"pauses; a higher migration-threshold raises that to at most 10")
	}
	m.hardRecovery(t, s)
}

// hardRecovery writes what follows a failed stop.
func (m *importer) hardRecovery(t *tag, s *service) {
	// A failed stop fences the node, unless the operation says otherwise.
	blocks := func(x *item) bool {
		settings := m.OpDefaults
		if i := slices.IndexFunc(x.res.Ops, func(o cib.Op) bool { return o.Name == "stop" }); i >= 0 {
			settings = x.res.Ops[i].Settings
		}
		return !x.role && cmp.Or(settings.Get("on-fail"), "fence") != "fence"
	}
	hard := !slices.ContainsFunc(s.items, blocks)
	t.set("hardrecovery", flag(hard))
	if hard && len(slices.DeleteFunc(s.scores(), func(score int) bool { return score < 0 })) == 1 {
		m.differs(s.items[0].res.Elem,
			"no other node may run it, so a failed stop fences the node only if another service waits for that stop")
	}
	for _, x := range s.items {
		if !hard && !x.role && !blocks(x) {
			m.differs(x.res.Elem, "a failed stop does not fence the node, as for the others in service %s", s.name)
		}
	}
}

// neverExpires stands for no failure-timeout, because __max_restarts needs a time.
const neverExpires = "1y"

// subtree writes how the failure of one item is recovered. whole says that all of its service is inside it.
func (m *importer) subtree(t *tag, x *item, whole bool) {
	ignored := x.onFail() == "ignore" || x.onFail() == "block"
	if ignored { // Two failures within a second would count, and checks are further apart.
		t.set("__max_failures", "2", "__failure_expire_time", "1")
	}
	switch {
	case whole:
		return
	case x.onFail() == "stop":
		t.set("__independent_subtree", "2")
		m.differs(x.res.Elem, "if it does not start, the others run without it, and do not try another node")
		if m.neededOutside(x) {
			m.differs(x.res.Elem, "after its failure, only what is inside it stops, and not all that needs it")
		}
	case x.concernsService():
		if !ignored && (x.policy() != "restart" || x.belowOtherPolicy()) {
			t.set("__recovery", x.policy())
		}
		if !ignored && x.policy() == "restart" {
			m.differs(x.res.Elem, "its failure restarts more of service %s than what is inside it", x.service.name)
		}
		m.differs(x.res.Elem, "if it starts on no node, all of service %s stays stopped", x.service.name)
	default:
		m.independent(t, x, ignored)
	}
}

// belowOtherPolicy reports whether the service, or an item around x, would answer a failure of x with no restart.
func (x *item) belowOtherPolicy() bool {
	return x.parent != nil && (x.parent.policy() != "restart" || x.parent.belowOtherPolicy())
}

// independent writes an item that is restarted in place up to its own threshold, and that may be left out.
func (m *importer) independent(t *tag, x *item, ignored bool) {
	t.set("__independent_subtree", "1")
	switch {
	case ignored:
		return
	case x.policy() != "restart":
		t.set("__recovery", x.policy())
	case x.limited():
		t.set("__max_restarts", strconv.Itoa(x.threshold()-1), "__restart_expire_time", cmp.Or(x.expiry(), neverExpires),
			"__recovery", "relocate")
	}
	if m.neededOutside(x) {
		m.differs(x.res.Elem, "if it starts on no node, the services that must run with it run without it")
	}
}

// neededOutside reports whether an item, or one inside it, is needed by one that is not inside it.
func (m *importer) neededOutside(x *item) bool {
	return slices.ContainsFunc(x.service.items, func(y *item) bool { return y.awaited && y.isIn(x) }) ||
		slices.ContainsFunc(m.ties(), func(t link) bool { return t.to.isIn(x) && !t.from.isIn(x) })
}

// otherAnswers says what haobox does instead of the values of on-fail that it lacks.
var otherAnswers = map[string]string{
	"block":   "a failed check is ignored, and the service is still managed",
	"standby": "the service moves, and the node is not put on standby",
	"demote":  "the copy is restarted, not only demoted",
}

// accountOnFail judges the setting on-fail of an operation.
func (m *importer) accountOnFail(x *item, o cib.Op, v cib.Value) {
	switch {
	case o.Name == "stop" && (v.Value == "fence" || v.Value == "block"), o.Name != "stop" && v.Value == "restart" &&
		(o.Name != "monitor" || x.onFail() == v.Value):
		m.kept(v.Elem)
	case o.Name == "stop":
		m.differs(v.Elem, "after a failed stop, the service waits for a person")
	case o.Name != "monitor":
		m.differs(v.Elem, "after a failed start or promotion, the next node is tried")
	case v.Value != x.onFail():
		m.differs(v.Elem, "all checks of a resource have one answer to a failure, the strictest")
	case otherAnswers[v.Value] != "":
		m.differs(v.Elem, "%s", otherAnswers[v.Value])
	default:
		m.kept(v.Elem)
	}
}
