// This file builds the trees of the services from <rm>. A Node is a node of such a tree, not of the cluster: it is one
// occurrence of a resource. A Rule is the metadata of a resource type. The messages and the order of loading are those
// of rgmanager 3.2, because the output of rg_test must stay the same. [quirk] marks odd behaviour that is copied on
// purpose.

package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// State is the condition of a node of the tree.
type State uint8

// The conditions, with rgmanager's numbers.
const (
	Stopped State = iota
	Started
	Failed
	// Disabled is a subtree that was stopped after a failure, and that its service runs without.
	Disabled
)

// String returns "stopped", "started", "failed" or "disabled".
func (s State) String() string {
	return [...]string{"stopped", "started", "failed", "disabled"}[s&3] // The mask keeps the index in range.
}

// Node is one occurrence of a resource in the tree. An operation owns it while
// it runs; between operations it may be read by anyone.
type Node struct {
	Resource *Resource
	Parent   *Node
	Children []*Node
	// Actions is the resource's action table. It is shared and must not be changed.
	Actions []Action
	// Elem is the occurrence: the inline definition, or what has the ref.
	Elem *xmldoc.Element

	// Independent is true if a failure of this subtree is recovered in place.
	Independent bool
	// NonCritical is true if the service goes on without this subtree. It implies Independent.
	NonCritical bool
	// MadeCritical is true if the occurrence asks to be non-critical in vain, because the resource is used elsewhere
	// too.
	MadeCritical bool
	// Recovery replaces the recovery policy of the service for a failure that this subtree does not repair in place.
	// It is "" if the subtree has none.
	Recovery Recovery
	// EnforceTimeouts is true if the agent is ended when its action's timeout is over.
	EnforceTimeouts bool
	// MaxFailures status failures within FailureWindow are tolerated; without
	// both there is no counter.
	MaxFailures   int
	FailureWindow time.Duration
	// MaxRestarts in-place restarts of an independent subtree within
	// RestartWindow are tolerated; without both there is no counter.
	MaxRestarts   int
	RestartWindow time.Duration

	// NeedStart, NeedStop and Reconfig say what a reload or a failed check has left to do.
	NeedStart, NeedStop, Reconfig bool
	// Quiesce is true if the next stop is to leave the subtree Disabled.
	Quiesce bool
	// Readdressed says that NeedStart is set only because the addresses of the service changed.
	Readdressed bool
	// State is the condition on this machine.
	State State

	// xpath is the place of Elem in cluster.conf.
	xpath string
	// use records whether this occurrence counts as a user of its resource. A reload hands it on to the same
	// occurrence in the new tree, and sets replaced on the old one.
	use      *use
	replaced bool
	// inOrder makes the start of what a reload has added keep the usual order, because a server needs a new address.
	inOrder bool
	// leftOut says that a Disabled subtree is to be started again. Otherwise it waits for a person.
	leftOut bool
	// holdsRole says that it is a <promote>, or a resource that is promoted, or has one of these below it.
	holdsRole bool

	// The rest is the history of its checks and stops.
	failures      []time.Time // the failed checks that were tolerated within FailureWindow
	restarts      []time.Time // the restarts in place within RestartWindow
	checkedAt     []time.Time // per entry of Actions: when it was last run
	lastExit      int         // the last check's exit status; 0 after a start
	unknownChecks int         // checks in a row that found nothing out
	lastCheck     int         // the entry of Actions that has given lastExit
	changed       bool        // Recheck was called after its last check began
	doubted       bool        // its last check has failed, and is repeated because another resource has changed
	outage        outage      // measures its transient faults
	interrupted   bool        // its last check has found it down on purpose
	stoppedAt     time.Time   // when a stop of it has last succeeded
}

// ID returns "type:name" of its resource.
func (n *Node) ID() string { return n.Resource.ID() }

// Value resolves an attribute in the tree. It reports false for an attribute
// that is not there, and for an inherited one that no ancestor gives.
func (n *Node) Value(name string) (string, bool) {
	if a := n.Resource.Attr(name); a != nil {
		return n.resolve(a)
	}
	return "", false
}

// Get is Value for those to whom a missing attribute is an empty one. n may be nil.
func (n *Node) Get(name string) string {
	if n == nil {
		return ""
	}
	v, _ := n.Value(name)
	return v
}

// resolve returns the value of an attribute of n's resource. An inherited attribute holds a reference instead: "name"
// means that attribute of the parent, and "type%name" that of the nearest ancestor of the type.
func (n *Node) resolve(a *Attr) (string, bool) {
	for a.Inherited {
		typ, name, typed := strings.Cut(a.Value, "%")
		if !typed {
			name = a.Value
		}
		n = n.Parent
		if typed {
			n = n.closest(typ)
		}
		if n == nil {
			return "", false
		}
		a = n.Resource.Attr(name)
		if a == nil {
			return "", false
		}
	}
	return a.Value, true
}

// closest returns n or its nearest ancestor that has the type, or nil. n may be nil.
func (n *Node) closest(typ string) *Node {
	for n != nil && n.Resource.Rule.Type != typ {
		n = n.Parent
	}
	return n
}

// Resolved is an attribute as it is in the tree.
type Resolved struct {
	Name, Value string
	// Null is true for an inherited attribute that no ancestor gives.
	Null bool
}

// Values returns all attributes in the order of the rule's parameters, with the primary one first.
func (n *Node) Values() []Resolved {
	out := make([]Resolved, 0, len(n.Resource.Attrs))
	for i := range n.Resource.Attrs {
		a := &n.Resource.Attrs[i]
		v, ok := n.resolve(a)
		out = append(out, Resolved{a.Name, v, !ok})
	}
	return out
}

// Environ returns the whole environment of the agent for an action at a depth,
// as KEY=value: agents of rgmanager get nothing else, not even a PATH.
// root is the agent directory.
func (n *Node) Environ(root, action string, depth int) []string {
	env := make([]string, 0, len(n.Resource.Attrs)+8)
	for _, v := range n.Values() {
		if !v.Null {
			env = append(env, "OCF_RESKEY_"+v.Name+"="+v.Value)
		}
	}
	// rgmanager 3.2 tells an agent its timeout only if that is a hint. An enforced one is given as 0. [quirk]
	timeout := 0
	if a := findAction(n.Actions, action, depth); a != nil && !n.EnforceTimeouts {
		timeout = a.Timeout
	}
	return append(env,
		"OCF_RESKEY_RGMANAGER_meta_refcnt="+strconv.Itoa(n.Others()),
		"OCF_RESKEY_RGMANAGER_meta_timeout="+strconv.Itoa(timeout),
		"OCF_RESOURCE_INSTANCE="+n.ID(),
		"OCF_RESOURCE_TYPE="+n.Resource.Rule.Type,
		"OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=0",
		"OCF_ROOT="+root,
		"OCF_CHECK_LEVEL="+strconv.Itoa(depth),
	)
}

// All calls f for n and everything below, parents first, in the order of the
// tree.
func (n *Node) All(f func(*Node)) {
	f(n)
	for _, c := range n.Children {
		c.All(f)
	}
}

// Set is a loaded configuration: what is below <rm>.
type Set struct {
	Rules Rules
	// Resources has the shared ones first, ordered by rule and then as in the document. The inline ones follow in the
	// order in which the tree was built.
	Resources []*Resource
	// Tree holds the top level resource groups.
	Tree    []*Node
	Domains []Domain
	// domainAt gives the index of a domain in Domains, by its name in lower case.
	domainAt map[string]int
	Events   []Event
	// Messages is what loading had to say, in order.
	Messages []Message
	// Faults are the elements that loading has left out, with their places in the file.
	Faults []Fault

	index index
	// nodeIDs gives the nodeid of each node of the cluster, by its name.
	nodeIDs map[string]int
}

// FaultKind says why a part of the configuration is not used.
type FaultKind uint8

// The kinds of faults.
const (
	// FaultMissing means that a required or primary attribute has no value.
	FaultMissing FaultKind = iota
	// FaultCollision means that a value that must be unique is used twice.
	FaultCollision
	// FaultDangling is a reference to nothing.
	FaultDangling
	// FaultInlineRef is a reference to a resource that is defined inline.
	FaultInlineRef
	// FaultMaxRefs is a resource that is referenced more often than the type allows.
	FaultMaxRefs
	// FaultLost is an element that is not read because of a fault before it.
	FaultLost
	// FaultForbidden is a child type that the parent's rule forbids.
	FaultForbidden
)

// Fault is an element that loading leaves out.
type Fault struct {
	Kind FaultKind
	Elem *xmldoc.Element
	// Attr is the attribute concerned, or "".
	Attr string
	// Value is what was found.
	Value string
	// Other is the resource that collides.
	Other *Resource
	Rule  *Rule
}

// Load reads everything below <rm> of the root element <cluster>. It never
// fails: what cannot be used is left out, with a message and a fault. rules
// are changed by <resource-defaults>; hand in a Clone to keep them.
func Load(rules Rules, cluster *xmldoc.Element) *Set { return LoadDelta(rules, rules, cluster) }

// LoadDelta is Load for the second file of "rg_test delta". It loads the file with rules, but applies its
// <resource-defaults> to first, the rules of the other file. So the defaults have no effect on the resources of this
// file, and their messages name the values of the other one. [quirk]
func LoadDelta(first, rules Rules, cluster *xmldoc.Element) *Set {
	s := &Set{Rules: rules, index: newIndex()}
	rm := cluster.Child("rm")
	s.applyDefaults(first, rm.Child("resource-defaults"))
	if cluster.Name != "cluster" {
		rm = nil
	}
	if rm != nil {
		s.loadResources(rm)
		s.Tree = s.build(nil, rm, "/cluster/rm")
		s.markRoles()
		s.loadDomains(rm, cluster)
	}
	s.loadEvents(rm, cluster)
	return s
}

// applyDefaults changes the defaults of rules as <resource-defaults> says.
func (s *Set) applyDefaults(rules Rules, defaults *xmldoc.Element) {
	for _, r := range rules {
		e := defaults.Child(r.Type)
		if e == nil {
			continue
		}
		for i := range r.Params {
			p := &r.Params[i]
			v, ok := e.Attr(p.Name)
			identifies := p.Primary || p.Unique
			if !ok || identifies {
				continue
			}
			old, had := p.Default, p.HasDefault
			if p.Inherit != "" {
				old, had = p.Inherit, true
			}
			switch {
			case had && old != v:
				s.addMessage(KindNote, "changing default for %s attr %s from %s to %s", r.Type, p.Name, old, v)
			case !had:
				s.addMessage(KindNote, "setting default for %s attr %s to %s", r.Type, p.Name, v)
			}
			p.Inherit, p.Default, p.HasDefault = "", v, true
		}
	}
}

func (s *Set) addMessage(kind Kind, format string, args ...any) {
	s.Messages = append(s.Messages, Message{Kind: kind, Text: fmt.Sprintf(format, args...)})
}

func (s *Set) fault(f Fault) { s.Faults = append(s.Faults, f) }

// loadResources reads <resources>: for each rule its elements in turn. The
// first that cannot be loaded ends its type. [quirk]
func (s *Set) loadResources(rm *xmldoc.Element) {
	for _, rule := range s.Rules {
		elems := section(rm, "resources", rule.Type)
		for i, e := range elems {
			r, missing := newResource(rule, e)
			if r == nil {
				s.fault(Fault{Kind: FaultMissing, Elem: e, Attr: missing, Rule: rule})
				s.markLost(elems[i+1:], rule)
				break
			}
			s.Messages = append(s.Messages, r.overrideActions()...)
			s.store(r)
		}
	}
}

// section returns the elements named inner in the first child of e named outer.
func section(e *xmldoc.Element, outer, inner string) []*xmldoc.Element {
	if o := e.Child(outer); o != nil {
		return o.ChildrenNamed(inner)
	}
	return nil
}

func (s *Set) markLost(elems []*xmldoc.Element, rule *Rule) {
	for _, e := range elems {
		s.fault(Fault{Kind: FaultLost, Elem: e, Rule: rule})
	}
}

// store adds a resource to the list, or says what it collides with.
func (s *Set) store(r *Resource) bool {
	if a, other := s.index.store(r); a != nil {
		what := "Unique"
		if a.Primary {
			what = "Primary"
		}
		s.addMessage(KindError, "%s attribute collision. type=%s attr=%s value=%s", what, r.Rule.Type, a.Name, a.Value)
		s.addMessage(KindNote, "Error storing %s resource", r.Rule.Type)
		s.fault(Fault{Kind: FaultCollision, Elem: r.Elem, Attr: a.Name, Value: a.Value, Other: other, Rule: r.Rule})
		return false
	}
	s.Resources = append(s.Resources, r)
	return true
}

// outcome is what became of an element that should be a node.
type outcome uint8

const (
	built       outcome = iota
	skipped             // Only this element is left out.
	notLoadable         // The elements after it in its list are left out too. [quirk]
)

// build makes the nodes for the children of e, in rgmanager's order: first the
// declared child types in the order of the rule, then everything else in the
// order of the document.
func (s *Set) build(parent *Node, e *xmldoc.Element, xpath string) []*Node {
	var out []*Node
	children := e.Elements()
	var declared []Child
	if parent != nil {
		declared = parent.Resource.Rule.Children
	}
	if len(children) == 0 {
		return nil
	}
	for _, c := range declared {
		elems := e.ChildrenNamed(c.Type)
		if c.Forbid || len(elems) == 0 { // A service has few of its declared types, so most need no search.
			continue
		}
		rule := s.Rules.Find(c.Type)
		if rule == nil {
			continue
		}
		for i, child := range elems {
			n, res := s.node(parent, rule, child, xpath+"/"+c.Type+"["+strconv.Itoa(i+1)+"]")
			if res == notLoadable {
				s.markLost(elems[i+1:], rule)
				break
			}
			if res == built {
				out = append(out, n)
			}
		}
	}
	for i, child := range children {
		rule := s.Rules.Find(child.Name)
		if rule == nil {
			continue
		}
		if j := slices.IndexFunc(declared, func(c Child) bool { return c.Type == child.Name }); j >= 0 {
			if declared[j].Forbid {
				s.fault(Fault{Kind: FaultForbidden, Elem: child, Rule: rule})
			}
			continue
		}
		path := xpath + "/child::*[" + strconv.Itoa(i+1) + "]"
		n, res := s.node(parent, rule, child, path)
		if res == notLoadable {
			s.addMessage(KindNote, "No resource found @ %s", path)
			s.lostUndeclared(children[i+1:], declared)
			break
		}
		if res == built {
			out = append(out, n)
		}
	}
	return out
}

// lostUndeclared marks the resources among elems as lost, except those of declared types.
func (s *Set) lostUndeclared(elems []*xmldoc.Element, declared []Child) {
	for _, e := range elems {
		if rule := s.Rules.Find(e.Name); rule != nil &&
			!slices.ContainsFunc(declared, func(c Child) bool { return c.Type == e.Name }) {
			s.fault(Fault{Kind: FaultLost, Elem: e, Rule: rule})
		}
	}
}

// node makes the node for one element, with everything below it.
func (s *Set) node(parent *Node, rule *Rule, e *xmldoc.Element, xpath string) (*Node, outcome) {
	var r *Resource
	if ref, ok := e.Attr("ref"); ok {
		r = s.index.find(rule, ref)
		switch {
		case r == nil:
			s.addMessage(KindError, "Reference to nonexistent resource %s (type %s)", ref, rule.Type)
			s.fault(Fault{Kind: FaultDangling, Elem: e, Attr: "ref", Value: ref, Rule: rule})
			return nil, skipped
		case r.Inline:
			s.addMessage(KindError, "Reference to inlined resource %s (type %s) is illegal", ref, rule.Type)
			s.fault(Fault{Kind: FaultInlineRef, Elem: e, Attr: "ref", Value: ref, Other: r, Rule: rule})
			return nil, skipped
		}
	} else {
		var missing string
		r, missing = newResource(rule, e)
		if r == nil {
			s.fault(Fault{Kind: FaultMissing, Elem: e, Attr: missing, Rule: rule})
			return nil, notLoadable
		}
		r.Inline = true
		s.Messages = append(s.Messages, r.overrideActions()...)
		if !s.store(r) {
			return nil, skipped
		}
	}
	if m := r.Rule.MaxInstances; m > 0 && r.Refs >= m {
		// The message has the name of the primary attribute, and not its value. [quirk]
		s.addMessage(KindWarning, "Max references exceeded for resource %s (type %s)", r.Attrs[0].Name, rule.Type)
		s.fault(Fault{Kind: FaultMaxRefs, Elem: e, Attr: "ref", Value: r.Name(), Other: r, Rule: rule})
		return nil, skipped
	}
	r.Refs++
	n := &Node{Resource: r, Parent: parent, Elem: e, Actions: r.Actions, xpath: xpath}
	n.checkOftenInClone()
	n.checkedAt = make([]time.Time, len(n.Actions))
	s.readOccurrence(n)
	n.Children = s.build(n, e, xpath)
	return n, built
}

// readOccurrence reads the attributes that belong to an occurrence, beside a ref too.
func (s *Set) readOccurrence(n *Node) {
	if v, ok := n.Elem.Attr("__independent_subtree"); ok && n.Parent != nil {
		switch {
		case strings.EqualFold(v, "yes"), Atoi(v) == 1:
			n.Independent = true
		case strings.EqualFold(v, "non-critical"), Atoi(v) == 2:
			n.Independent, n.NonCritical = true, true
		}
	}
	// A resource that occurs more than once must not be non-critical. rgmanager notices that only at the second
	// occurrence, and makes that one critical. The first occurrence stays non-critical. [quirk]
	r := n.Resource
	marked := r.nonCritical || n.NonCritical
	switch {
	case r.Refs > 1 && marked:
		s.addMessage(KindNote, "Non-critical flag for %s is being cleared due to multiple references.", r.ID())
		r.nonCritical = false
		if n.NonCritical {
			n.NonCritical, n.Independent, n.MadeCritical = false, false, true
		}
	case n.NonCritical:
		r.nonCritical = true
	}
	if v, ok := n.Elem.Attr("__enforce_timeouts"); ok {
		n.EnforceTimeouts = strings.EqualFold(v, "yes") || Atoi(v) > 0
	}
	if v := n.Elem.Get("__recovery"); v != "" {
		n.Recovery = ParseRecovery(v)
	}
	n.MaxFailures, n.FailureWindow = counter(n.Elem, "__max_failures", "__failure_expire_time")
	if n.Independent {
		n.MaxRestarts, n.RestartWindow = counter(n.Elem, "__max_restarts", "__restart_expire_time")
	}
}

// counter reads a number and a window; without both there is no counter.
func counter(e *xmldoc.Element, number, window string) (int, time.Duration) {
	n, w := Atoi(e.Get(number)), ParseTime(e.Get(window))
	if n <= 0 || w <= 0 {
		return 0, 0
	}
	return n, time.Duration(w) * time.Second
}

// Find returns the resource that a reference of the type and value means, as
// rg_test looks it up, or nil.
func (s *Set) Find(typ, value string) *Resource {
	rule := s.Rules.Find(typ)
	if rule == nil {
		return nil
	}
	return s.index.find(rule, value)
}

// TopLevel returns the resource group "type:name", or nil.
func (s *Set) TopLevel(typ, name string) *Node {
	for _, n := range s.Tree {
		if strings.EqualFold(n.Resource.Rule.Type, typ) && n.Resource.Name() == name {
			return n
		}
	}
	return nil
}
