// This file decides which items share a service, and how they are nested. An item is a primitive, or the promoted role
// of a clone. Pacemaker places each item by itself, and haobox each service as a whole.
//
// m.differs lists a difference from Pacemaker in the report. m.announce is m.differs with a gap, which tells the
// comparison with Pacemaker which differences to expect.
//
// Scores are Pacemaker's, and are listed in the order of m.nodes. A negative one bans the node. A constraint on a
// group means either its first member (head) or its last one (tail). A "numbered" clone is a globally unique one.

package convert

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// service is a service of cluster.conf.
type service struct {
	name string
	// items are in the order of the file. There is at least one. All have the same copies, stopped and frozen, so the
	// first one speaks for the service.
	items []*item
	// scores has the sum of the scores of the items for each node.
	scores []int
	// leaders are the services that choose their nodes before this one, and followers those that it is a leader of.
	leaders, followers []*service
	// locations are the location constraints that name its items, in the order of the file.
	locations []*cib.Location
	// depend and after are as in cluster.conf. hard has those of depend whose stop stops this service.
	depend, hard, after []*service
	require             []resource.Condition
	// prefer has the conditions of prefer and prefer_at_start, with positive scores.
	prefer, preferAtStart []locationRule
	// markers are the services without resources that show that instances of this one run.
	markers []*service
	// sources are the IDs of the constraints that it comes from.
	sources []string
	// recovery is as in cluster.conf.
	recovery string
}

func (s *service) id() string { return "service:" + s.name }

// copies returns the attribute of cluster.conf that makes a service a clone, or "" if it runs once.
func (s *service) copies() string { return s.items[0].copies }

// add moves an item into the service.
func (s *service) add(x *item) {
	if len(s.items) == 0 {
		s.scores = make([]int, len(x.scores))
	}
	x.service, s.items = s, append(s.items, x)
	for i, score := range x.scores {
		s.scores[i] = cib.Add(s.scores[i], score)
	}
}

func (s *service) stickiness() (sum int) {
	for _, x := range s.items {
		sum = cib.Add(sum, x.stickiness())
	}
	return sum
}

// comesFrom adds the ID of a constraint to s.sources. It ignores other elements, such as groups.
func (s *service) comesFrom(e *xmldoc.Element) {
	if id := e.Get("id"); strings.HasPrefix(e.Name, "rsc_") && !slices.Contains(s.sources, id) {
		s.sources = append(s.sources, id)
	}
}

// link relates two items. For a colocation, from must run with to. For an order, from starts after to.
type link struct {
	from, to *item
	// elem is the constraint, or the group.
	elem *xmldoc.Element
}

// groupLinks returns the links between the members of the groups that have an option, "ordered" or "collocated".
func (m *importer) groupLinks(option string) (all []link) {
	last := map[*cib.Resource]*item{}
	for _, x := range m.items {
		group := x.res.Parent
		inGroup := group != nil && group.Kind == cib.Group
		if inGroup && groupOption(group, option) {
			if last[group] != nil {
				all = append(all, link{x, last[group], group.Elem})
			}
			last[group] = x
		}
	}
	return all
}

// mandatoryColocations returns the links between items that must run together, because of a group or a colocation with
// an infinite score. It leaves out the colocations that a link cannot express.
func (m *importer) mandatoryColocations() []link {
	all := m.groupLinks("collocated")
	for _, c := range m.Colocations {
		namesUnpromoted := c.DependentRole == cib.Unpromoted || c.PrimaryRole == cib.Unpromoted
		expressible := !namesUnpromoted && !c.Primary.Numbered
		if c.Score == cib.Infinity && expressible {
			all = append(all, m.colocated(c)...)
		}
	}
	return all
}

// colocated returns the links between the items that a colocation names.
func (m *importer) colocated(c cib.Colocation) (all []link) {
	which := tail // A mandatory colocation needs all of a group, so it is about the member that starts last.
	if c.Score < cib.Infinity {
		which = head
	}
	for _, from := range m.named(c.Dependent, c.DependentRole == cib.Promoted, head) {
		for _, to := range m.named(c.Primary, c.PrimaryRole == cib.Promoted, which) {
			all = append(all, link{from, to, c.Elem})
		}
	}
	return all
}

// formServices puts the items into services. The primitives of a clone share one. So do items that must run together,
// unless one of them would often run without the other.
func (m *importer) formServices() {
	m.together = m.mandatoryColocations()
	for _, l := range m.together {
		l.to.dependents = append(l.to.dependents, l)
	}
	for _, x := range m.items {
		new(service).add(x)
		bannedEverywhere := len(x.scores) > 0 && slices.Max(x.scores) < 0
		if bannedEverywhere && !x.stopped {
			x.stopped = true
			m.differs(x.res.Elem, `no node may run %s, so its service has autostart="0"`, x)
		}
	}
	for _, x := range m.items {
		if x.stopped {
			x.spreadStop()
		}
	}
	// Merge the services of the items that belong together.
	for _, l := range m.together {
		if a, b := l.from.service, l.to.service; a != b && belongTogether(l) {
			for _, x := range a.items {
				b.add(x)
			}
		}
	}
	// List the services that are left, each with its items in the order of the file.
	listed := map[*service]bool{}
	for _, x := range m.items {
		if !listed[x.service] {
			listed[x.service] = true
			m.services = append(m.services, x.service)
			x.service.items = nil
		}
		x.service.add(x)
	}
	for i, s := range m.services {
		s.name = m.newName(s)
		m.serviceAt[s.id()] = i
	}
}

// spreadStop marks each item as stopped that must run with x, directly or not. A colocation with a clone does not
// count, unless it stands for a group.
func (x *item) spreadStop() {
	for _, l := range x.dependents {
		counts := !l.touchesClone() || l.elem.Name == "group"
		if counts && !l.from.stopped {
			l.from.stopped = true
			l.from.spreadStop()
		}
	}
}

// touchesClone reports whether one of the two items runs on several nodes.
func (l link) touchesClone() bool { return l.from.copies != "" || l.to.copies != "" }

// belongTogether reports whether the items of a mandatory colocation can share a service.
func belongTogether(l link) bool {
	ofOneClone := l.elem.Name == "group" && l.from.copies != "" // Both are members of a cloned group.
	if l.from.stopped != l.to.stopped || l.from.frozen != l.to.frozen {
		return false
	}
	if l.touchesClone() && !ofOneClone {
		return false
	}
	// Pacemaker's option influence, whose default is the meta attribute critical, says whether failures of l.from may
	// move l.to. In a shared service they would.
	if !ofOneClone && !cib.Bool(l.elem.Get("influence"), l.from.res.Meta.Bool("critical", true)) {
		return false
	}
	if ofOneClone && l.from.res.Top().Promotable { // A <promote> names only one service, so that must have them all.
		return true
	}
	// A shared service can use only the nodes that both items may use. own counts the nodes of l.to, and both counts
	// those that are left. Sharing is fine if no node is lost, or if a spare node remains. Otherwise l.to needs a
	// service of its own, so that it can fail over without l.from.
	own, both := 0, 0
	dependent := l.from.service.scores
	for i, score := range l.to.service.scores {
		if score >= 0 {
			own++
		}
		if score >= 0 && cib.Add(score, dependent[i]) >= 0 {
			both++
		}
	}
	keepsSpareNode := both > 1 && !ofOneClone
	return both == own || keepsSpareNode
}

// maxName is the longest name of a service. It leaves room for "service:" and a number in resource.RGNameMax.
const maxName = resource.RGNameMax - len("service:-999")

// newName names a service after its group or clone, else after its role, else after its last resource.
func (m *importer) newName(s *service) string {
	name := s.items[len(s.items)-1].res.ID
	if i := slices.IndexFunc(s.items, func(x *item) bool { return x.role }); i >= 0 {
		name = strings.TrimSuffix(s.items[i].res.ID, "-clone") + "-promoted"
	}
	for _, x := range s.items {
		if x.res.Parent != nil && m.members(x.res.Unit())[0] == x {
			name = x.res.Unit().ID
			break
		}
	}
	return m.uniqueName(name)
}

// notInNames replaces what the name of a service cannot have.
var notInNames = strings.NewReplacer(":", "-", "@", "-", " ", "-", "=", "-")

// uniqueName makes a valid name of a service that no other has, and reserves it.
func (m *importer) uniqueName(name string) string {
	name = notInNames.Replace(name)
	name = strings.ToValidUTF8(name[:min(len(name), maxName)], "")
	unique := name
	for n := 2; m.names[strings.ToLower(unique)]; n++ {
		unique = fmt.Sprintf("%s-%d", name, n)
	}
	m.names[strings.ToLower(unique)] = true
	return unique
}

// search visits the nodes of a graph that can be reached from one of them, the nearest first.
type search[T comparable] struct {
	seen map[T]bool
	todo []T
	next func(T) []T
}

func newSearch[T comparable](from T, next func(T) []T) *search[T] {
	return &search[T]{seen: map[T]bool{from: true}, todo: []T{from}, next: next}
}

// step adds the neighbours of one more node to seen. It reports false if no node was left, so that seen is complete.
func (s *search[T]) step() bool {
	if len(s.todo) == 0 {
		return false
	}
	for _, x := range s.next(s.todo[0]) {
		if !s.seen[x] {
			s.seen[x] = true
			s.todo = append(s.todo, x)
		}
	}
	s.todo = s.todo[1:]
	return true
}

// reachable reports whether to can be reached from a node of a graph.
func reachable[T comparable](from, to T, next func(T) []T) bool {
	s := newSearch(from, next)
	for !s.seen[to] {
		if !s.step() {
			return false
		}
	}
	return true
}

// startsAfter reports whether an item is y, or waits for it within their service.
func (x *item) startsAfter(y *item) bool {
	return reachable(x, y, func(z *item) []*item { return z.after })
}

// isIn reports whether an item is y, or nested in it.
func (x *item) isIn(y *item) bool {
	if x == nil {
		return false
	}
	return x == y || x.parent.isIn(y)
}

// nest makes a tree of the items of a service, in which each is inside all that start before it. It returns the roots.
// An item that waits for two branches joins them to one.
func (m *importer) nest(s *service) (roots []*item) {
	var sorted []*item
	position := map[*item]int{} // in sorted
	var place func(x *item)
	place = func(x *item) {
		if _, placed := position[x]; placed {
			return
		}
		for _, y := range x.after {
			place(y)
		}
		// outer has the items that x starts after, and those around them, in start order. They are linked into one
		// chain, with x as its innermost item.
		var outer []*item
		for _, y := range x.after {
			for ; y != nil; y = y.parent {
				outer = append(outer, y)
			}
		}
		slices.SortFunc(outer, func(a, b *item) int { return position[a] - position[b] })
		var parent *item
		for _, y := range append(slices.Compact(outer), x) {
			y.parent, parent = parent, y
		}
		position[x] = len(sorted)
		sorted = append(sorted, x)
	}
	for _, x := range s.items {
		place(x)
	}
	for _, x := range sorted {
		x.markNeededOutside()
		if x.parent == nil {
			roots = append(roots, x)
			continue
		}
		x.parent.children = append(x.parent.children, x)
		// Joining two branches has put x inside an item that it did not wait for under Pacemaker.
		if !x.startsAfter(x.parent) {
			encloses := func(y *item) bool { return x.parent.isIn(y) }
			m.announce(x.res.Elem, gap{after: anyFailure, of: encloses, effect: Restarts | RunsLess},
				"%s now comes after %s, and restarts with it", x, x.parent)
		}
	}
	return roots
}

// writeServices fills the element rm.
func (m *importer) writeServices(rm *xmldoc.Element) {
	m.assignLocations()
	for _, x := range m.items {
		m.priorities = append(m.priorities, x.priority())
	}
	slices.Sort(m.priorities)
	m.priorities = slices.Compact(m.priorities)
	// services only collects the elements, so that they can follow the domains and the defaults in rm.
	domains, services := xmldoc.NewElement("failoverdomains"), xmldoc.NewElement("rm")
	for _, s := range m.services {
		elem := services.Add("service", "name", s.name, "copies", s.copies(), "domain", m.domain(domains, s))
		if s.items[0].stopped {
			elem.Set("autostart", "0")
		}
		if s.items[0].frozen {
			m.result.Frozen = append(m.result.Frozen, s.id())
		}
		m.writeRelations(elem, s)
		m.writeUses(elem, s)
		roots := m.nest(s)
		m.recovery(elem, s, roots)
		for _, x := range roots {
			m.writeItem(elem, x, len(roots) == 1)
		}
		elem.Note = sourceComment(s)
		for _, marker := range s.markers {
			markerElem := services.Add("service", "name", marker.name)
			markerElem.Note = "It runs where an instance of " + s.name + " does. " +
				"Its dependents need no instance on their own node."
			m.writeRelations(markerElem, marker)
			markerElem.Set("depend_mode", "ordered")
		}
	}
	if len(domains.Elements()) > 0 {
		rm.Append(domains)
	}
	defaults := rm.Add("resource-defaults")
	defaults.Note = "As under Pacemaker, standby empties a node, and no agent is asked for validate-all."
	defaults.Add("service", "on_standby", "stop")
	defaults.Add("ocf", "validate", "0")
	for _, s := range services.Elements() {
		rm.Append(s)
	}
}

// sourceComment names the resources and constraints that a service comes from.
func sourceComment(s *service) string {
	var words []string
	for _, x := range s.items {
		name := describe(x.res.Top().Elem)
		if x.role {
			name = "the promoted role of " + x.res.ID
		}
		if !slices.Contains(words, name) {
			words = append(words, name)
		}
	}
	for i, id := range s.sources {
		if i == 0 {
			id = "constraints " + id
		}
		words = append(words, id)
	}
	// Join the words, and wrap the lines so that they fit into an XML comment.
	text, width := words[0], len(words[0])
	for _, word := range words[1:] {
		separator := ", "
		width += len(separator + word)
		if width > layout.Width-len("    <!--  -->") {
			separator, width = ",\n     ", len(word)
		}
		text += separator + word
	}
	return text
}

// writeUses writes how much of a node's capacity a service takes, and its priority if it takes any. Pacemaker places
// the higher priority first, and haobox the lower one, so the priority becomes a rank that counts from 1.
func (m *importer) writeUses(elem *xmldoc.Element, s *service) {
	var uses []resource.Amount
	own := 0
	for _, x := range s.items {
		own = max(own, x.priority())
		if !x.role {
			uses = append(uses, m.amounts(x.res.Utilization)...)
		}
	}
	elem.Set("uses", formatAmounts(uses))
	if len(uses) > 0 && own > 0 {
		lower, _ := slices.BinarySearch(m.priorities, own)
		elem.Set("priority", strconv.Itoa(len(m.priorities)-lower))
	}
}

// domain returns the name of the failover domain of a service, or "" if it needs none. It adds the domain to list,
// unless an equal one is there already.
func (m *importer) domain(list *xmldoc.Element, s *service) string {
	scores := s.scores
	// ranks has the different scores of the nodes that are not banned, the best first.
	ranks := slices.DeleteFunc(slices.Clone(scores), func(score int) bool { return score < 0 })
	restricted := len(ranks) < len(scores)
	slices.SortFunc(ranks, func(a, b int) int { return b - a })
	ranks = slices.Compact(ranks)
	ordered := len(ranks) > 1 && s.copies() != "all"
	needed := ordered || restricted
	if len(ranks) == 0 || !needed {
		return ""
	}
	m.traceLocations(s)
	d, stickiness := xmldoc.NewElement("failoverdomain"), s.stickiness()
	// The service never fails back if its stickiness outweighs the difference between its best and its worst node.
	stays := stickiness >= ranks[0]-ranks[len(ranks)-1]
	d.Set("name", s.name, "ordered", xmldoc.Flag(ordered), "restricted", xmldoc.Flag(restricted),
		"nofailback", xmldoc.Flag(ordered && stays))
	for i, score := range scores {
		rank := slices.Index(ranks, score)
		if rank < 0 {
			continue
		}
		node := d.Add("failoverdomainnode", "name", m.nodes[i].Name)
		if ordered {
			node.Set("priority", strconv.Itoa(rank+1))
		}
		failsBack := ordered && !stays
		wouldHaveStayed := rank > 0 && stickiness >= ranks[rank-1]-score
		if failsBack && wouldHaveStayed {
			m.differs(s.items[0].res.Elem, "it moves to every better node, even where its stickiness kept it in place")
		}
	}
	return m.addDomain(list, d)
}

// addDomain adds the failover domain d to list unless an equal one is there, and returns the name to use.
func (m *importer) addDomain(list, d *xmldoc.Element) string {
	// All attributes but the first, which is the name, must be the same. No text of XML has a NUL.
	var words []string
	d.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			words = append(words, a.Name, a.Value)
		}
	})
	content := strings.Join(words[2:], "\x00")
	if m.domains[content] == "" {
		m.domains[content] = d.Get("name")
		list.Append(d)
	}
	return m.domains[content]
}

// assignLocations gives each service the location constraints that name its items.
func (m *importer) assignLocations() {
	for i, l := range m.Locations {
		for _, x := range m.named(l.Resource, l.Role == cib.Promoted, head) {
			x.service.locations = append(x.service.locations, &m.Locations[i])
		}
	}
}

// traceLocations records the location constraints that the failover domain of a service comes from. It reports those
// that work differently for a promoted role.
func (m *importer) traceLocations(s *service) {
	for _, l := range s.locations {
		s.comesFrom(l.Elem)
		// subjects are the attributes in a rule that can change. Without any, the preference is for fixed nodes.
		if s.hasRole() && l.Score > 0 && len(subjects(l.Rule)) == 0 {
			m.differs(l.Elem, afterScores)
		}
	}
}

func (s *service) has(x *item) bool { return x.service == s }
