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
		return cib.Infinity // its failures are those of a copy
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

// concernsService reports whether a failure of an item, or of one inside it, must reach the service.
func (x *item) concernsService() bool {
	return x.threshold() < cib.Infinity || x.onFail() == "fence" || x.awaited || x.role ||
		x.res.Top().Promotable || slices.ContainsFunc(x.children, (*item).concernsService)
}

// recovery writes the recovery policy of a service. The strictest of its items counts.
func (m *importer) recovery(t *tag, s *service, roots []*item) {
	strictest := slices.MinFunc(s.items, func(a, b *item) int { return a.threshold() - b.threshold() })
	switch n := strictest.threshold(); {
	case slices.ContainsFunc(s.items, func(x *item) bool { return x.onFail() == "fence" }):
		t.set("recovery", "fence")
	case len(roots) == 1 && roots[0].onFail() == "stop":
		t.set("recovery", "disable")
	case n == 1:
		t.set("recovery", "relocate")
	case n < cib.Infinity:
		t.set("max_restarts", strconv.Itoa(n-1),
			"restart_expire_time", seconds(strictest.res.Meta.Get("failure-timeout")))
	}
	s.recovery = t.get("recovery")
	if v, _ := strictest.res.Meta.Find("migration-threshold"); v.Elem != nil && strictest.threshold() < cib.Infinity {
		m.differs(v.Elem, "the failures of a service count together, and the node that it leaves is not banned")
	}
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
	for _, x := range s.items {
		if !hard && !x.role && !blocks(x) {
			m.differs(x.res.Elem, "a failed stop does not fence the node, as for the others in service %s", s.name)
		}
	}
}

// subtree writes how the failure of one item is recovered. whole says that all of its service is inside it.
func (m *importer) subtree(t *tag, x *item, whole bool) {
	switch word := x.onFail(); {
	case word == "ignore" || word == "block":
		// Two failures within a second would count, and checks are further apart.
		t.set("__max_failures", "2", "__failure_expire_time", "1")
	case word == "stop" && !whole:
		t.set("__independent_subtree", "2")
		if m.neededOutside(x) {
			m.differs(x.res.Elem, "after its failure, only what is inside it stops, and not all that needs it")
		}
	case !whole && !x.concernsService():
		t.set("__independent_subtree", "1")
	case x.service.recovery == "fence" && word != "fence":
		m.differs(x.res.Elem, "its failure fences the node, too: service %s has one recovery policy", x.service.name)
	case x.service.recovery == "disable" && word != "stop":
		m.differs(x.res.Elem, "its failure disables service %s, which has one recovery policy", x.service.name)
	case whole:
		return
	case word != "fence" && x.threshold() > 1:
		m.differs(x.res.Elem, "its failure restarts more of service %s than what is inside it", x.service.name)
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
