// This file compares the resources of two configurations, and marks what has to be stopped, started or reconfigured
// when the new one replaces the old one. The operations CondStop and CondStart then act on the marks. Throughout the
// file, l ("left") is from the old configuration, and r ("right") from the new one.
//
// A Resource is a definition, and a Node is one occurrence of it in a service. An unchanged resource hands its count
// of started occurrences, Resource.users, on to its successor.

package resource

import "slices"

// difference says how a new resource differs from an old one.
type difference uint8

const (
	unchanged difference = iota
	needsRestart
	needsReconfig
	otherType
)

// compare compares an old and a new resource. It ignores action tables and attributes that begin with "__".
func compare(old, now *Resource) difference {
	if old.Rule.Type != now.Rule.Type {
		return otherType
	}
	res := unchanged
	for i := range old.Attrs {
		l := &old.Attrs[i]
		r := now.Attr(l.Name)
		if r == nil && steers(old, l) {
			res = needsReconfig
			continue
		}
		if l.Primary && old.namedAfterService() && old.users == now.users { // Inherit has followed a rename.
			continue
		}
		if r == nil || !sameFlags(l, r) {
			return needsRestart
		}
		if l.Value != r.Value {
			if !l.Reconfig && !steers(old, l) {
				return needsRestart
			}
			res = needsReconfig
		}
	}
	for i := range now.Attrs {
		r := &now.Attrs[i]
		if old.Attr(r.Name) != nil {
			continue
		}
		if !steers(now, r) {
			return needsRestart
		}
		res = needsReconfig
	}
	return res
}

// sameFlags reports whether two attributes differ in nothing but their names and values.
func sameFlags(a, b *Attr) bool {
	x := *a
	x.Name, x.Value = b.Name, b.Value
	return x == *b
}

// steering are the attributes of a service or virtual machine that no start passes on to what runs. They say where
// and when it runs, and how it is checked, recovered, migrated and stopped. "copies" is not among them: it makes a
// service run on several nodes, under another name on each.
var steering = append(ConstraintNames(),
	AttrDomain, AttrAutostart, AttrExclusive, "priority", AttrOpenPorts, AttrCompareExclude, AttrCompareAccepted,
	AttrOnStandby, AttrDepend, AttrDependMode, AttrRecovery, AttrHardRecovery, AttrStopTimeout,
	"max_restarts", "restart_expire_time", AttrDiskWarning,
	"migrate", "migration_mapping", "migration_uri", "migrate_options", "tunnelled", "status_program", "no_kill",
)

// steers reports whether an attribute only tells the cluster what to do. Unlike all others, it may come, change and
// go without a restart, whatever the agent's metadata say.
func steers(r *Resource, a *Attr) bool {
	isService := r.Rule.Type == "service" || r.Rule.Type == "vm"
	return isService && slices.Contains(steering, a.Name)
}

// Delta marks on both sets what has to be stopped, started and reconfigured
// when now replaces old, and lets unchanged resources keep their condition and
// counts. It is called once on a pair of sets, before anything is operated on
// in the new one.
func Delta(old, now *Set) {
	matched := make(map[*Resource]bool, len(now.Resources))
	for _, l := range old.Resources {
		r := now.counterpart(l)
		if r == nil {
			l.NeedStop = true
			continue
		}
		matched[r] = true
		switch compare(l, r) {
		case unchanged:
			r.users = l.users
		case needsReconfig:
			r.NeedStart, r.Reconfig = true, true
			r.users = l.users
		default: // It needs a restart. The type is the same, or r would not be its counterpart.
			l.NeedStop = true
			r.NeedStart = true
		}
	}
	for _, r := range now.Resources {
		if !matched[r] {
			r.NeedStart = true
		}
	}
	deltaNodes(old.Tree, now.Tree)
	deltaListeners(old.Tree, now.Tree)
}

// Inherit lets the resources that need no restart keep their counts when now replaces
// old. Unlike Delta it marks nothing, so operations on old may be under way, and it follows renames.
func Inherit(old, now *Set) {
	renames := FindRenames(old.Fingerprints(), now.Fingerprints())
	for _, l := range old.Resources {
		r := now.renamedCounterpart(l, renames)
		if r == nil {
			continue
		}
		own := r.users
		r.users = l.users // Only then does compare overlook another name.
		if compare(l, r) == needsRestart {
			r.users = own
		}
	}
}

// Continues reports whether the resource of n is the same running resource as that of old, from an earlier
// configuration. If not, old has to stop before n starts. It compares the pointers: Inherit and Delta hand the counter
// on only to a resource that needs no restart.
func (n *Node) Continues(old *Node) bool { return n.Resource.users == old.Resource.users }

// DeltaNode is Delta for one resource group, after Inherit. No operation may be under way
// on old, which may be several configurations behind.
func DeltaNode(old, now *Node) {
	deltaNodes([]*Node{old}, []*Node{now})
	deltaListeners([]*Node{old}, []*Node{now})
}

// counterpart returns the resource of the new set that has the type and the name of l, or nil. As with a reference in
// cluster.conf, the name may also match another attribute that is unique and required.
func (s *Set) counterpart(l *Resource) *Resource {
	rule := s.Rules.Find(l.Rule.Type)
	if rule == nil || rule.Type != l.Rule.Type {
		return nil
	}
	return s.index.find(rule, l.Name())
}

// deltaNodes compares two lists of siblings. An old node without a successor has to stop, and a new node without a
// predecessor has to start. A new node is the successor of an old one if it is the same running resource, and differs
// at most in attributes that need no restart. Only then are their children compared, because a node that stops or
// starts takes its children with it.
//
// The marks of a Resource, which Delta has set, are copied to each of its nodes. After Inherit there are none, and the
// comparison here finds the same differences.
func deltaNodes(old, now []*Node) {
	matched := make(map[*Node]bool, len(now))
	before, after := siblings(old), siblings(now)
	for _, l := range old {
		if l.Resource.NeedStop {
			l.NeedStop = true
			continue
		}
		found := false
		for _, r := range successorCandidates(l, before, after) {
			if r.Resource.NeedStart {
				r.NeedStart = true
				if !r.Resource.Reconfig {
					continue // The resource is new or restarts, so it succeeds nothing.
				}
			}
			if !r.Continues(l) {
				continue
			}
			switch compare(l.Resource, r.Resource) {
			case needsReconfig:
				r.NeedStart, r.Reconfig = true, true // CondStart then runs the action reconfig instead of start.
			case unchanged:
				r.State, r.leftOut = l.State, l.leftOut // leftOut says that a disabled node is to be started again.
			default:
				continue
			}
			found = true
			matched[r] = true
			// use records whether an occurrence counts in Resource.users. An old node shares it with only one
			// successor, and replaced says that it has done so.
			if r.use == nil && !l.replaced {
				r.use = l.ownUse()
				l.replaced = true
			}
			deltaNodes(l.Children, r.Children)
		}
		if !found {
			l.NeedStop = true
		}
	}
	for _, r := range now {
		if !matched[r] {
			r.NeedStart = true
		}
	}
}

// successorCandidates returns the new siblings that the old node l is compared with.
//
// If a resource occurs as often as before, its first old occurrence is compared only with its first new one, and so
// on. Otherwise the children of one occurrence would seem to be missing from another, and would be stopped.
func successorCandidates(l *Node, before, after siblingIndex) []*Node {
	old, now := before.named(l), after.named(l)
	if len(old) > 1 && len(old) == len(now) {
		i := slices.Index(old, l)
		return now[i : i+1]
	}
	return after.like(l)
}

// siblingIndex finds the new siblings that an old node can be equal to, so that
// thousands of services are not compared with each other.
type siblingIndex struct {
	all   []*Node
	exact map[string][]*Node // by type and name, with a NUL between them
}

func siblings(nodes []*Node) siblingIndex {
	x := siblingIndex{all: nodes, exact: make(map[string][]*Node, len(nodes))}
	for _, n := range nodes {
		key := n.Resource.Rule.Type + "\x00" + n.Resource.Name()
		x.exact[key] = append(x.exact[key], n)
	}
	return x
}

// like returns the nodes that may be the successor of l. These have the name of l, unless the name, which is the first
// attribute, may change without a restart, or is that of a service that may have been renamed.
func (x siblingIndex) like(l *Node) []*Node {
	named := x.named(l)
	mayBeRenamed := named == nil && l.Resource.namedAfterService()
	if l.Resource.Attrs[0].Reconfig || mayBeRenamed {
		return x.all
	}
	return named
}

// named returns the nodes with the type and the name of l.
func (x siblingIndex) named(l *Node) []*Node {
	return x.exact[l.Resource.Rule.Type+"\x00"+l.Resource.Name()]
}
