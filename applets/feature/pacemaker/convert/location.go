// This file converts the location constraints. An item is a primitive, or the promoted role of a clone. A rule that
// gives a fixed answer for each node is added to the item's scores, which later become a failover domain. A rule on
// attributes that may change becomes a condition, which rgmanager evaluates at run time.
//
// To account for an element of the CIB means to put it on a list of the import's report: m.same and m.kept for what
// works as before, m.differs for what changes, and m.refuse for what cannot be converted.
//
// The CIB is Pacemaker's configuration, and a primitive is a single resource in it. m.members returns the items of a
// resource's primitives. A ban is the score -cib.Infinity. A node's permanent attributes are in the configuration, and
// its transient ones in the status, where agents set them.

package convert

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// locationRule gives a score to the nodes on which a condition holds.
type locationRule struct {
	condition resource.Condition
	score     int
	// elem is the constraint.
	elem *xmldoc.Element
}

// afterScores is the text that says how the preference for a node differs in a service with a promoted role.
const afterScores = "for the promotion it only decides between equal scores of the agent"

// skipIfLeftOut reports whether the constraint e names a resource that is in no service. If so, it accounts for the
// constraint, and the caller must skip it.
func (m *importer) skipIfLeftOut(e *xmldoc.Element, resources ...*cib.Resource) bool {
	for _, r := range resources {
		all := r.Primitives()
		isFenceDevice := len(all) > 0 && all[0].IsFenceDevice()
		if isFenceDevice && len(m.members(r)) == 0 {
			m.same(e, "not needed: every node can use every fence device, and none fences itself")
			return true
		}
		if len(m.members(r)) == 0 {
			m.differs(e, "left out, because %s is left out", r.ID)
			return true
		}
	}
	return false
}

// locations gives the items their scores and location rules.
func (m *importer) locations() {
	for _, r := range m.Primitives() {
		if name := r.PingAttribute(); name != "" {
			m.pings[name] = append(m.pings[name], r)
		}
	}
	// A constraint that names no resource is not among those that are converted later, so each one is first listed as
	// unchanged. The later steps add to that.
	for _, e := range m.Configuration.Child("constraints").Elements() {
		if slices.Contains([]string{"rsc_location", "rsc_colocation", "rsc_order"}, e.Name) {
			m.overridden(e)
		}
	}
	for _, l := range m.Locations {
		if m.skipIfLeftOut(l.Elem, l.Resource) {
			continue
		}
		role := m.roles[l.Resource.Top()]
		if l.Role == cib.Promoted && role == nil {
			m.same(l.Elem, "no effect, because %s has no roles", l.Resource.ID)
			continue
		}
		// A constraint on an ordered group applies to its head, the first member, which the others follow.
		items := m.named(l.Resource, l.Role == cib.Promoted, head)
		// A preference for the instances of a clone also counts for the node on which one is promoted.
		countsForPromotion := l.Role == cib.Started && l.Score > 0
		if role != nil && countsForPromotion {
			items = append(items, role)
		}
		for _, rule := range alternatives(l) {
			for _, x := range items {
				m.locate(x, l, rule)
			}
		}
	}
	if !m.Properties.Bool("symmetric-cluster", true) {
		m.optIn()
	}
	m.health()
	m.exclusive()
}

// exclusive bans the nodes that only vote, and those that resource-discovery="exclusive" does not name. That setting
// counts only for a resource that is in no group or clone, or for the outermost group or clone.
func (m *importer) exclusive() {
	only := map[*cib.Resource][]cib.Location{}
	for _, l := range m.Locations {
		word := cmp.Or(l.Elem.Get("resource-discovery"), "always")
		if word != "always" && len(m.members(l.Resource)) > 0 {
			m.differs(l.Elem, "its agent may also be called on the nodes that never run %s", l.Resource.ID)
		}
		if word == "exclusive" && l.Role != cib.Promoted {
			only[l.Resource] = append(only[l.Resource], l)
			if len(subjects(l.Rule)) > 0 {
				m.differs(l.Elem, "the nodes that may run %s are fixed as they are now", l.Resource.ID)
			}
		}
	}
	for _, x := range m.items {
		for i, n := range m.nodes {
			constraints := only[x.res.Top()]
			namesNode := func(l cib.Location) bool { return l.Rule.Holds(n) }
			unnamed := constraints != nil && !slices.ContainsFunc(constraints, namesNode)
			onlyVotes := n.Elem.Get("type") == "ping" // Such a node counts for quorum, and runs no resources.
			if onlyVotes || unnamed {
				x.scores[i] = -cib.Infinity
			}
		}
	}
}

// health keeps the items off nodes whose health attributes ban them. It knows only those that nodes have now.
func (m *importer) health() {
	strategy, _ := m.Properties.Find("node-health-strategy")
	// These are the values of a health attribute that ban a node. Without one of these strategies, there are none.
	// The report lists every strategy but "none" as a difference, together with the other properties of the cluster.
	colours := map[string][]string{"migrate-on-red": {"red"}, "only-green": {"red", "yellow"}}[strategy.Value]
	var names []string
	for _, n := range m.nodes {
		names = slices.AppendSeq(slices.AppendSeq(names, maps.Keys(n.Attributes)), maps.Keys(n.Transient))
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		for _, x := range m.items {
			if !strings.HasPrefix(name, "#health") || x.res.Meta.Bool("allow-unhealthy-nodes", false) {
				continue
			}
			for _, colour := range colours {
				x.rules = append(x.rules,
					locationRule{resource.Condition{Attribute: name, Value: colour}, -cib.Infinity, strategy.Elem})
			}
		}
	}
}

// alternatives splits a ban whose rule is an "or" into one rule for each attribute. That is equivalent only for a ban,
// because finite scores would add up where several of the rules hold. Other rules are returned whole.
func alternatives(l cib.Location) []cib.Rule {
	if !l.Rule.Any || l.Score > -cib.Infinity {
		return []cib.Rule{l.Rule}
	}
	return byAttribute(l.Rule)
}

// subjects returns the attributes of a rule that can change while the cluster runs, each once.
func subjects(r cib.Rule) []string {
	names := slices.DeleteFunc(r.Attributes(), func(name string) bool {
		return slices.Contains([]string{"#uname", "#id", "#kind"}, name)
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// locate applies one rule of a constraint to an item. It takes the first way that fits:
//
//  1. A rule on one attribute becomes a simple condition.
//  2. A ban, or a rule on attributes that may change, becomes a combination of conditions.
//  3. The rule is evaluated now for each node, and added to the scores. That is refused if an attribute may change.
func (m *importer) locate(x *item, l cib.Location, rule cib.Rule) {
	names := subjects(rule)
	if m.bansUnscored(x, l, rule) {
		m.same(l.Elem, "not needed: an instance without a promotion score is never promoted")
		return
	}
	m.reportUnweighed(x, l)
	if l.ScoreAttribute != "" && !slices.Contains(names, l.ScoreAttribute) {
		names = append(names, l.ScoreAttribute)
	}
	if len(names) == 1 && m.convertSimpleRule(x, l, rule, names[0]) {
		return
	}
	// A preference by attributes that only people set is written out, because its score adds up with the others.
	fixed := l.Score > -cib.Infinity && !slices.ContainsFunc(names, func(n string) bool { return !m.isPermanent(n) })
	needsCondition := len(names) > 0 && !fixed
	if needsCondition && m.convertCombinedRule(x, l, rule) {
		return
	}
	for _, name := range names {
		if !m.isPermanent(name) {
			m.refuse(l.Elem, "a condition can only ask whether %s is set, or has one value: simplify the rule", name)
			return
		}
		m.differs(l.Elem, "it is expanded for the values that %s has now", name)
	}
	for i, n := range m.nodes {
		if rule.Holds(n) {
			x.scores[i] = cib.Add(x.scores[i], l.ScoreOn(n))
		}
	}
	m.same(l.Elem, "a failover domain")
	if x.role && l.Score > 0 {
		m.differs(l.Elem, afterScores)
	}
}

// bansUnscored reports whether a rule only keeps the promoted role from the instances that have no promotion score.
func (m *importer) bansUnscored(x *item, l cib.Location, rule cib.Rule) bool {
	if !x.role || l.Score != -cib.Infinity {
		return false
	}
	names := subjects(rule)
	isScore := func(p *item) bool { return slices.Equal(names, []string{"master-" + p.res.ID}) }
	if !slices.ContainsFunc(m.members(x.res), isScore) {
		return false
	}
	// names is now the one attribute with the promotion score. The rule must spare the nodes that have a score.
	return !rule.Holds(withValue(names[0], "0")) && !rule.Holds(withValue(names[0], "1"))
}

// reportUnweighed lists a difference for a finite negative score, which Pacemaker weighs against a stickiness or a
// promotion score, and haobox does not.
func (m *importer) reportUnweighed(x *item, l cib.Location) {
	switch {
	case l.Score >= 0 || l.Score == -cib.Infinity:
		return
	case x.role:
		m.differs(l.Elem, "a higher promotion score does not outweigh it")
	case x.stickiness() >= -l.Score:
		m.differs(l.Elem, "the stickiness of %s does not outweigh it", x)
	}
}

// isPermanent reports whether an attribute is set by people: some node has it in the configuration, and none in the
// status.
func (m *importer) isPermanent(name string) bool {
	return slices.ContainsFunc(m.nodes, func(n *cib.Node) bool { return n.Attributes[name] != "" }) &&
		!slices.ContainsFunc(m.nodes, func(n *cib.Node) bool { return n.Transient[name] != "" })
}

// withValue returns a node that has one attribute, or none for "".
func withValue(name, value string) *cib.Node {
	if value == "" {
		return &cib.Node{}
	}
	return &cib.Node{Attributes: map[string]string{name: value}}
}

// isTestable reports whether a condition can ask for an attribute.
func isTestable(name string) bool {
	own := strings.HasPrefix(name, "#") && !strings.HasPrefix(name, "#health") // Pacemaker computes those
	validName := resource.IsAttributeName(name) && !strings.Contains(name, ":")
	return validName && !own
}

// convertSimpleRule gives an item the condition that is equivalent to a rule on one attribute. It reports false if
// there is no such condition.
func (m *importer) convertSimpleRule(x *item, l cib.Location, rule cib.Rule, name string) bool {
	if !isTestable(name) || slices.ContainsFunc(rule.Attributes(), func(other string) bool { return other != name }) {
		return false
	}
	// The value of the attribute is the score. A permanent one is left to the caller, which adds it to the fixed
	// scores. For one that changes, the nearest condition is that it is set, with the best score that a node has now.
	if l.ScoreAttribute != "" {
		if m.isPermanent(name) {
			return false
		}
		score := 0
		for _, n := range m.nodes {
			score = max(score, l.ScoreOn(n))
		}
		// If no node has a positive value now, the preference is the strongest possible.
		x.rules = append(x.rules, locationRule{resource.Condition{Attribute: name}, cmp.Or(score, cib.Infinity),
			l.Elem})
		m.differs(l.Elem, "all values of %s but 0 are equally good", name)
		return true
	}
	condition, except, found := m.conditionFor(rule, name)
	if found {
		x.rules = append(x.rules, locationRule{condition, l.Score, l.Elem})
	}
	if found && except != "" {
		m.differs(l.Elem, "it gives the opposite answer where %s is %s", name, except)
	}
	return found
}

// conditionFor searches for a condition that is equivalent to a rule on one attribute. A condition can only ask
// whether the attribute is set, or has one value, or the opposite. So conditionFor tries each such condition on sample
// values, and takes the first that agrees with the rule on all of them.
//
// To haobox, an attribute that is 0 is not set, and to Pacemaker it is. If no condition fits, the search is repeated
// without the sample "not set", and then without "0". except names the sample that had to be skipped.
func (m *importer) conditionFor(rule cib.Rule, name string) (c resource.Condition, except string, found bool) {
	// candidates are the values that a condition may ask for; "" asks whether the attribute is set. For the attribute
	// of a ping resource, the samples are only the values that can occur.
	candidates, samples := []string{""}, m.pingValues(name)
	pinged := samples != nil
	if !pinged {
		samples = []string{"1", "2", strconv.Itoa(cib.Infinity)}
	}
	for _, n := range m.nodes {
		value, _ := n.Attribute(name)
		samples = append(samples, value)
	}
	for _, v := range rule.Values() {
		if !strings.ContainsAny(v, " \t\n") {
			candidates = append(candidates, v)
		}
		if !pinged {
			samples = append(samples, v, justAbove(v))
		}
	}
	const notSet = ""
	samples = append(samples, notSet, "0")
	for _, pass := range []struct {
		except  string
		samples []string
	}{{"", samples}, {"not set", allBut(samples, notSet)}, {"0", allBut(samples, "0")}} {
		for _, value := range candidates {
			for _, not := range []bool{false, true} {
				condition := resource.Condition{Not: not, Attribute: name, Value: value}
				if agrees(condition, rule, pass.samples) {
					return condition, pass.except, true
				}
			}
		}
	}
	return c, "", false
}

// justAbove returns a value that closely follows v. As a sample, it tells a range from the single value at its end.
func justAbove(v string) string {
	if n, err := strconv.Atoi(v); err == nil {
		return strconv.Itoa(n + 1)
	}
	return v + "1"
}

// allBut returns a copy of samples without one value.
func allBut(samples []string, value string) []string {
	return slices.DeleteFunc(slices.Clone(samples), func(v string) bool { return v == value })
}

// agrees reports whether a condition on one attribute and a rule give the same answer for each of the samples. The
// sample "" stands for "not set".
func agrees(c resource.Condition, rule cib.Rule, samples []string) bool {
	for _, v := range samples {
		holds := c.Holds(func(string) (string, bool) { return v, v != "" })
		if holds != rule.Holds(withValue(c.Attribute, v)) {
			return false
		}
	}
	return true
}

// pingValues returns the values but 0 that a ping resource gives an attribute, or nil if none sets it. The value is
// the number of hosts that answer, times the multiplier.
func (m *importer) pingValues(name string) (all []string) {
	for _, r := range m.pings[name] {
		for i := range strings.Fields(r.Params.Get("host_list")) {
			all = append(all, strconv.Itoa((i+1)*cib.Score(cmp.Or(r.Params.Get("multiplier"), "1"))))
		}
	}
	return all
}

// optIn bans the nodes that no constraint gives to a resource, as Pacemaker does with symmetric-cluster=false.
func (m *importer) optIn() {
	for _, x := range m.items {
		for i, n := range m.nodes {
			if !x.role && !m.Offered(x.res, n) {
				x.scores[i] = -cib.Infinity
			}
		}
		for _, w := range x.rules {
			m.differs(w.elem, "in an opt-in cluster, the nodes that may run a service are fixed as they are now")
		}
	}
}
